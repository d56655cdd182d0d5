"""Pebble behind a relay that refuses the next request for an authorization if /refuse-once exists, and all while /refuse does.
The latter's content is added to the error.

The relay logs each new account, and hides the renewal information, whose windows are too wide for short certificates.
"""

import http.client
import json
import os
import socket
import socketserver
import ssl
import subprocess
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

REFUSAL = {"type": "urn:ietf:params:acme:error:rateLimited", "detail": "the relay refuses", "status": 429}
SETTINGS = {
    "listenAddress": "127.0.0.1:14001",
    "managementListenAddress": ":15000",
    "certificate": "/acme_pem",
    "privateKey": "/acme_key",
    "httpPort": 80,
    "tlsPort": 443,
    "certificateValidityPeriod": int(os.environ["LIFETIME"]),
}


class Relay(BaseHTTPRequestHandler):
    def do_GET(self):
        request = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        pebble = http.client.HTTPSConnection("127.0.0.1", 14001, context=ssl._create_unverified_context())
        pebble.request(self.command, self.path, request, dict(self.headers))
        response = pebble.getresponse()
        status, body = response.status, response.read().replace(b'"renewalInfo"', b'"hidden"')
        headers = [(k, v) for k, v in response.getheaders() if k not in ("Content-Length", "Transfer-Encoding")]
        if self.path.startswith("/authZ/") and any(Path("/").glob("refuse*")):
            Path("/refuse-once").unlink(missing_ok=True)
            detail = " ".join([REFUSAL["detail"], *(file.read_text().strip() for file in Path("/").glob("refuse"))])
            status, body = 429, json.dumps({**REFUSAL, "detail": detail}).encode()
            headers = [("Content-Type", "application/problem+json")]
        if self.path == "/sign-me-up" and status == 201:
            with open("/accounts", "a") as accounts:
                print("new", file=accounts)
        self.send_response(status)
        for header in [*headers, ("Content-Length", len(body))]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)

    do_POST = do_HEAD = do_GET


class Server(ThreadingHTTPServer):
    request_queue_size = 128


class Detour(socketserver.BaseRequestHandler):
    """Leads 127.0.0.80 to the proxy, for a site whose virtual IP its own containers cannot reach."""

    def handle(self):
        with socket.create_connection(("hive-proxy", 80), 10) as proxy:
            proxy.sendall(self.request.recv(65536))
            while response := proxy.recv(65536):
                self.request.sendall(response)


threading.Thread(target=socketserver.ThreadingTCPServer(("127.0.0.80", 80), Detour).serve_forever).start()
Path("/pebble.json").write_text(json.dumps({"pebble": SETTINGS}))
subprocess.Popen(["pebble", "-config", "/pebble.json"])
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain("/acme_pem", "/acme_key")
server = Server(("", 14000), Relay)
server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
