"""Records HTTP requests (port 8080) and mail (port 2525) as JSON lines in /run/received."""

import email
import email.policy
import json
import os
import socketserver
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


def record(**fields):
    with open("/run/received", "a") as log:
        log.write(json.dumps(fields) + "\n")


class Http(BaseHTTPRequestHandler):
    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
        refusing = os.path.exists("/run/refuse")
        if not refusing:
            record(path=self.path, headers=dict(self.headers), body=body)
        self.send_response(503 if refusing else 200)
        self.end_headers()

    do_GET = do_POST


class Smtp(socketserver.StreamRequestHandler):
    def handle(self):
        self.wfile.write(b"220 test\r\n")
        envelope = []
        for line in self.rfile:
            verb = line[:4].upper()
            if verb in (b"MAIL", b"RCPT"):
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
