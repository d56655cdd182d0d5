"""A Docker volume driver named `drbd` that serves the directories in /var/volumes, with the hold of a restore."""

import json
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import UnixStreamServer


class Driver(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).strip()
        name = (json.loads(body or "{}") or {}).get("Name", "")
        directory = Path("/var/volumes", name.removeprefix("restore+"))
        hold = directory / ".hive-restoring"
        reply = {"Implements": ["VolumeDriver"], "Mountpoint": str(directory), "Volume": {"Name": name}}
        if not directory.is_dir():
            reply = {"Err": "no such volume"}
        elif self.path.endswith(".Mount") and name.startswith("restore+"):
            hold.touch()
        elif self.path.endswith(".Mount") and hold.exists():
            reply = {"Err": "the volume is being restored"}
        self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps(reply).encode())


UnixStreamServer("/run/docker/plugins/drbd.sock", Driver).serve_forever()
