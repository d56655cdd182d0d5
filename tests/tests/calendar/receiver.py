"""Runs on the host, and appends each alert and heartbeat to /var/lib/calendar-received."""
import json
from http.server import BaseHTTPRequestHandler, HTTPServer


class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        line = "{status} {alert} {subject}".format(**json.loads(body)) if body else "heartbeat"
        with open("/var/lib/calendar-received", "a") as log:
            print(line.strip(), file=log)
        self.send_response(200)
        self.end_headers()

    do_GET = do_POST


HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()
