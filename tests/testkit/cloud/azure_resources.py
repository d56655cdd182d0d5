"""A strict fake of the Azure resource types that hive uses. A method `put_TYPE` checks and completes a resource."""

import base64
import json
import re
import struct
import uuid
from collections.abc import Callable
from ipaddress import ip_address, ip_network
from pathlib import Path

from emulator import HEALTH_PORT, Json, Response, reply

SUBSCRIPTION = "/subscriptions/00000000-0000-0000-0000-000000000001"
REGION = "japaneast"
MIB = 1 << 20
# Architecture, Hyper-V generations and disk controllers.
SIZES = {
    "Standard_D2s_v5": ("x64", "V1,V2", "SCSI"),
    "Standard_D4s_v5": ("x64", "V1,V2", "SCSI"),
    "Standard_D2s_v6": ("x64", "V2", "NVMe"),
    "Standard_D2_v3": ("x64", "V1", "SCSI"),
    "Standard_D2ps_v5": ("Arm64", "V2", "SCSI"),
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
    names = ["CpuArchitectureType", "HyperVGenerations", "DiskControllerTypes", "PremiumIO", "vCPUs"]
    return [{"resourceType": "disks", "name": "Premium_LRS"}] + [
        {
            "resourceType": "virtualMachines",
            "name": size,
            "family": "standardDSFamily",
            "locationInfo": [{"location": REGION, "zones": ["1", "2", "3", "4"]}],
            "restrictions": [{"type": "Zone", "restrictionInfo": {"zones": ["4"]}}],
            "capabilities": [{"name": name, "value": value} for name, value in zip(names, [*values, "True", "2"])],
        }
        for size, values in SIZES.items()
    ]


class Resources:
    def __init__(self, directory: Path, read_blob: Callable[[str], bytes], is_strict: Callable[[], bool]) -> None:
        self.directory = directory
        self.read_blob = read_blob
        self.items: dict[str, Json] = {}
        self.power: dict[str, str] = {}
        # False while the last release is replayed.
        self.is_strict: Callable[[], bool] = is_strict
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
        if kind not in ("shares", "availabilitySets"):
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
        architecture = disk.get("supportedCapabilities", {}).get("architecture", "x64")
        assert architecture == self.items[parent(path)]["properties"]["architecture"]
        is_standard = {"name": "SecurityType", "value": "Standard"} in self.items[parent(path)]["properties"]["features"]
        # A definition that has versions shows that this subscription does not apply the new default.
        assert is_standard or self.siblings(path) or not self.is_strict(), "Trusted Launch accepts no managed disk as a source"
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
        if "publicIPAddress" in configuration:
            user = self.properties(configuration["publicIPAddress"], "publicIPAddresses").get("ipConfiguration")
            assert not user or parent(user["id"]) == path
        for pool in configuration.get("loadBalancerBackendAddressPools", []):
            assert pool["id"] in self.parts(parent(pool["id"]))
        item["etag"] = uuid.uuid4().hex

    def parts(self, balancer: str) -> set[str]:
        lists = self.items[balancer]["properties"].items()
        return {f"{balancer}/{kind}/{part['name']}" for kind, parts in lists if type(parts) is list for part in parts}

    def put_loadBalancers(self, path: str, item: Json, properties: Json) -> None:
        [frontend], [probe] = properties["frontendIPConfigurations"], properties["probes"]
        self.properties(frontend["properties"]["publicIPAddress"], "publicIPAddresses")
        assert item["sku"]["name"] == "Standard" and probe["properties"]["intervalInSeconds"] >= 5
        assert (probe["properties"]["protocol"], probe["properties"]["port"]) == ("Http", HEALTH_PORT)
        item["etag"] = uuid.uuid4().hex
        self.items[path] = item
        for rule in (rule["properties"] for rule in properties["loadBalancingRules"]):
            references = {rule[key]["id"] for key in ("frontendIPConfiguration", "backendAddressPool", "probe")}
            assert references <= self.parts(path)
            assert 4 <= rule.setdefault("idleTimeoutInMinutes", 4) <= 100
            assert rule["protocol"] == "Tcp" or not rule.get("enableTcpReset")

    def put_availabilitySets(self, path: str, item: Json, properties: Json) -> None:
        assert item["sku"]["name"] == "Aligned" and properties["platformFaultDomainCount"] == 2

    def put_virtualMachines(self, path: str, item: Json, properties: Json) -> None:
        storage = properties["storageProfile"]
        self.properties(storage["imageReference"], "versions")
        self.properties(*properties["networkProfile"]["networkInterfaces"], "networkInterfaces")
        architecture, generations, controller = SIZES[properties["hardwareProfile"]["vmSize"]]
        definition = self.items[parent(storage["imageReference"]["id"])]["properties"]
        assert architecture == definition["architecture"] and "V2" in generations
        storage["diskControllerType"] = controller
        assert ("zones" in item) != ("availabilitySet" in properties), "nothing keeps the hosts apart"
        if "availabilitySet" in properties:
            self.properties(properties["availabilitySet"], "availabilitySets")
        for index, disk in enumerate(self.attached(item)):
            name = f"{item['name']}_disk{index}"
            disk["managedDisk"]["id"] = f"{path.rsplit('/', 2)[0]}/disks/{name}"
            self.items[disk["managedDisk"]["id"]] = {
                "id": disk["managedDisk"]["id"],
                "name": name,
                "location": REGION,
                "managedBy": path,
                "sku": {"name": disk["managedDisk"]["storageAccountType"]},
                "properties": {"diskSizeGB": disk.pop("diskSizeGB"), "uniqueId": ""},
            }
        assert all(disk["deleteOption"] == "Delete" for disk in [storage["osDisk"], *storage["dataDisks"]])
        assert "osProfile" not in properties and item.get("zones") in (None, ["1"], ["2"], ["3"])
        assert len(properties["userData"]) <= 65536 and base64.b64decode(properties["userData"], validate=True)
        self.power[path] = "running"

    def attached(self, vm: Json) -> list[Json]:
        storage = vm["properties"]["storageProfile"]
        return [storage["osDisk"], *storage["dataDisks"]]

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
        properties, change = item["properties"], body["properties"]
        if type_of(path) == "disks":
            is_boot = self.attached(self.items[item["managedBy"]])[0]["managedDisk"]["id"] == path
            assert change["diskSizeGB"] >= properties["diskSizeGB"]
            assert not is_boot or self.power[item["managedBy"]] == "deallocated"
        elif type_of(path) == "virtualMachines":
            assert "hardwareProfile" not in change or self.power[path] != "running", "a resize would restart the VM"
            properties["storageProfile"].update(change.pop("storageProfile", {}))
            size = change.get("hardwareProfile", properties["hardwareProfile"])["vmSize"]
            assert properties["storageProfile"]["diskControllerType"] == SIZES[size][2]
        properties.update(change)
        return item if type_of(path) in ("disks", "virtualMachines") else self.put(path, item)

    def delete(self, path: str) -> None:
        children = [other for other in self.items if other.startswith(f"{path}/")]
        assert all(type_of(child) in CHILDREN for child in children), f"{path} contains {children}"
        assert self.items[path]["properties"].get("diskState") != "ActiveUpload"
        children += [disk["id"] for disk in self.all("disks") if disk.get("managedBy") == path]
        for deleted in [path, *children]:
            del self.items[deleted]
            is_shared = "Microsoft.Network" in path or type_of(path) == "availabilitySets"
            users = json.dumps([item for item in self.items.values() if type_of(item["id"]) != "publicIPAddresses"])
            assert not (is_shared and re.search(f'"{re.escape(deleted)}["/]', users)), "still in use"
        self.link_addresses()

    def link_addresses(self) -> None:
        for address in self.all("publicIPAddresses"):
            address["properties"].pop("ipConfiguration", None)
        for interface in self.all("networkInterfaces"):
            [configuration] = interface["properties"]["ipConfigurations"]
            if "publicIPAddress" not in configuration["properties"]:
                continue
            address = self.properties(configuration["properties"]["publicIPAddress"], "publicIPAddresses")
            address["ipConfiguration"] = {"id": f"{interface['id']}/ipConfigurations/{configuration['name']}"}
