"""Records HTTP requests (port 8080) and mail (port 2525) as JSON lines in /run/received."""

import email
import email.policy
import json
import os
import socketserver
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def record(**fields):
    with open("/run/received", "a") as log:
        log.write(json.dumps(fields) + "\n")


class Http(BaseHTTPRequestHandler):
    # /limited refuses every other request, and all that come before its Retry-After has passed.
    not_before = None

    def is_limited(self):
        if Http.not_before is None:
            Http.not_before = time.monotonic() + 2
            record(path="429")
        elif time.monotonic() < Http.not_before:
            record(path="early")
        else:
            Http.not_before = None
        return Http.not_before is not None

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        if self.path == "/limited" and self.is_limited():
            self.send_response(429)
            self.send_header("Retry-After", "2")
        elif os.path.exists("/run/refuse"):
            self.send_response(503)
        else:
            record(path=self.path, headers=dict(self.headers), body=body)
            self.send_response(200)
        self.end_headers()
        reply = "OK (not found)" if self.path == "/unknown" else self.path if "echo" in self.path else "OK"
        self.wfile.write(reply.encode())

    do_GET = do_POST


class Smtp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 test\r\n")
        envelope = []
        for line in self.rfile:
            verb = line[:4].upper()
            if line.startswith(b"RCPT TO:<closed@"):
                record(path="closed")
                self.wfile.write(b"550 no such mailbox\r\n")
                continue
            elif line.startswith(b"RCPT TO:<full@") and os.path.exists("/run/full"):
                self.wfile.write(b"452 try again later\r\n")
                continue
            elif verb in (b"MAIL", b"RCPT"):
                envelope.append(line.decode().strip())
            elif verb == b"DATA":
                self.wfile.write(b"354 go on\r\n")
                data = b"".join(iter(self.rfile.readline, b".\r\n"))
                mail = email.message_from_bytes(data, policy=email.policy.strict)
                assert mail["Date"].datetime and b"\n" not in data.replace(b"\r\n", b"")
                record(path="mail", envelope=envelope, body=str(mail["Subject"]))
            elif verb == b"QUIT":
                self.wfile.write(b"221 bye\r\n")
                return
            elif verb != b"EHLO":
                self.wfile.write(b"502 not implemented\r\n")
                continue
            self.wfile.write(b"250 ok\r\n")


open("/run/received", "w").close()
threading.Thread(target=socketserver.ThreadingTCPServer(("", 2525), Smtp).serve_forever).start()
ThreadingHTTPServer(("", 8080), Http).serve_forever()
