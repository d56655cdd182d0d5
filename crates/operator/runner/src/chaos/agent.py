"""Reports a host's boot ID, acknowledged writes, virtual IPs and events as JSON lines, until its input ends.

Arguments: VOLUME=MINOR for each mirrored volume, and each virtual IP.
"""

import fcntl
import json
import os
import signal
import socket
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from threading import Thread

# Containers cannot see trusted attributes, and no file appears among the site's data.
COUNTER: str = "trusted.hive.chaos"
DRBD_MAJOR: int = 147


def report(**message: object) -> None:
    os.write(1, (json.dumps(message) + "\n").encode())


def increment(volume: str, minor: int, path: str) -> None:
    root = os.open(path, os.O_DIRECTORY)
    try:
        # The volume may just have been unmounted.
        if os.fstat(root).st_dev == os.makedev(DRBD_MAJOR, minor):
            value = int(os.getxattr(root, COUNTER)) + 1 if COUNTER in os.listxattr(root) else 1
            os.setxattr(root, COUNTER, b"%d" % value)
            os.fsync(root)
            report(wrote=[volume, value])
    finally:
        os.close(root)


def write(argument: str) -> None:
    volume, minor = argument.split("=")
    while True:
        mounts = (line.split() for line in Path("/proc/mounts").read_text().splitlines())
        if path := next((mount[1] for mount in mounts if mount[0] == f"/dev/drbd{minor}"), None):
            # The agent of a broken connection may still be running.
            with suppress(OSError), open(f"/run/hive-chaos-{minor}", "w") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX)
                increment(volume, int(minor), path)
        time.sleep(1)


def watch(address: str) -> None:
    while True:
        with suppress(OSError), socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as probe:
            probe.bind((address, 0))
            report(holds=address)
        time.sleep(1)


def follow() -> None:
    command = "journalctl -qf -n0 -o cat -t hived -t follow-swarm-service -t hive-guard -t hive-chaos".split()
    for line in subprocess.Popen(command, stdout=subprocess.PIPE, errors="replace").stdout or []:
        if "EVENT=" in line and "EVENT=vote" not in line:
            report(logged=line.strip()[:500])


report(booted=Path("/proc/sys/kernel/random/boot_id").read_text().strip())
Thread(target=follow).start()
for word in sys.argv[1:]:
    Thread(target=write if "=" in word else watch, args=[word]).start()
sys.stdin.read()
os.killpg(0, signal.SIGKILL)
