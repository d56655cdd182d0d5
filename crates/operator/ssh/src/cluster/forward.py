"""Connects standard input and output to a TCP port. Arguments: PORT, then the addresses to try."""

import socket
import sys
from contextlib import suppress
from threading import Thread


def connect(port: int, addresses: list[str]) -> socket.socket:
    errors: list[OSError] = []
    for address in addresses:
        try:
            return socket.create_connection((address, port), timeout=10)
        except OSError as error:
            errors.append(error)
    sys.exit(f"nothing accepts connections on port {port}: {errors[0].strerror or errors[0]}")


def upload(server: socket.socket) -> None:
    with suppress(OSError):
        while data := source.read(65536):
            server.sendall(data)
        server.shutdown(socket.SHUT_WR)


source = open(0, "rb", buffering=0)
connection: socket.socket = connect(int(sys.argv[1]), sys.argv[2:])
connection.settimeout(None)
connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
Thread(target=upload, args=[connection], daemon=True).start()
with suppress(OSError):
    while chunk := connection.recv(65536):
        sys.stdout.buffer.write(chunk)
        sys.stdout.buffer.flush()
