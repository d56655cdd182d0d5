"""A public registry on port 5002, in front of the one on port 5001. It demands a token, and only serves pulls.

Each authorized request is appended to ../requests. ../fault names a failure, and repositories in `private` need a login.
"""
import base64, http.server, json, pathlib, re, ssl, urllib.error, urllib.parse, urllib.request

ADDRESS = "10.77.0.200"
LOGIN = "Basic " + base64.b64encode(b"me:secret").decode()
FAULT = pathlib.Path("../fault")
TRUST = ssl.create_default_context(cafile="../registry.pem")


class Handler(http.server.BaseHTTPRequestHandler):
    def respond(self, status, body, headers):
        self.send_response(status)
        for name, value in {"Content-Type": "application/json", "Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command == "GET":
            self.wfile.write(body)

    def fail(self, status, code, message, headers={}):
        self.respond(status, json.dumps({"errors": [{"code": code, "message": message}]}).encode(), headers)

    def do_GET(self):
        url, fault = urllib.parse.urlsplit(self.path), FAULT.read_text().strip() if FAULT.exists() else ""
        authorization = self.headers["Authorization"]
        if url.path == "/token":
            scope = urllib.parse.parse_qs(url.query).get("scope", [""])[0]
            if fault == "denied" or authorization not in (None, LOGIN) or "private/" in scope and not authorization:
                return self.fail(403, "DENIED", "denied")
            return self.respond(200, json.dumps({"token": scope.encode().hex() or "none"}).encode(), {})
        match = re.fullmatch(r"/v2/(?:(.+)/(manifests|blobs)/([^/]+))?", url.path)
        if not match:
            return self.fail(400, "UNSUPPORTED", "not part of a pull")
        name, kind, reference = match.groups()
        if authorization != "Bearer " + f"repository:{name}:pull".encode().hex():
            challenge = f'Bearer realm="https://{ADDRESS}:5002/token",service="public"'
            return self.fail(401, "UNAUTHORIZED", "authentication required", {"WWW-Authenticate": challenge})
        with open("../requests", "a") as log:
            print(self.command, name, kind, file=log)
        if fault == "limit" and (self.command, kind) == ("GET", "manifests"):
            return self.fail(429, "TOOMANYREQUESTS", "You have reached your pull rate limit")
        if fault == "deleted":
            return self.fail(404, "NOT_FOUND", f"artifact {name}@{reference} not found")
        accept = {"Accept": ", ".join(self.headers.get_all("Accept", []))}
        request = urllib.request.Request(f"https://{ADDRESS}:5001{url.path}", headers=accept)
        try:
            response = urllib.request.urlopen(request, context=TRUST)
        except urllib.error.HTTPError as error:
            response = error
        kept = {name: response.headers[name] for name in ("Content-Type", "Docker-Content-Digest") if name in response.headers}
        self.respond(response.status, response.read(), kept)

    do_HEAD = do_GET


server = http.server.ThreadingHTTPServer((ADDRESS, 5002), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("../registry.pem", "../registry.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
server.timeout = 1
# The test deletes its directory when it ends.
while pathlib.Path("../registry.pem").exists():
    server.handle_request()
