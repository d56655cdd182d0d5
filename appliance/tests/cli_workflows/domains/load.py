"""Runs a script under requests that are never retried, and fails if one does: load.py ADDRESSES CLIENTS SCRIPT."""

import contextlib
import http.client
import socket
import ssl
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

ADDRESSES, CLIENTS, SCRIPT = sys.argv[1:]
HOST = "www.example.com"
TLS = ssl.create_default_context(cafile="root.pem")
done = threading.Event()


def open_socket():
    """Like a browser, tries the next address of a name if one refuses the connection."""
    *others, last = ADDRESSES.split(",")
    for address in others:
        with contextlib.suppress(ConnectionRefusedError):
            return socket.create_connection((address, 443), 60)
    return socket.create_connection((last, 443), 60)


def connect():
    connection = http.client.HTTPConnection(HOST)
    connection.auto_open = False
    connection.sock = TLS.wrap_socket(open_socket(), server_hostname=HOST)
    return connection


def websocket():
    stream = connect().sock.makefile("rwb", 0)
    stream.write(f"GET / HTTP/1.1\r\nHost: {HOST}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n".encode())
    assert b" 101 " in stream.readline()
    while stream.readline().strip():
        pass
    while True:
        stream.write(b"echo\n")
        assert stream.readline() == b"echo\n", "the WebSocket was closed"
        yield "echo"


def requests(kind):
    kept = connect() if kind == "kept" else None
    while True:
        connection = kept or connect()
        # Nothing repeats a POST request.
        connection.request("POST", f"/{kind}", "data")
        response = connection.getresponse()
        assert response.status == 200, f"{kind}: {response.status}"
        yield response.read().decode().split()[0]


def client(kind):
    seen = []
    for version in websocket() if kind == "websocket" else requests(kind):
        seen.append(version)
        if done.wait(0.05):
            return f"{kind}: {len(set(seen))} versions in {len(seen)} responses"


with ThreadPoolExecutor() as pool:
    results = pool.map(client, CLIENTS.split(","))
    status = subprocess.call(["sh", "-ec", SCRIPT])
    done.set()
    print(*results, sep="\n")
sys.exit(status)
