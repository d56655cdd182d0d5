"""What the cloud emulators share: the HTTP server, fault injection and bookkeeping."""

import json
import threading
import time
import traceback
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, field
from email.message import Message
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl, urlsplit

Json = dict[str, Any]
GIB = 1 << 30
GUIDES = Path(__file__).parents[3] / "docs/guide"


@dataclass
class Request:
    method: str
    target: str
    headers: Message
    body: bytes

    @property
    def path(self) -> str:
        return urlsplit(self.target).path

    @property
    def query(self) -> dict[str, str]:
        return dict(parse_qsl(urlsplit(self.target).query))


@dataclass
class Response(Exception):
    """Returned, or raised for an error that the real API would report too."""

    status: int
    body: bytes
    headers: dict[str, str] = field(default_factory=dict)


def reply(status: int, body: Json | None = None, headers: dict[str, str] | None = None) -> Response:
    content = b"" if body is None else json.dumps(body).encode()
    return Response(status, content, {"Content-Type": "application/json", **(headers or {})})


@dataclass
class Call:
    """A validated request."""

    operation: str
    # The same when a rerun repeats the call.
    identity: str
    writes: bool
    execute: Callable[[], Response]


class Emulator(ABC):
    """A failed assertion is a bug in the client. It is recorded and fails the test."""

    # The operation that the `quota` fault applies to.
    limited_operation: str

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.lock = threading.Lock()
        server = Server(("127.0.0.1", 0), Handler)
        server.emulator = self
        self.url = f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def reset(self) -> None:
        self.violations: list[str] = []
        self.writes: list[str] = []
        self.page_size = 500
        self.latency = 0.0
        self.inject(None)

    def inject(self, fault: str | None) -> None:
        self.fault = fault
        self.failed: set[str] = set()

    def set_page_size(self, size: int) -> None:
        self.page_size = size

    def set_latency(self, seconds: float) -> None:
        self.latency = seconds

    def state(self) -> Json:
        return {"writes": self.writes, "injected": len(self.failed), **self.describe()}

    def get_violations(self) -> list[str]:
        return self.violations

    def handle(self, request: Request) -> Response:
        time.sleep(self.latency)
        with self.lock:
            try:
                return self.execute(self.parse(request))
            except Response as error:
                return error
            except Exception:
                self.violations.append(f"{request.target}: {traceback.format_exc()}")
                return Response(400, b"invalid request")

    def execute(self, call: Call) -> Response:
        key = call.operation + ("" if self.fault == "expired" else call.identity)
        fault = None if key in self.failed else self.fault
        if fault == "quota" and call.operation != self.limited_operation:
            fault = None
        if fault == "interrupted" and not call.writes:
            fault = None
        if fault in (None, "interrupted", "unanswered"):
            if call.writes:
                self.writes.append(call.operation)
            response = call.execute()
        if fault is None:
            return response
        self.failed.add(key)
        return self.failure(fault, call)

    @abstractmethod
    def environment(self) -> dict[str, str]:
        """Endpoints and credentials for the client."""

    @abstractmethod
    def parse(self, request: Request) -> Call:
        """Authenticates a request and validates it against the vendor's API model."""

    @abstractmethod
    def failure(self, fault: str, call: Call) -> Response:
        """The vendor's response for an injected fault."""

    @abstractmethod
    def describe(self) -> Json:
        """The `resources`, `instances` and `rules` of `State` in src/cloud.rs."""

    @abstractmethod
    def lose_instance(self, instance: str) -> None:
        """Deletes an instance without the client's knowledge."""

    @abstractmethod
    def add_legacy_host(self, name: str) -> None:
        """Creates a network and an instance as hive-builder does."""

    @abstractmethod
    def reserve_address(self) -> str:
        """Reserves a public address as the operator would."""


class Server(ThreadingHTTPServer):
    request_queue_size = 256
    emulator: Emulator


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def respond(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        response = self.server.emulator.handle(Request(self.command, self.path, self.headers, body))
        self.send_response_only(response.status)
        for name, value in {**response.headers, "Content-Length": len(response.body)}.items():
            self.send_header(name, str(value))
        self.end_headers()
        self.wfile.write(response.body)

    do_GET = do_PUT = do_POST = do_PATCH = do_DELETE = respond
