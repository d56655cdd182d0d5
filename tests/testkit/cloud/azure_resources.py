"""A strict fake of the Azure resource types that hive uses. A method `put_TYPE` checks and completes a resource."""

import base64
import json
import re
import struct
import uuid
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from pathlib import Path

from emulator import Json, Response, reply

SUBSCRIPTION = "/subscriptions/00000000-0000-0000-0000-000000000001"
REGION = "japaneast"
MIB = 1 << 20
# Architecture and Hyper-V generations.
SIZES = {
    "Standard_D2s_v5": ("x64", "V1,V2"),
    "Standard_D4s_v5": ("x64", "V1,V2"),
    "Standard_D2_v3": ("x64", "V1"),
    "Standard_D2ps_v5": ("Arm64", "V2"),
}
NAMES = {
    "galleries": r"[^\W_][\w.]{0,78}[^\W_]",
    "shares": r"(?=.{3,63}$)[a-z0-9]+(-[a-z0-9]+)*",
    "storageAccounts": r"[a-z0-9]{3,24}",
    "versions": r"\d{1,9}\.\d{1,9}\.\d{1,9}",
}
# These have neither a location nor tags.
CHILDREN = ("subnets", "securityRules", "shares")


def error(status: int, code: str) -> Response:
    return reply(status, {"error": {"code": code, "message": "emulated"}})


def type_of(path: str) -> str:
    return path.split("/")[-2]


def parent(path: str) -> str:
    return re.sub(r"/(providers/[^/]+|fileServices/default)$", "", path.rsplit("/", 2)[0])


def skus() -> list[Json]:
    names = ["CpuArchitectureType", "HyperVGenerations", "PremiumIO"]
    return [{"resourceType": "disks", "name": "Premium_LRS"}] + [
        {
            "resourceType": "virtualMachines",
            "name": size,
            "locationInfo": [{"location": REGION, "zones": ["1", "2", "3", "4"]}],
            "restrictions": [{"type": "Zone", "restrictionInfo": {"zones": ["4"]}}],
            "capabilities": [{"name": name, "value": value} for name, value in zip(names, [*values, "True"])],
        }
        for size, values in SIZES.items()
    ]


class Resources:
    def __init__(self, directory: Path, read_blob: Callable[[str], bytes]) -> None:
        self.directory = directory
        self.read_blob = read_blob
        self.items: dict[str, Json] = {}
        self.power: dict[str, str] = {}
        self.image_files: dict[str, Path] = {}
        self.free_addresses = ip_network("203.0.113.0/24").hosts()

    def all(self, kind: str, below: str = SUBSCRIPTION) -> list[Json]:
        return [item for path, item in self.items.items() if type_of(path) == kind and path.startswith(f"{below}/")]

    def get(self, path: str) -> Json:
        if path not in self.items:
            raise error(404, "ResourceGroupNotFound" if type_of(path) == "resourceGroups" else "ResourceNotFound")
        return self.items[path]

    def properties(self, reference: Json, kind: str) -> Json:
        assert type_of(reference["id"]) == kind
        return self.items[reference["id"]]["properties"]

    def siblings(self, path: str) -> list[Json]:
        return [item["properties"] for item in self.all(type_of(path), parent(path)) if item["id"] != path]

    def put(self, path: str, body: Json) -> Json:
        kind, name = path.split("/")[-2:]
        assert kind == "resourceGroups" or parent(path) in self.items
        assert re.fullmatch(NAMES.get(kind, r"[^\W_][\w.-]{0,78}\w"), name)
        assert body.get("location") == (None if kind in CHILDREN else REGION)
        assert not self.all("subnets", path) + self.all("securityRules", path), "this PUT would delete children"
        item = {"properties": {}, **body, "id": path, "name": name}
        if kind not in ("resourceGroups", "galleries", "networkSecurityGroups", "virtualNetworks"):
            getattr(self, f"put_{kind}")(path, item, item["properties"])
        if kind != "shares":
            item["properties"]["provisioningState"] = "Succeeded"
        self.items[path] = item
        self.link_addresses()
        return item

    def put_disks(self, path: str, item: Json, properties: Json) -> None:
        source = properties["creationData"]
        assert (source["createOption"], properties["hyperVGeneration"]) == ("Upload", "V2")
        assert source["uploadSizeBytes"] % MIB == 512 and source["uploadSizeBytes"] > 20 * MIB
        properties.update(diskState="ReadyToUpload", uniqueId=uuid.uuid4().hex)

    def put_images(self, path: str, item: Json, properties: Json) -> None:
        assert (properties["osState"], properties["hyperVGeneration"]) == ("Specialized", "V2")
        assert {"name": "DiskControllerTypes", "value": "NVMe,SCSI"} in properties["features"]

    def put_versions(self, path: str, item: Json, properties: Json) -> None:
        disk = self.properties(properties["storageProfile"]["osDiskImage"]["source"], "disks")
        assert disk["diskState"] == "Unattached"
        vhd = self.read_blob(disk["uniqueId"])
        footer = vhd[-512:]
        checksum = ~sum(footer[:64] + footer[68:]) & 0xFFFFFFFF
        assert struct.unpack_from(">8s40xQ4xII", footer) == (b"conectix", len(vhd) - 512, 2, checksum)
        self.image_files[path] = self.directory / f"{disk['uniqueId']}.raw"
        self.image_files[path].write_bytes(memoryview(vhd)[:-512])

    def put_subnets(self, path: str, item: Json, properties: Json) -> None:
        [space] = self.items[parent(path)]["properties"]["addressSpace"]["addressPrefixes"]
        subnet = ip_network(properties["addressPrefix"])
        assert subnet.subnet_of(ip_network(space))
        assert not any(subnet.overlaps(ip_network(other["addressPrefix"])) for other in self.siblings(path))

    def put_securityRules(self, path: str, item: Json, properties: Json) -> None:
        assert 100 <= properties["priority"] <= 4096 and len(properties["description"]) <= 140
        assert all(other["priority"] != properties["priority"] for other in self.siblings(path))
        assert (properties["destinationPortRange"] != "*") == (properties["protocol"] in ("Tcp", "Udp"))
        assert (properties["direction"], properties["access"]) == ("Inbound", "Allow")

    def put_publicIPAddresses(self, path: str, item: Json, properties: Json) -> None:
        assert (item["sku"]["name"], properties["publicIPAllocationMethod"]) == ("Standard", "Static")
        previous = self.items.get(path, item)["properties"].get("ipAddress")
        properties["ipAddress"] = previous or str(next(self.free_addresses))

    def put_networkInterfaces(self, path: str, item: Json, properties: Json) -> None:
        self.properties(properties["networkSecurityGroup"], "networkSecurityGroups")
        [configuration] = (entry["properties"] for entry in properties["ipConfigurations"])
        subnet = ip_network(self.properties(configuration["subnet"], "subnets")["addressPrefix"])
        assert subnet[4] <= ip_address(configuration["privateIPAddress"]) < subnet[-1]
        user = self.properties(configuration["publicIPAddress"], "publicIPAddresses").get("ipConfiguration")
        assert not user or parent(user["id"]) == path

    def put_virtualMachines(self, path: str, item: Json, properties: Json) -> None:
        storage = properties["storageProfile"]
        self.properties(storage["imageReference"], "versions")
        self.properties(*properties["networkProfile"]["networkInterfaces"], "networkInterfaces")
        assert SIZES[properties["hardwareProfile"]["vmSize"]] == ("x64", "V1,V2")
        assert all(disk["deleteOption"] == "Delete" for disk in [storage["osDisk"], *storage["dataDisks"]])
        assert "osProfile" not in properties and item.get("zones") in (None, ["1"], ["2"], ["3"])
        assert len(properties["userData"]) <= 65536 and base64.b64decode(properties["userData"], validate=True)
        self.power[path] = "running"

    def put_storageAccounts(self, path: str, item: Json, properties: Json) -> None:
        assert item["kind"] == "FileStorage" and properties["supportsHttpsTrafficOnly"] is False
        assert properties["networkAcls"]["defaultAction"] == "Deny"
        for rule in properties["networkAcls"]["virtualNetworkRules"]:
            assert {"service": "Microsoft.Storage"} in self.properties(rule, "subnets")["serviceEndpoints"]
        properties["primaryEndpoints"] = {"file": f"https://{item['name']}.file.example/"}

    def put_shares(self, path: str, item: Json, properties: Json) -> None:
        assert properties["enabledProtocols"] == "NFS" and properties["shareQuota"] >= 100

    def patch(self, path: str, body: Json) -> Json:
        item = self.get(path)
        assert body.keys() == {"properties"}
        item["properties"].update(body["properties"])
        if type_of(path) != "virtualMachines":
            return self.put(path, item)
        assert self.power[path] != "running", "a resize would restart the VM"
        return item

    def delete(self, path: str) -> None:
        children = [other for other in self.items if other.startswith(f"{path}/")]
        assert all(type_of(child) in CHILDREN for child in children), f"{path} contains {children}"
        assert self.items[path]["properties"].get("diskState") != "ActiveUpload"
        for deleted in [path, *children]:
            del self.items[deleted]
            assert "Microsoft.Network" not in path or f'"{deleted}"' not in json.dumps(self.items), "still in use"
        self.link_addresses()

    def link_addresses(self) -> None:
        for address in self.all("publicIPAddresses"):
            address["properties"].pop("ipConfiguration", None)
        for interface in self.all("networkInterfaces"):
            [configuration] = interface["properties"]["ipConfigurations"]
            address = self.properties(configuration["properties"]["publicIPAddress"], "publicIPAddresses")
            address["ipConfiguration"] = {"id": f"{interface['id']}/ipConfigurations/{configuration['name']}"}
