"""Arguments: rounds, then DRBD minors. Writes to each for one second per round, and prints their samples as JSON."""

import itertools
import json
import mmap
import os
import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor

BLOCK = 4096
EXTENT = 4 << 20
# One block in each extent of the activity log, so that few chunks of the thin pool have to be allocated first.
OFFSETS = [start + random.randrange(0, EXTENT, BLOCK) for start in range(0, 8 << 30, EXTENT)]


def log_updates(minor: str) -> int:
    with open("/proc/drbd") as status:
        found = re.search(rf"^{minor}: cs:Connected .*UpToDate/UpToDate.*\n.* al:(\d+)", status.read(), re.M)
    assert found, f"minor {minor} is not replicating"
    return int(found[1])


rounds, *minors = sys.argv[1:]
data = mmap.mmap(-1, BLOCK)
data.write(os.urandom(BLOCK))
devices = {minor: os.open(f"/dev/drbd{minor}", os.O_WRONLY | os.O_DIRECT | os.O_DSYNC) for minor in minors}
# Allocates the chunks and fills the activity logs. Parallel writes share the commits of the pool's metadata.
with ThreadPoolExecutor(128) as pool:
    for device in devices.values():
        list(pool.map(lambda offset: os.pwrite(device, data, offset), OFFSETS))

samples = {minor: [] for minor in minors}
for order in itertools.islice(itertools.cycle(itertools.permutations(minors)), int(rounds)):
    for minor in order:
        writes, before, start = 0, log_updates(minor), time.monotonic()
        while (seconds := time.monotonic() - start) < 1:
            os.pwrite(devices[minor], data, random.choice(OFFSETS))
            writes += 1
        samples[minor].append({"writes": writes, "seconds": seconds, "log_updates": log_updates(minor) - before})
print(json.dumps(list(samples.values())))
