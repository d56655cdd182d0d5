"""Usage: main.py CLOUD. Executes one JSON line `[METHOD, ARGUMENT...]` at a time."""

import importlib
import json
import socket
import subprocess
import sys
import tempfile
import traceback
from pathlib import Path

routes = Path("/proc/net/route").read_text().splitlines()[1:]
if routes:
    sys.exit(f"the network namespace is not isolated: {socket.if_nameindex()}")
subprocess.run(["ip", "link", "set", "lo", "up"], check=True)

with tempfile.TemporaryDirectory(prefix="hive-cloud-") as directory:
    cloud = importlib.import_module(sys.argv[1]).Cloud(Path(directory))
    cloud.reset()
    for line in sys.stdin:
        method, *arguments = json.loads(line)
        with cloud.lock:
            try:
                print(json.dumps(getattr(cloud, method)(*arguments)), flush=True)
            except Exception:
                # Not JSON, so the calling test fails. Later tests can still use the emulator.
                print(ascii(traceback.format_exc()), flush=True)
