"""A restic REST server (port 8000) that keeps the repository in memory.

/run/deletable lists the path prefixes that may be deleted; without that file, all may.
While /run/hold exists, the user `slow` waits after it has taken a lock.
"""

import json
import os
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

files = {}


class Rest(BaseHTTPRequestHandler):
    def reply(self, status, body=b"", kind="application/octet-stream"):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def do_GET(self):
        is_slow = self.headers.get("Authorization") == "Basic c2xvdzp4"
        while is_slow and self.path == "/index/" and os.path.exists("/run/hold"):
            open("/run/held", "w").close()
            time.sleep(0.1)
        if self.path.endswith("/"):
            below = [(path, data) for path, data in list(files.items()) if path.startswith(self.path)]
            listing = [{"name": path.removeprefix(self.path), "size": len(data)} for path, data in below]
            self.reply(200, json.dumps(listing).encode(), "application/vnd.x.restic.rest.v2")
        elif self.path not in files:
            self.reply(404)
        elif "Range" in self.headers:
            first, last = self.headers["Range"].removeprefix("bytes=").split("-")
            self.reply(206, files[self.path][int(first) : int(last) + 1 if last else None])
        else:
            self.reply(200, files[self.path])

    do_HEAD = do_GET

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path in files:
            return self.reply(403)
        if self.path != "/?create=true":
            files[self.path] = body
        self.reply(200)

    def do_DELETE(self):
        prefixes = open("/run/deletable").read().split() if os.path.exists("/run/deletable") else ["/"]
        if not self.path.startswith(tuple(prefixes)):
            return self.reply(403)
        self.reply(200 if files.pop(self.path, None) is not None else 404)


ThreadingHTTPServer(("", 8000), Rest).serve_forever()
