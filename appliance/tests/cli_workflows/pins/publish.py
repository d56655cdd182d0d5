"""publish.py NAME:TAG VERSION: pushes a two-platform index. The image has /version, and was built on day VERSION of 2026.

HEALTHCHECK has further keys of a health check as JSON, and OTHER replaces the other platform.
"""
import datetime, gzip, hashlib, io, json, os, shutil, ssl, sys, tarfile, urllib.request

(name, tag), version = sys.argv[1].split(":"), sys.argv[2]
base = f"https://10.77.0.200:5001/v2/{name}"
context = ssl.create_default_context(cafile="../registry.pem")
OCI = "application/vnd.oci.image."


def send(method, url, data, kind="application/octet-stream"):
    return urllib.request.urlopen(urllib.request.Request(url, data, {"Content-Type": kind}, method=method), context=context)


def digest(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


def blob(kind, data):
    send("PUT", send("POST", f"{base}/blobs/uploads/", b"").headers["Location"] + "&digest=" + digest(data), data)
    return {"mediaType": OCI + kind, "digest": digest(data), "size": len(data)}


def manifest(kind, content, reference=None):
    data = json.dumps({"schemaVersion": 2, "mediaType": OCI + kind, **content}).encode()
    send("PUT", f"{base}/manifests/{reference or digest(data)}", data, OCI + kind)
    return {"mediaType": OCI + kind, "digest": digest(data), "size": len(data)}


layer = io.BytesIO()
with tarfile.open(fileobj=layer, mode="w") as tar:
    tar.add(shutil.which("busybox"), "bin/sh")
    entry = tarfile.TarInfo("version")
    entry.size = len(version)
    tar.addfile(entry, io.BytesIO(version.encode()))
layers = [blob("layer.v1.tar+gzip", gzip.compress(layer.getvalue(), 1, mtime=0))]
entries = []
for architecture in os.environ.get("OTHER", "arm64"), "amd64":
    platform = {"os": "linux", "architecture": architecture}
    config = {
        **platform,
        "created": f"{datetime.date(2025, 12, 31) + datetime.timedelta(int(version))}T00:00:00Z",
        "config": {"Cmd": ["sh", "-c", "sleep 1d"], "Labels": {"org.opencontainers.image.version": f"v{version}"}},
        "rootfs": {"type": "layers", "diff_ids": [digest(layer.getvalue())]},
    }
    if "HEALTHCHECK" in os.environ:
        config["config"]["Healthcheck"] = {"Test": ["CMD", "sh", "-c", ":"], **json.loads(os.environ["HEALTHCHECK"])}
    image = {"config": blob("config.v1+json", json.dumps(config).encode()), "layers": layers}
    entries.append({**manifest("manifest.v1+json", image), "platform": platform})
print(manifest("index.v1+json", {"manifests": entries}, tag)["digest"])
