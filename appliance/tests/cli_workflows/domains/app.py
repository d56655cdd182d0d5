"""Responds with its version and the request. On SIGTERM it finishes its requests; version `broken` never listens."""

import os
import signal
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

VERSION = os.environ["VERSION"]
CHUNKED = b"HTTP/1.1 200 OK\r\nContent-Type: %s\r\nTransfer-Encoding: chunked\r\n\r\n"
CHUNK = b"400\r\n" + b"data: ".ljust(1022, b"x") + b"\n\n\r\n"


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        if self.headers["Upgrade"]:
            self.wfile.write(b"HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
            for line in self.rfile:
                self.wfile.write(line)
        elif self.path == "/crash":
            print("crashing", flush=True)
            os._exit(1)
        elif self.path == "/broken":
            self.wfile.write(CHUNKED % b"text/plain" + CHUNK * 8)
            self.close_connection = True
        elif self.path in ("/events", "/quiet"):
            self.wfile.write(CHUNKED % b"text/event-stream" + CHUNK * (self.path == "/events"))
            time.sleep(600)
        else:
            self.respond()

    def respond(self):
        length = len(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        time.sleep(5 if self.path == "/slow" else 0)
        headers = f"{self.headers['api_token']} {len(self.headers['Cookie'] or '')}"
        details = {"/upload": length, "/port": self.client_address[1], "/headers": headers}
        detail = details.get(self.path, self.headers["X-Forwarded-For"])
        body = f"{VERSION} {self.path} {detail}".encode()
        self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    do_POST = do_GET


def serve_grpc():
    from concurrent.futures import ThreadPoolExecutor

    import grpc

    methods = {"Twice": grpc.unary_stream_rpc_method_handler(lambda request, _: iter([request, request]))}
    server = grpc.server(ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("Echo", methods)])
    server.add_insecure_port("0.0.0.0:8000")
    server.start()
    server.wait_for_termination()


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
time.sleep(3600 if VERSION == "broken" else 0)
if VERSION == "grpc":
    serve_grpc()
with ThreadingHTTPServer(("", 8000), Handler) as server:
    server.daemon_threads = False
    server.serve_forever()
