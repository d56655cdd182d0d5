"""A strict fake of the Compute Engine methods that hive uses."""

import base64
import hashlib
import json
import subprocess
import uuid
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from pathlib import Path

from emulator import CONSOLE, GIB, HEALTH_PORT, Json, Response
from gcp_model import Decoded, error

PROJECT = "projects/test-project"
REGION = "us-central1"
LINK = "https://www.googleapis.com/compute/v1/"
GPU_TYPE, HYPERDISK_TYPE = "g2-standard-4", "n4-standard-2"
X86_TYPES = ["n2-standard-2", "n2-standard-4", GPU_TYPE, HYPERDISK_TYPE]
ARCHITECTURES = {**dict.fromkeys(X86_TYPES, "X86_64"), "t2a-standard-1": "ARM64"}
LABELED = ("addresses", "disks", "forwardingRules", "images", "instances")


class Compute:
    def __init__(self, directory: Path, download: Callable[[str], bytes]) -> None:
        self.directory = directory
        self.download = download
        self.items: dict[str, Json] = {}
        self.operations: dict[str, Json] = {}
        self.waited: set[str] = set()
        self.members: dict[str, set[str]] = {}
        self.image_files: dict[str, Path] = {}
        self.free_addresses = ip_network("203.0.113.0/24").hosts()

    def all(self, collection: str) -> dict[str, Json]:
        return {path: item for path, item in self.items.items() if path.split("/")[-2] == collection}

    def get(self, path: str) -> Json:
        if path not in self.items:
            raise error(404, "notFound", path)
        return self.items[path]

    def holder(self, path: str) -> Json:
        """What stores a resource's labels. Disks exist only as parts of instances."""
        if "/disks/" not in path:
            return self.get(path)
        [disk] = (d for item in self.all("instances").values() for d in item["disks"] if d["source"] == LINK + path)
        return disk["initializeParams"]

    def labeled(self, path: str) -> Json:
        labels = self.holder(path).get("labels", {})
        fingerprint = base64.b64encode(hashlib.md5(str(labels).encode()).digest()).decode()
        return {**self.items.get(path, {"labels": labels}), "labelFingerprint": fingerprint}

    def handle(self, call: Decoded) -> Json:
        _, collection, verb = call.method.split(".")
        assert call.path.startswith(f"{PROJECT}/") and call.parameters.get("region", REGION) == REGION
        if collection == "machineTypes":
            if call.parameters["machineType"] not in ARCHITECTURES:
                raise error(404, "notFound", call.path)
            gpus = [{"guestAcceleratorCount": 1}] * (call.parameters["machineType"] == GPU_TYPE)
            return {"architecture": ARCHITECTURES[call.parameters["machineType"]], "guestCpus": 2, "accelerators": gpus}
        if verb == "getSerialPortOutput":
            return {"contents": CONSOLE}
        if verb == "listInstances":
            return {"items": [{"instance": link} for link in sorted(self.members[call.path.rsplit("/", 1)[0]])]}
        if verb in ("list", "aggregatedList"):
            return {"items": list(self.all(call.path.rsplit("/", 1)[1]).values())}
        if verb == "get":
            return self.get(call.path) if collection not in LABELED else self.labeled(call.path)
        if verb == "wait":
            return self.wait(call.path.removesuffix("/wait"))
        scope = "/".join(call.path.split("/")[: 3 if "/global/" in call.path else 4])
        request = uuid.uuid4() if call.method == "compute.images.setLabels" else uuid.UUID(call.parameters["requestId"])
        path = f"{scope}/operations/operation-{request}"
        if path not in self.operations:
            if verb == "insert":
                self.insert(call.path, call.body)
            elif verb == "delete":
                if self.get(call.path).get("deletionProtection"):
                    raise error(400, "resourceIsProtected", call.path)
                self.delete(call.path)
            elif verb == "patch":
                assert call.body["fingerprint"] == self.get(call.path)["fingerprint"]
                self.items[call.path].update(call.body)
                self.insert_backendServices(call.path, self.items[call.path])
            elif verb == "setLabels":
                target = call.path.rsplit("/", 1)[0]
                if call.body["labelFingerprint"] != self.labeled(target)["labelFingerprint"]:
                    raise error(412, "conditionNotMet", target)
                self.holder(target)["labels"] = call.body["labels"]
            elif verb == "resize":
                self.resize(call.path.rsplit("/", 1)[0], call.body["sizeGb"])
            elif collection == "instanceGroups":
                self.change_members(call.path.rsplit("/", 1)[0], verb, call.body)
            elif verb == "setDeletionProtection":
                is_protected = json.loads(call.parameters["deletionProtection"])
                self.get(call.path.rsplit("/", 1)[0])["deletionProtection"] = is_protected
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
        assert "description" in self.items[item["network"]] or item["targetTags"], "it affects foreign instances"
        # An empty list of sources or ports would allow all of them.
        assert [ip_network(source) for source in item["sourceRanges"]]
        assert all(bool(rule["ports"]) == (rule["IPProtocol"] in ("tcp", "udp", "sctp")) for rule in item["allowed"])

    def insert_addresses(self, path: str, item: Json) -> None:
        item.update(address=str(next(self.free_addresses)), status="RESERVED")
        item.setdefault("networkTier", "PREMIUM")

    def insert_healthChecks(self, path: str, item: Json) -> None:
        assert (item["type"], item["httpHealthCheck"]["port"]) == ("HTTP", HEALTH_PORT)
        assert item["timeoutSec"] <= item["checkIntervalSec"]

    def insert_instanceGroups(self, path: str, item: Json) -> None:
        assert item["network"] in self.all("networks")
        self.members[path] = set()

    def insert_backendServices(self, path: str, item: Json) -> None:
        assert (item["loadBalancingScheme"], item["protocol"]) == ("EXTERNAL", "UNSPECIFIED")
        [check] = item["healthChecks"]
        assert check in self.all("healthChecks")
        for backend in item["backends"]:
            assert backend["group"].startswith(LINK) and backend["group"].removeprefix(LINK) in self.items
            assert backend["balancingMode"] == "CONNECTION"
        members = [link for backend in item["backends"] for link in self.members[backend["group"].removeprefix(LINK)]]
        assert len(members) == len(set(members)), "an instance is in two load-balanced groups"
        item["fingerprint"] = uuid.uuid4().hex

    def insert_forwardingRules(self, path: str, item: Json) -> None:
        assert item["backendService"] in self.all("backendServices") and item["IPProtocol"] in ("TCP", "UDP")
        assert item["networkTier"] == self.address(item["IPAddress"])["networkTier"]
        assert 1 <= len(item["ports"]) <= 5 and all(port.isdigit() for port in item["ports"])
        for other in self.all("forwardingRules").values():
            if (other["IPAddress"], other["IPProtocol"]) == (item["IPAddress"], item["IPProtocol"]):
                assert not set(other["ports"]) & set(item["ports"])

    def address(self, ip: str) -> Json:
        [address] = (item for item in self.all("addresses").values() if item["address"] == ip)
        return address

    def change_members(self, group: str, verb: str, body: Json) -> None:
        for link in (member["instance"] for member in body["instances"]):
            assert self.get(link.removeprefix(LINK))["zone"] == LINK + group.rsplit("/", 2)[0]
            assert (link in self.members[group]) == (verb == "removeInstances")
            subnet = LINK + self.get(link.removeprefix(LINK))["networkInterfaces"][0]["subnetwork"]
            if self.items[group].setdefault("subnetwork", subnet) != subnet:
                raise error(400, "wrongSubnetwork", link)
            self.members[group] ^= {link}

    def resize(self, path: str, gib: str) -> None:
        [disk] = (d for item in self.all("instances").values() for d in item["disks"] if d["source"] == LINK + path)
        assert int(gib) > int(disk["diskSizeGb"])
        disk["diskSizeGb"] = gib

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
        architecture = self.items[item["disks"][0]["initializeParams"]["sourceImage"]]["architecture"]
        assert item["disks"][0]["boot"] and ARCHITECTURES[item["machineType"].rsplit("/", 1)[1]] == architecture
        assert architecture != "ARM64" or item["networkInterfaces"][0]["nicType"] == "GVNIC"
        assert all(disk["autoDelete"] for disk in item["disks"])
        machine_type = item["machineType"].rsplit("/", 1)[1]
        assert machine_type != GPU_TYPE or item["scheduling"]["onHostMaintenance"] == "TERMINATE"
        for disk in item["disks"]:
            parameters = disk["initializeParams"]
            scope, disk_type = parameters.setdefault("diskType", "/pd-standard").rsplit("/", 1)
            assert scope in ("", f"{zone.removeprefix(f'{PROJECT}/')}/diskTypes") and int(parameters["diskSizeGb"]) >= 10
            assert disk_type.startswith("hyperdisk-" if machine_type == HYPERDISK_TYPE else "pd-")
            disk.update(source=f"{LINK}{zone}/disks/{parameters['diskName']}", diskSizeGb=parameters["diskSizeGb"])
        [nic] = item["networkInterfaces"]
        subnet = ip_network(self.items[nic["subnetwork"]]["ipCidrRange"])
        assert subnet[2] <= ip_address(nic["networkIP"]) <= subnet[-3]
        nic["network"] = LINK + self.items[nic["subnetwork"]]["network"]
        for rule in self.all("firewalls").values():
            assert set(rule.get("targetTags", [])) <= set(item.get("tags", {}).get("items", []))
        for access in nic["accessConfigs"]:
            address = self.address(access["natIP"])
            assert not address.get("users") and address["networkTier"] == access.get("networkTier", "PREMIUM")
            address.update(users=[item["selfLink"]], status="IN_USE")
        item.update(status="RUNNING", zone=LINK + zone)
        item["metadata"]["fingerprint"] = uuid.uuid4().hex

    def modify(self, instance: Json, verb: str, body: Json) -> None:
        if verb == "setMetadata":
            assert body["fingerprint"] == instance["metadata"]["fingerprint"]
            instance["metadata"] = {**body, "fingerprint": uuid.uuid4().hex}
        elif verb == "setMachineType":
            assert instance["status"] == "TERMINATED"
            assert body["machineType"].endswith(HYPERDISK_TYPE) == instance["machineType"].endswith(HYPERDISK_TYPE)
            instance.update(body)
        else:
            instance["status"] = {"start": "RUNNING", "stop": "TERMINATED"}[verb]

    def delete(self, path: str) -> None:
        referenced = "/images/" not in path and f'"{path}"' in json.dumps(list(self.items.values()))
        referenced |= f'"group": "{LINK}{path}"' in json.dumps(list(self.items.values()))
        referenced |= any(rule["IPAddress"] == self.get(path).get("address") for rule in self.all("forwardingRules").values())
        if self.get(path).get("users") or referenced:
            raise error(400, "resourceInUseByAnotherResource", path)
        del self.items[path]
        for members in self.members.values():
            members.discard(LINK + path)
        for address in self.all("addresses").values():
            if address.get("users") == [LINK + path]:
                address.update(users=[], status="RESERVED")
