"""Appends numbered records to the scratch volume, and acknowledges each to the listener once it is synced."""

import os
import select
import signal
import socket
import sys
import time

ADDRESS = ("127.0.0.1", 7999)
MAX_BYTES = 32 << 20


def write(channel: socket.socket) -> None:
    # A later run never repeats a record, so it cannot hide the loss of one.
    run, number = os.urandom(4).hex(), 0
    with open("/volume/records", "ab") as file:
        os.fsync(os.open("/volume", os.O_RDONLY))
        while file.tell() < MAX_BYTES:
            number += 1
            # The previous record may be torn.
            record = f"\n{run} {number}\n".encode()
            file.write(record)
            file.flush()
            os.fdatasync(file.fileno())
            channel.sendto(record[1:], ADDRESS)
            time.sleep(0.1)
    signal.pause()


def listen(channel: socket.socket) -> None:
    channel.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    channel.bind(ADDRESS)
    # Standard input ends with the CLI.
    while sys.stdin not in select.select([channel, sys.stdin], [], [])[0]:
        os.write(1, channel.recv(64))


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
{"write": write, "listen": listen}[sys.argv[1]](socket.socket(type=socket.SOCK_DGRAM))
