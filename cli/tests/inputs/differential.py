"""What the comparisons with other tools share. They need a network namespace of their own, and $HIVE."""

import os
import ssl
import subprocess
import sys
import tempfile
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

assert not Path("/proc/net/route").read_text().splitlines()[1:], "the network namespace is not isolated"
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
HIVE = os.environ["HIVE"]


@dataclass
class Case:
    # A file that starts with `#!` is executable.
    files: dict[str, str]
    environment: dict[str, str] = field(default_factory=dict)
    # Instead of agreeing, hive must refuse with this text.
    refusal: str | None = None

    def run(self, *command: str, more: dict[str, str] | None = None) -> subprocess.CompletedProcess[str]:
        """Runs a command in a new directory that has the files, and that is its home."""
        with tempfile.TemporaryDirectory() as home:
            for name, text in (self.files | (more or {})).items():
                path = Path(home, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(text.encode())
                path.chmod(0o700 if text.startswith("#!") else 0o600)
            base = {"PATH": os.environ["PATH"], "HOME": home, "LANG": "C.UTF-8", "AWS_EC2_METADATA_DISABLED": "true"}
            environment = base | self.environment
            return subprocess.run(command, cwd=home, env=environment, input="", capture_output=True, text=True, timeout=120)


def inventory(stage: str) -> dict[str, str]:
    keys = f"{stage}, cidr: 192.0.2.0/24, number_of_hosts: 1, separate_repository: false"
    return {"inventory/hive.yml": f"plugin: hive_inventory\nname: example\nstages: {{private: {{{keys}}}}}"}


def certificates() -> dict[str, str]:
    """Creates ca.pem, leaf.pem by that CA and the unrelated other.pem here. Returns the CAs as files of a case."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -addext subjectAltName=DNS:localhost"
    script = f"""set -e
    {new} -subj /CN=ca -keyout ca.key -out ca.pem -addext keyUsage=keyCertSign
    {new} -subj /CN=other -keyout other.key -out other.pem
    {new} -subj /CN=leaf -keyout leaf.key -out leaf.pem -CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE"""
    subprocess.run(script, shell=True, check=True, capture_output=True)
    return {name: Path(name).read_text() for name in ("ca.pem", "other.pem")}


def serve(port: int, record: Callable[[BaseHTTPRequestHandler, bytes], None], status: int, tls: bool = False) -> None:
    """Passes each request and its body to `record`, and refuses it."""

    class Handler(BaseHTTPRequestHandler):
        def log_message(self, *_: object) -> None:
            pass

        def respond(self) -> None:
            record(self, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            # openstacksdk asks for the API's versions, and guesses them after this response.
            self.send_error(404 if self.command == "GET" else status)

        do_GET = do_POST = do_CONNECT = respond

    server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    if tls:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("leaf.pem", "leaf.key")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()


def compare(cases: dict[str, Case], tool: Callable[[Case], object], hive: Callable[[Case], tuple[object, str]]) -> None:
    """Each function returns what it observed, or None for a failure; hive's also returns its output.

    A case fails with the tool exactly if its name starts with `invalid`, so that two failures cannot agree by accident.
    """
    differences = []
    for name, case in cases.items():
        expected, (actual, output) = tool(case), hive(case)
        agrees = actual is None and case.refusal in output if case.refusal else actual == expected
        if not agrees or (expected is None) != name.startswith("invalid"):
            differences.append(f"{name}:\n  tool: {expected}\n  hive: {actual}\n  {output}")
    sys.exit("\n".join(differences) or None)
