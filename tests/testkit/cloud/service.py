"""A real server that an emulator forwards to."""

import socket
import subprocess
import time
from http.client import HTTPConnection
from pathlib import Path

from emulator import Json, Response

START_TIMEOUT = 300


class Service:
    """It exits with the emulator. Its port is free, because the network namespace is private."""

    def __init__(self, directory: Path, port: int, command: list[str]) -> None:
        self.port, self.log = port, directory / f"{port}.log"
        with self.log.open("w") as log:
            command = ["setpriv", "--pdeathsig", "KILL", *command]
            process = subprocess.Popen(command, cwd=directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        deadline = time.monotonic() + START_TIMEOUT
        while not self.is_listening():
            assert process.poll() is None and time.monotonic() < deadline, self.log.read_text()
            time.sleep(0.2)

    def is_listening(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.port)) == 0

    def send(self, method: str, target: str, headers: Json, body: bytes = b"") -> Response:
        connection = HTTPConnection("127.0.0.1", self.port)
        connection.request(method, target, body, headers)
        response = connection.getresponse()
        assert response.status < 500, self.log.read_text()[-4000:]
        kept = {name: value for name, value in response.getheaders() if name.lower().startswith("x-")}
        return Response(response.status, response.read(), kept)
