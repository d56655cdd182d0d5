"""What the cloud emulators share: the HTTP server, fault injection and bookkeeping."""

import base64
import json
import re
import threading
import time
import traceback
import zlib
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
GUIDES = Path(__file__).parents[3] / "docs/guide/provision"
RELEASED = Path(__file__).parent / "released"
HEALTH_PORT = 2373
CONSOLE = "\x1b[0mBooting\r\nhive-init: no seed was found\r\n"
# What an emulator generates at random: UUIDs, other hexadecimal IDs, and those of EC2.
GENERATED_ID = re.compile(r"\b(?:[0-9a-f]{8}-[0-9a-f-]{27}|[0-9a-f]{32}|[a-z]+-[0-9a-f]{8,17})\b")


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
    # What the cloud's guide lists.
    permissions: set[str]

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
        self.denied: set[str] = set()
        # The permissions that requests have used.
        self.used: set[str] = set()
        # The limit of every quota that a client can read.
        self.limit = 1000
        # While true, rules that the last release breaks are not enforced, and neither is authentication.
        self.is_release = False
        self.recording: list[tuple[Request, Response]] | None = None
        self.inject(None)

    def inject(self, fault: str | None) -> None:
        self.fault = fault
        self.failed: set[str] = set()

    def deny(self, operations: list[str]) -> None:
        self.denied = set(operations)

    def set_limit(self, limit: int) -> None:
        self.limit = limit

    def unused_permissions(self) -> list[str]:
        """What the guide lists, but no request has needed since the reset."""
        return sorted(self.permissions - self.used)

    def replay(self, provider: str) -> None:
        """Repeats the writes with which the last release created a stage; see record_release.py."""
        self.is_release, ids = True, {}
        for entry in json.loads((RELEASED / f"{provider}.json").read_text())["writes"]:
            headers = Message()
            for name, value in entry["headers"].items():
                headers[name] = value
            target, text = (GENERATED_ID.sub(lambda m: ids.get(m[0], m[0]), entry[key]) for key in ("target", "text"))
            body = zlib.decompress(base64.b64decode(entry["zlib"])) if "zlib" in entry else text.encode()
            response = self.parse(Request(entry["method"], target, headers, body)).execute()
            assert response.status < 300, response
            ids |= zip(entry["ids"], GENERATED_ID.findall(response.body.decode()))
        self.is_release = False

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
                call = self.parse(request)
                response = self.execute(call)
                # The ID of a VPC's route table appears only in a read.
                if self.recording is not None and (call.writes or call.operation == "ec2:DescribeRouteTables"):
                    self.recording.append((request, response))
                return response
            except Response as error:
                return error
            except Exception:
                self.violations.append(f"{request.target}: {traceback.format_exc()}")
                return Response(400, b"invalid request")

    def execute(self, call: Call) -> Response:
        if call.operation in self.denied:
            return self.failure("rejected", call)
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

    @abstractmethod
    def add_network(self) -> str:
        """Creates the operator's network with the subnet 192.168.0.0/23, and returns its `existing_network`."""

    @abstractmethod
    def copy_instance(self, instance: str) -> str:
        """Copies an instance with its tags into the same network, and returns the copy's identifier."""

    @abstractmethod
    def disk_types(self) -> list[str]:
        """The types of all instances' disks."""

    @abstractmethod
    def tags(self) -> dict[str, dict[str, str]]:
        """The tags of each resource that hive has to give the stage's `tags`."""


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
