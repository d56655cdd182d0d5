"""Measures a host for `hive doctor hardware`, and prints the types of facts.rs as JSON."""

import contextlib
import ipaddress
import json
import mmap
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

Object = dict[str, Any]
SYS = Path("/sys")
SCRATCH = "hive+doctor"  # No mirrored volume can have this name.
PORT = 7999  # Open to peers, and used by no volume.
BLOCK = 4096
WRITES = 200
SECONDS = 2


def read(path: Path) -> str:
    try:
        return path.read_text(errors="replace").strip()
    except OSError:
        return ""


def run(*command: str, check: bool = True) -> str:
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if check and result.returncode:
        raise OSError(f"{command[0]}: {' '.join(result.stderr.split())}")
    return result.stdout


def sync_latency(descriptor: int) -> Object:
    # A mapping is aligned, as O_DIRECT requires.
    block = mmap.mmap(-1, BLOCK)
    block.write(os.urandom(BLOCK))
    times: list[float] = []
    while len(times) < WRITES and sum(times) < 5000:
        start = time.monotonic()
        os.write(descriptor, block)
        os.fdatasync(descriptor)
        times.append((time.monotonic() - start) * 1000)
    times.sort()
    return {"median_ms": times[len(times) // 2], "p99_ms": times[len(times) * 99 // 100]}


def pool_latency(pool: str) -> Object:
    # Skipped at boot, in case the host fails before it is removed.
    create = ["--setactivationskip=y", "--ignoreactivationskip", "--virtualsize=4m", "--name", SCRATCH]
    volume = f"{pool.split('/')[0]}/{SCRATCH}"
    run("lvremove", "--yes", volume, check=False)
    if float(run("lvs", "--noheadings", "--options=data_percent", pool).strip() or 100) > 90:
        raise OSError("it is nearly full or inactive")
    run("lvcreate", *create, "--thin", pool)
    try:
        with open(os.open(f"/dev/{volume}", os.O_WRONLY | os.O_DIRECT), "wb", 0) as device:
            # The first write to a chunk allocates it.
            device.write(mmap.mmap(-1, BLOCK * WRITES))
            os.fdatasync(device.fileno())
            device.seek(0)
            return sync_latency(device.fileno())
    finally:
        run("lvremove", "--yes", volume)


def latency(place: str) -> Object:
    try:
        if place != "/var":
            return pool_latency(place)
        with tempfile.TemporaryFile(dir="/var/lib/hive") as file:
            return sync_latency(file.fileno())
    except OSError as error:
        return {"error": str(error)}


def disk(path: Path) -> Object:
    smart = run("timeout", "30", "smartctl", "--json", "--health", f"/dev/{path.name}", check=False)
    model = read(path / "device/model")
    # A RAID controller reports its logical drives as healthy while a member has failed.
    is_raid = re.search("RAID|PERC|LOGICAL|BOSS|^MR[0-9]|Virtual disk", model, re.IGNORECASE)
    return {
        "name": path.name,
        "model": model,
        "sector_bytes": int(read(path / "queue/logical_block_size")),
        "has_volatile_cache": read(path / "queue/write_cache") == "write back",
        "is_healthy": None if is_raid else json.loads(smart or "{}").get("smart_status", {}).get("passed"),
    }


def port(link: Object) -> Object:
    path = SYS / "class/net" / link["ifname"]
    speed = int(read(path / "speed") or 0)
    addresses = (f"{a['local']}/{a['prefixlen']}" for a in link["addr_info"] if a["family"] == "inet")
    return {
        "name": link["ifname"],
        "has_carrier": "LOWER_UP" in link["flags"],
        "megabits": speed if speed > 0 else None,
        "is_half_duplex": read(path / "duplex") == "half",
        "lacks_lacp_partner": read(path / "bonding/ad_partner_mac") == "00:00:00:00:00:00",
        "networks": [str(ipaddress.ip_interface(address).network) for address in addresses],
    }


def is_used_port(link: Object) -> bool:
    path = SYS / "class/net" / link["ifname"]
    is_port = (path / "device").exists() or (path / "bonding").exists()
    return is_port and ("LOWER_UP" in link["flags"] or "master" in link)


def watchdog() -> str | None:
    active = (path for path in SYS.glob("class/watchdog/*") if read(path / "state") == "active")
    return next((read(path / "identity") for path in active), None)


def can_write_uefi() -> bool:
    path = SYS / "firmware/efi/efivars/HiveDoctor-6c1f3a52-9d0e-4b7a-8f34-2e5b7c90d1a6"
    value = b"\7\0\0\0\1"  # Non-volatile.
    try:
        if not path.exists():
            path.write_bytes(value)
        return path.read_bytes() == value
    except OSError:
        return False
    finally:
        with contextlib.suppress(OSError):
            run("chattr", "-i", str(path))
            path.unlink()


def facts(*pools: str) -> Object:
    disks = sorted(device.parent for device in SYS.glob("block/*/device"))
    links = json.loads(run("ip", "-json", "address"))
    counters = SYS.glob("devices/system/edac/mc/mc*/[cu]e_count")
    return {
        "sync_latency": {place: latency(place) for place in ("/var", *pools)},
        "disks": [disk(path) for path in disks if all(read(path / f) == "0" for f in ("removable", "hidden", "ro"))],
        "ports": [port(link) for link in links if is_used_port(link)],
        "watchdog": watchdog(),
        "can_write_uefi": can_write_uefi(),
        "memory_errors": sum(int(read(counter) or 0) for counter in counters),
    }


def accept_sender(address: str) -> socket.socket:
    """Skips the managers' liveness probes, which use the same port and send nothing."""
    deadline = time.monotonic() + 60
    with socket.create_server((address, PORT)) as server:
        while time.monotonic() < deadline:
            peer = server.accept()[0]
            with contextlib.suppress(OSError):
                if peer.recv(1):
                    return peer
            peer.close()
    raise OSError("no data arrived")


def receive(address: str) -> float:
    """Returns the throughput in Mbit/s."""
    socket.setdefaulttimeout(60)
    with accept_sender(address) as peer:
        start, total = time.monotonic(), 0
        while time.monotonic() - start < SECONDS and (data := peer.recv(1 << 20)):
            total += len(data)
        return total * 8e-6 / (time.monotonic() - start)


def send(address: str) -> float:
    """Returns the median round trip in milliseconds."""
    times = sorted(map(float, re.findall(r"time=([0-9.]+)", run("ping", "-nc11", "-i.2", address, check=False))))
    if not times:
        raise OSError("no response to ping")
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        try:
            peer = socket.create_connection((address, PORT), 10)
        except ConnectionRefusedError:
            time.sleep(0.5)
            continue
        with peer, contextlib.suppress(ConnectionError):
            while time.monotonic() < deadline:
                peer.send(bytes(1 << 20))
        break
    return times[len(times) // 2]


# The scratch volume must be removed even if the operator disconnects.
signal.signal(signal.SIGHUP, signal.SIG_IGN)
print(json.dumps({"facts": facts, "receive": receive, "send": send}[sys.argv[1]](*sys.argv[2:])))
