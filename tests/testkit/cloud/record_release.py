"""Usage: unshare -n PYTHON record_release.py HIVE PROVIDER EMULATOR REGION INSTANCE_TYPE

Records the writes with which the program HIVE creates a stage, as released/PROVIDER.json. Seeds are left out.
"""

import base64
import hashlib
import importlib
import json
import os
import subprocess
import sys
import tempfile
import zlib
from pathlib import Path
from urllib.parse import quote

from emulator import GENERATED_ID, RELEASED, Json, Request, Response

DEFINITION = """plugin: hive_inventory
name: hive.example
stages:
  private:
    provider: {}
    region: {}
    instance_type: {}
    cidr: 192.168.0.0/24
    separate_repository: false
    number_of_hosts: 3
    mirrored_disk_size: 10
    subnets: [{{cidr: 192.168.0.0/25}}, {{cidr: 192.168.0.128/25}}]
"""
DROPPED_HEADERS = {"host", "user-agent", "x-amz-user-agent", "amz-sdk-invocation-id", "amz-sdk-request", "accept"}


def create_site(site: Path, definition: str) -> None:
    image, path = b"image" * 1024, ".hive/private/images/hive.raw"
    baked = dict.fromkeys(["image_version", "kernel", "root_hash", "drbd"], "")
    record = {
        "image": {"version": 1, "site": "hive.example", "stage": "private", **baked},
        "files": [{"format": "raw", "path": path, "size": len(image), "sha256": hashlib.sha256(image).hexdigest()}],
        "changed": [],
        "seed_offset": 0,
        "steps": {},
    }
    files = {"inventory/hive.yml": definition, path: image.decode(), path.replace(".raw", ".json"): json.dumps(record)}
    for name, text in files.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).write_text(text)


def entry(request: Request, response: Response, seeds: list[str]) -> Json:
    headers = {name: value for name, value in request.headers.items() if name.lower() not in DROPPED_HEADERS}
    result = {"method": request.method, "target": request.target, "headers": headers, "text": ""}
    if request.body.isascii() and b"\0" not in request.body:
        result["text"] = request.body.decode()
    else:
        result["zlib"] = base64.b64encode(zlib.compress(request.body, 9)).decode()
    for seed in seeds:
        encoded = base64.b64encode(seed.encode()).decode()
        for form, empty in [(json.dumps(seed), '"{}"'), (encoded, "e30="), (quote(encoded, safe=""), "e30%3D")]:
            result["text"] = result["text"].replace(form, empty)
    assert "PRIVATE KEY" not in result["text"] and len(result["text"]) < 6000
    return {**result, "ids": GENERATED_ID.findall(response.body.decode())}


def main(hive: str, provider: str, emulator: str, region: str, instance_type: str) -> None:
    assert not Path("/proc/net/route").read_text().splitlines()[1:], "the network namespace is not isolated"
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    with tempfile.TemporaryDirectory() as state, tempfile.TemporaryDirectory() as site:
        cloud = importlib.import_module(emulator).Cloud(Path(state))
        cloud.reset()
        cloud.is_release, cloud.recording = True, []
        definition = DEFINITION.format(provider, region, instance_type)
        create_site(Path(site), definition)
        isolation = {"HOME": "/nonexistent", "AWS_EC2_METADATA_DISABLED": "true", "NO_GCE_CHECK": "true"}
        environment = {"PATH": os.environ["PATH"], **isolation, **cloud.environment()}
        subprocess.run([hive, "build-infra"], cwd=site, env=environment, check=True)
        assert not cloud.violations, cloud.violations
        seeds = [instance["user_data"] for instance in cloud.describe()["instances"]]
        version = subprocess.check_output([hive, "--version"], text=True).strip()
        writes = ",\n".join(json.dumps(entry(*exchange, seeds)) for exchange in cloud.recording)
        head = json.dumps({"recorded_from": version, "definition": definition}).removesuffix("}")
        (RELEASED / f"{provider}.json").write_text(f'{head}, "writes": [\n{writes}\n]}}\n')


main(*sys.argv[1:])
