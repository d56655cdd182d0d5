"""A strict fake of the Compute Engine methods that hive uses."""

import json
import subprocess
import uuid
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from pathlib import Path

from emulator import GIB, Json, Response
from gcp_model import Decoded, error

PROJECT = "projects/test-project"
REGION = "us-central1"
LINK = "https://www.googleapis.com/compute/v1/"
ARCHITECTURES = {"n2-standard-2": "X86_64", "n2-standard-4": "X86_64", "t2a-standard-1": "ARM64"}


class Compute:
    def __init__(self, directory: Path, download: Callable[[str], bytes]) -> None:
        self.directory = directory
        self.download = download
        self.items: dict[str, Json] = {}
        self.operations: dict[str, Json] = {}
        self.waited: set[str] = set()
        self.image_files: dict[str, Path] = {}
        self.free_addresses = ip_network("203.0.113.0/24").hosts()

    def all(self, collection: str) -> dict[str, Json]:
        return {path: item for path, item in self.items.items() if path.split("/")[-2] == collection}

    def get(self, path: str) -> Json:
        if path not in self.items:
            raise error(404, "notFound", path)
        return self.items[path]

    def handle(self, call: Decoded) -> Json:
        _, collection, verb = call.method.split(".")
        assert call.path.startswith(f"{PROJECT}/") and call.parameters.get("region", REGION) == REGION
        if collection == "machineTypes":
            if call.parameters["machineType"] not in ARCHITECTURES:
                raise error(404, "notFound", call.path)
            return {"architecture": ARCHITECTURES[call.parameters["machineType"]]}
        if verb in ("list", "aggregatedList"):
            return {"items": list(self.all(collection).values())}
        if verb == "get":
            return self.get(call.path)
        if verb == "wait":
            return self.wait(call.path.removesuffix("/wait"))
        scope = "/".join(call.path.split("/")[: 3 if "/global/" in call.path else 4])
        path = f"{scope}/operations/operation-{uuid.UUID(call.parameters['requestId'])}"
        if path not in self.operations:
            if verb == "insert":
                self.insert(call.path, call.body)
            elif verb == "delete":
                self.delete(call.path)
            else:
                self.modify(self.get(call.path.rsplit("/", 1)[0]), verb, call.body)
            self.operations[path] = {"targetLink": f"{call.path}/{call.body.get('name')}"}
        return {"selfLink": LINK + path, "status": "PENDING"}

    def wait(self, path: str) -> Json:
        """The first wait returns early, as the real one may."""
        result = {**self.operations[path], "status": "DONE"} if path in self.waited else {"status": "RUNNING"}
        self.waited.add(path)
        return {"selfLink": LINK + path, **result}

    def failed_operation(self, status: int, code: str) -> Response:
        path = f"{PROJECT}/global/operations/operation-{uuid.uuid4()}"
        errors = [{"code": code, "message": "emulated"}]
        self.operations[path] = {"targetLink": "", "httpErrorStatusCode": status, "error": {"errors": errors}}
        return Response(200, json.dumps({"selfLink": LINK + path, "status": "PENDING"}).encode())

    def insert(self, collection: str, body: Json) -> Json:
        path = f"{collection}/{body['name']}"
        if path in self.items:
            raise error(409, "alreadyExists", path)
        item = {**body, "selfLink": LINK + path}
        getattr(self, "insert_" + collection.rsplit("/", 1)[1])(path, item)
        self.items[path] = item
        return item

    def insert_networks(self, path: str, item: Json) -> None:
        assert item["autoCreateSubnetworks"] is False

    def insert_subnetworks(self, path: str, item: Json) -> None:
        assert item["network"] in self.all("networks")
        others = [other for other in self.all("subnetworks").values() if other["network"] == item["network"]]
        assert not any(ip_network(item["ipCidrRange"]).overlaps(ip_network(o["ipCidrRange"])) for o in others)

    def insert_firewalls(self, path: str, item: Json) -> None:
        assert item["network"] in self.all("networks")
        # An empty list of sources or ports would allow all of them.
        assert [ip_network(source) for source in item["sourceRanges"]]
        assert all(bool(rule["ports"]) == (rule["IPProtocol"] in ("tcp", "udp", "sctp")) for rule in item["allowed"])

    def insert_addresses(self, path: str, item: Json) -> None:
        item.update(address=str(next(self.free_addresses)), status="RESERVED")

    def insert_images(self, path: str, item: Json) -> None:
        assert {"type": "UEFI_COMPATIBLE"} in item["guestOsFeatures"]
        directory = self.directory / uuid.uuid4().hex
        directory.mkdir()
        subprocess.run(["tar", "-xzC", directory], input=self.download(item["rawDisk"]["source"]), check=True)
        [disk] = directory.iterdir()
        assert disk.name == "disk.raw" and disk.stat().st_size % GIB == 0
        self.image_files[path] = disk
        item["status"] = "READY"

    def insert_instances(self, path: str, item: Json) -> None:
        zone = path.rsplit("/", 2)[0]
        assert item["machineType"].rsplit("/", 2)[0] == zone.removeprefix(f"{PROJECT}/")
        assert ARCHITECTURES[item["machineType"].rsplit("/", 1)[1]] == "X86_64"
        assert item["disks"][0]["boot"] and item["disks"][0]["initializeParams"]["sourceImage"] in self.items
        assert all(disk["autoDelete"] for disk in item["disks"])
        [nic] = item["networkInterfaces"]
        subnet = ip_network(self.items[nic["subnetwork"]]["ipCidrRange"])
        assert subnet[2] <= ip_address(nic["networkIP"]) <= subnet[-3]
        [address] = [a for a in self.all("addresses").values() if a["address"] == nic["accessConfigs"][0]["natIP"]]
        assert not address.get("users")
        address.update(users=[item["selfLink"]], status="IN_USE")
        item.update(status="RUNNING", zone=LINK + zone)
        item["metadata"]["fingerprint"] = uuid.uuid4().hex

    def modify(self, instance: Json, verb: str, body: Json) -> None:
        if verb == "setMetadata":
            assert body["fingerprint"] == instance["metadata"]["fingerprint"]
            instance["metadata"] = {**body, "fingerprint": uuid.uuid4().hex}
        elif verb == "setMachineType":
            assert instance["status"] == "TERMINATED"
            instance.update(body)
        else:
            instance["status"] = {"start": "RUNNING", "stop": "TERMINATED"}[verb]

    def delete(self, path: str) -> None:
        referenced = "/images/" not in path and f'"{path}"' in json.dumps(list(self.items.values()))
        if self.get(path).get("users") or referenced:
            raise error(400, "resourceInUseByAnotherResource", path)
        del self.items[path]
        for address in self.all("addresses").values():
            if address.get("users") == [LINK + path]:
                address.update(users=[], status="RESERVED")
