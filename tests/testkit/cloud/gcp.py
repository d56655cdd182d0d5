"""Google Cloud: a token endpoint, gcp-storage-emulator behind a validating proxy, and the Compute fake."""

import base64
import copy
import json
import re
import time
import uuid
from functools import partial
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import parse_qsl

from cryptography.hazmat.primitives.asymmetric import padding, rsa
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from emulator import GUIDES, Call, Emulator, Json, Request, Response, reply
from gcp_compute import LABELED, LINK, PROJECT, REGION, Compute
from gcp_filestore import Filestore
from gcp_model import Decoded, decode, error, validate
from gcp_storage_emulator.server import create_server

# Free, because the network namespace is private.
STORAGE_PORT = 9023
ACCOUNT = "hive@test-project.example"
# By method, where it is not the method's name.
PERMISSIONS = {
    **dict.fromkeys(["insert", "compose"], "create"),
    **dict.fromkeys(["aggregatedList", "listInstances"], "list"),
    **dict.fromkeys(["addInstances", "removeInstances", "patch"], "update"),
    "wait": "get",
}
TYPES = {"addresses": "address", "filestore": "nfs", "subnetworks": "subnet"}


def storage(method: str, target: str, body: bytes = b"", content_type: str = "application/json") -> bytes:
    connection = HTTPConnection("127.0.0.1", STORAGE_PORT)
    connection.request(method, target, body, {"Content-Type": content_type})
    response = connection.getresponse()
    if response.status >= 400:
        raise error(response.status, response.reason)
    return response.read()


def download(url: str) -> bytes:
    [(bucket, name)] = re.findall(r"^https://storage\.googleapis\.com/([^/]+)/(.+\.tar\.gz)$", url)
    return storage("GET", f"/storage/v1/b/{bucket}/o/{name}?alt=media")


class Cloud(Emulator):
    limited_operation = "compute.addresses.insert"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        self.storage = create_server("127.0.0.1", STORAGE_PORT, in_memory=True)
        self.storage._api.daemon = True
        self.storage.start()
        self.key = rsa.generate_private_key(65537, 2048)
        block = (GUIDES / "gcp.md").read_text().split("```text")[1].split("```")[0]
        self.permissions = set(re.findall(r"\w+\.\w+\.\w+", block))

    def reset(self) -> None:
        super().reset()
        self.storage.wipe()
        self.compute = Compute(self.directory, download)
        self.filestore = Filestore(self.compute)
        self.tokens: set[str] = set()
        # The storage emulator drops labels.
        self.buckets: dict[str, Json] = {}
        self.foreign: set[str] = set()
        self.unreachable: list[str] = []

    def environment(self) -> dict[str, str]:
        key = {
            "type": "service_account",
            "project_id": PROJECT.split("/")[1],
            "client_email": ACCOUNT,
            "private_key": self.key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode(),
            "token_uri": f"{self.url}/token",
        }
        (self.directory / "key.json").write_text(json.dumps(key))
        return {
            "GOOGLE_APPLICATION_CREDENTIALS": str(self.directory / "key.json"),
            "CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE": f"{self.url}/compute/v1/",
            "CLOUDSDK_API_ENDPOINT_OVERRIDES_FILE": self.url,
            "CLOUDSDK_API_ENDPOINT_OVERRIDES_CLOUDRESOURCEMANAGER": self.url,
            "STORAGE_EMULATOR_HOST": self.url,
        }

    def issue_token(self, request: Request) -> Response:
        form = dict(parse_qsl(request.body.decode()))
        if request.method == "GET":
            assert request.target == "/computeMetadata/v1/instance/service-accounts/default/token"
            assert request.headers["Metadata-Flavor"] == "Google"
        elif form["grant_type"] == "refresh_token":
            assert (form["client_id"], form["client_secret"]) == ("id", "secret")
            if form["refresh_token"] != "valid":
                return Response(400, b'{"error": "invalid_grant"}')
        else:
            assert form["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer"
            header, payload, signature = (base64.urlsafe_b64decode(f"{p}==") for p in form["assertion"].split("."))
            message = form["assertion"].rsplit(".", 1)[0].encode()
            self.key.public_key().verify(signature, message, padding.PKCS1v15(), SHA256())
            claims = json.loads(payload)
            assert (json.loads(header)["alg"], claims["iss"], claims["aud"]) == ("RS256", ACCOUNT, f"{self.url}/token")
            assert claims["iat"] <= time.time() < claims["exp"] <= claims["iat"] + 3600
        token = uuid.uuid4().hex
        self.tokens.add(f"Bearer {token}")
        return Response(200, json.dumps({"access_token": token, "expires_in": 3600}).encode())

    def parse(self, request: Request) -> Call:
        if request.target.endswith("/token"):
            return Call("token", "", False, partial(self.issue_token, request))
        if request.headers["Authorization"] not in self.tokens and not self.is_release:
            raise error(401, "authError")
        call = decode(request)
        collection, verb = call.method.rsplit(".", 1)
        if verb == "testIamPermissions":
            assert set(call.body["permissions"]) <= self.permissions and len(call.body["permissions"]) <= 100
            granted = sorted(set(call.body["permissions"]) - self.denied)
            return Call(call.method, "", False, partial(reply, 200, {"permissions": granted}))
        permission = f"{collection}.{PERMISSIONS.get(verb, verb)}"
        assert permission in self.permissions, f"the guide's role lacks {call.method}"
        self.used.add(permission)
        writes = request.method != "GET" and verb not in ("wait", "listInstances")
        assert not (writes and self.foreign & {call.path, call.path.rsplit("/", 1)[0]}), "foreign resource"
        identity = f"{call.path} {call.body.get('name')} {call.parameters.get('name')}"
        if verb == "wait":
            identity = self.compute.operations[call.path.removesuffix("/wait")]["targetLink"]
        return Call(call.method, re.sub("[0-9a-f]{32}", "", identity), writes, partial(self.dispatch, call, request))

    def failure(self, fault: str, call: Call) -> Response:
        if fault == "quota":
            return self.compute.failed_operation(403, "QUOTA_EXCEEDED")
        if fault == "throttled" and call.operation == "compute.instances.insert":
            return self.compute.failed_operation(403, "RESOURCE_OPERATION_RATE_EXCEEDED")
        if fault == "expired":
            self.tokens.clear()
        status, reason = {
            "unanswered": (503, "backendError"),
            "throttled": (403 if call.operation.startswith("compute") else 429, "rateLimitExceeded"),
            "expired": (401, "authError"),
        }.get(fault, (403, "forbidden"))
        return error(status, reason)

    def dispatch(self, call: Decoded, request: Request) -> Response:
        if call.method.startswith("file"):
            result = self.filestore.handle(call)
            validate(call.method, call.response_schema, result, "response", is_request=False)
            return reply(200, result)
        if call.method == "compute.regions.get":
            metrics = ["CPUS", "N2_CPUS", "STATIC_ADDRESSES", "SSD_TOTAL_GB", "EXTERNAL_NETWORK_LB_FORWARDING_RULES"]
            return reply(200, {"quotas": [{"metric": m, "limit": float(self.limit), "usage": 0.0} for m in metrics]})
        is_compute = call.method.startswith("compute")
        result = self.compute.handle(call) if is_compute else self.forward(call, request)
        if call.method.lower().endswith(("list", "listinstances")):
            result = self.page(call, result.get("items", []))
        if is_compute:
            validate(call.method, call.response_schema, result, "response", is_request=False)
        return Response(200, json.dumps(result).encode()) if call.response_schema else Response(204, b"")

    def forward(self, call: Decoded, request: Request) -> Json:
        if call.method == "storage.buckets.list":
            return {"items": list(self.buckets.values())}
        assert len(call.body.get("sourceObjects", [])) <= 32
        target = re.sub(r"pageToken=\d+", "", request.target)
        result = storage(request.method, target, request.body, request.headers.get("Content-Type", "text/plain"))
        if call.method == "storage.buckets.insert":
            assert re.fullmatch(r"[a-z0-9][a-z0-9-]{1,61}[a-z0-9]", call.body["name"])
            self.buckets[call.body["name"]] = call.body
        if call.method == "storage.buckets.delete":
            del self.buckets[call.parameters["bucket"]]
        return json.loads(result or "{}")

    def page(self, call: Decoded, items: list[Json]) -> Json:
        start = int(call.parameters.get("pageToken", 0))
        end = start + self.page_size
        page: Json = {"nextPageToken": str(end)} if len(items) > end else {}
        if call.method.endswith("aggregatedList"):
            page["items"] = {f"zones/{REGION}-f": {"warning": {"code": "NO_RESULTS_ON_PAGE"}}}
            if self.unreachable:
                if call.parameters.get("returnPartialSuccess") != "true":
                    raise error(503, "backendError")
                page["unreachables"] = self.unreachable
            collection = call.path.rsplit("/", 1)[1]
            for item in items[start:end]:
                zone = item["selfLink"].removeprefix(f"{LINK}{PROJECT}/").rsplit("/", 2)[0]
                if zone not in self.unreachable:
                    page["items"].setdefault(zone, {collection: []})[collection].append(item)
        elif items:
            page["items"] = items[start:end]
        return page

    def lose_instance(self, instance: str) -> None:
        self.compute.delete(instance)

    def add_legacy_host(self, name: str) -> None:
        host, site, zone = name.replace(".", "-"), name.split(".", 1)[1].replace(".", "-"), f"zones/{REGION}-a"
        for relative, fields in {
            f"global/networks/vpc-{site}": {},
            f"global/firewalls/ssh-{site}": {"description": "ssh"},
            f"regions/{REGION}/addresses/gip-{host}": {"address": "198.51.100.1"},
            f"{zone}/instances/{host}": {"status": "RUNNING", "zone": f"{LINK}{PROJECT}/{zone}"},
        }.items():
            path = f"{PROJECT}/{relative}"
            self.compute.items[path] = {"name": path.rsplit("/", 1)[1], "selfLink": LINK + path, **fields}
            self.foreign.add(path)

    def reserve_address(self) -> str:
        body = {"name": "reserved", "networkTier": "STANDARD"}
        return self.compute.insert(f"{PROJECT}/regions/{REGION}/addresses", body)["address"]

    def set_unreachable(self, zones: list[str]) -> None:
        self.unreachable = [f"zones/{zone}" for zone in zones]

    def is_protected(self, instance: str) -> bool:
        return self.compute.items[instance].get("deletionProtection", False)

    def add_network(self) -> str:
        network = f"{PROJECT}/global/networks/shared"
        subnet = {"name": "apps", "network": network, "ipCidrRange": "192.168.0.0/23"}
        before = set(self.compute.items)
        self.compute.insert(f"{PROJECT}/global/networks", {"name": "shared", "autoCreateSubnetworks": False})
        self.compute.insert(f"{PROJECT}/regions/{REGION}/subnetworks", subnet)
        self.foreign |= self.compute.items.keys() - before
        return "shared"

    def copy_instance(self, instance: str) -> str:
        path, item = f"{instance}-{len(self.foreign)}", copy.deepcopy(self.compute.items[instance])
        self.compute.items[path] = {**item, "name": path.rsplit("/", 1)[1], "selfLink": LINK + path}
        self.foreign.add(path)
        return path

    def disks(self) -> list[Json]:
        return [disk["initializeParams"] for item in self.compute.all("instances").values() for disk in item["disks"]]

    def disk_types(self) -> list[str]:
        return [disk["diskType"].rsplit("/", 1)[1] for disk in self.disks()]

    def tags(self) -> dict[str, dict[str, str]]:
        items = [item for collection in LABELED for item in self.compute.all(collection).values()]
        items += [*self.disks(), *self.filestore.instances.values()]
        return {item.get("selfLink") or item.get("name") or item["diskName"]: item.get("labels", {}) for item in items}

    def forwarding_rules(self) -> list[str]:
        return sorted(",".join(rule["ports"]) for rule in self.compute.all("forwardingRules").values())

    def use_balancer_of_0_2(self) -> None:
        """Names each instance group after its zone alone."""
        for path, group in self.compute.all("instanceGroups").items():
            tags = json.loads(group["description"])
            zone = tags["name"].split("/")[0]
            old = path[: path.rindex(zone) + len(zone)]
            group.update(name=old.rsplit("/", 1)[1], selfLink=LINK + old, description=json.dumps({**tags, "name": zone}))
            self.compute.items[old] = self.compute.items.pop(path)
            self.compute.members[old] = self.compute.members.pop(path)
            for service in self.compute.all("backendServices").values():
                for backend in service["backends"]:
                    backend["group"] = backend["group"].replace(path, old)

    def balancer(self) -> Json | None:
        for service in self.compute.all("backendServices").values():
            rules = self.compute.all("forwardingRules").values()
            [address] = {rule["IPAddress"] for rule in rules}
            groups = (backend["group"].removeprefix(LINK) for backend in service["backends"])
            members = (self.compute.items[link.removeprefix(LINK)] for g in groups for link in self.compute.members[g])
            return {
                "address": address,
                "ports": [f"{port}/{rule['IPProtocol'].lower()}" for rule in rules for port in rule["ports"]],
                "targets": [member["networkInterfaces"][0]["networkIP"] for member in members],
            }
        return None

    def describe(self) -> Json:
        collections = {path: path.split("/")[-2] for path in self.compute.items} | dict.fromkeys(self.buckets, "buckets")
        collections |= dict.fromkeys(self.filestore.instances, "filestore")
        instances = self.compute.all("instances").items()
        rules = []
        for firewall in self.compute.all("firewalls").values():
            for allowed in firewall.get("allowed", []):
                [source] = firewall["sourceRanges"]
                if allowed["IPProtocol"] == "all":
                    rules.append("internal" if source.startswith("192.168.") else f"all from {source}")
                for ports in (text.split("-") for text in allowed["ports"]):
                    rules.append(f"{ports[0]}-{ports[-1]}/{allowed['IPProtocol']} from {source}")
        return {
            "resources": {path: TYPES.get(name, name[:-1]) for path, name in collections.items()},
            "instances": [self.describe_instance(path, item) for path, item in instances if path not in self.foreign],
            "rules": rules,
        }

    def describe_instance(self, path: str, item: Json) -> Json:
        [nic] = item["networkInterfaces"]
        seed = "".join(entry["value"] for entry in item["metadata"]["items"] if entry["key"] == "hive-seed")
        return {
            "id": path,
            "running": item["status"] == "RUNNING",
            "instance_type": item["machineType"].rsplit("/", 1)[1],
            "private_ip": nic["networkIP"],
            "public_ip": next((access["natIP"] for access in nic["accessConfigs"]), None),
            "user_data": seed,
            "image": str(self.compute.image_files[item["disks"][0]["initializeParams"]["sourceImage"]]),
            "disks": [
                {"device": disk.get("deviceName", ""), "gib": int(disk["diskSizeGb"])}
                for disk in item["disks"]
            ],
        }
