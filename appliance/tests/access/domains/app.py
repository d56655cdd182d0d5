"""Responds with its version and the request. On SIGTERM it finishes its requests; version `broken` never listens."""

import os
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

VERSION = os.environ["VERSION"]


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            for line in self.rfile:
                self.wfile.write(line)
            return
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        time.sleep(5 if self.path == "/slow" else 0)
        body = f"{VERSION} {self.path} {self.headers['X-Forwarded-For']}".encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    do_POST = do_GET


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
time.sleep(3600 if VERSION == "broken" else 0)
with ThreadingHTTPServer(("", 8000), Handler) as server:
    server.daemon_threads = False
    server.serve_forever()
