"""A strict fake of Nova's servers and their Cinder volumes. A task ends only after a client has seen it in progress."""

import base64
import uuid
from collections.abc import Callable
from functools import partial

from emulator import Json, Response, reply
from openstack_neutron import Neutron

FLAVORS = [
    {"id": "0", "name": "m1.medium", "extra_specs": {}},
    {"id": "1", "name": "m1.large", "extra_specs": {}},
    {"id": "2", "name": "a1.medium", "extra_specs": {"trait:HW_ARCH_AARCH64": "required"}},
    # No hypervisor has room for it.
    {"id": "3", "name": "m1.huge", "extra_specs": {}},
]
ZONES = ["nova", "annex"]
# The status before and after each action.
ACTIONS = {
    "os-stop": ("ACTIVE", "SHUTOFF"),
    "os-start": ("SHUTOFF", "ACTIVE"),
    "resize": ("SHUTOFF", "VERIFY_RESIZE"),
    "confirmResize": ("VERIFY_RESIZE", "SHUTOFF"),
}


def error(status: int, message: str) -> Response:
    return reply(status, {"computeFault": {"code": status, "message": message}})


class Nova:
    def __init__(self, neutron: Neutron) -> None:
        self.neutron = neutron
        self.servers: dict[str, Json] = {}
        self.tasks: dict[str, Callable[[], None]] = {}
        self.groups: dict[str, Json] = {}
        self.volumes: dict[str, Json] = {}
        self.snapshotted: set[str] = set()
        # The volumes that a server has had.
        self.with_data: set[str] = set()

    def get(self, key: str) -> Json:
        if key not in self.servers:
            raise error(404, f"Instance {key} could not be found")
        return self.servers[key]

    def show(self, key: str) -> Json:
        server = self.get(key)
        view = {
            **{name: server[name] for name in ("id", "name", "status", "metadata")},
            "flavor": {"original_name": FLAVORS[int(server["flavorRef"])]["name"]},
            "OS-EXT-AZ:availability_zone": server.get("availability_zone", ZONES[0]),
            "OS-EXT-STS:task_state": "working" if key in self.tasks else None,
            "os-extended-volumes:volumes_attached": [
                {"id": volume, "delete_on_termination": True} for volume in server.get("volumes", [])
            ],
        }
        if server["status"] == "ERROR":
            view["fault"] = {"code": 500, "message": "No valid host was found"}
        if key in self.tasks:
            self.tasks.pop(key)()
        return view

    def create(self, request: Json, group: str | None, image: Callable[[str], Json]) -> str:
        key, disks = str(uuid.uuid4()), request["block_device_mapping_v2"]
        boot = disks[0]["uuid"]
        if disks[0]["source_type"] == "volume":
            boot = self.volumes[boot]["volume_image_metadata"]["image_id"]
        assert {"status": "active", "hw_firmware_type": "uefi"}.items() <= image(boot).items()
        assert disks[0]["boot_index"] == 0 and request.get("availability_zone", ZONES[0]) in ZONES
        assert all(disk["destination_type"] == "volume" and disk["delete_on_termination"] for disk in disks)
        assert len(request["user_data"]) <= 65535 and base64.b64decode(request["user_data"], validate=True)
        assert request["config_drive"]
        [port] = (self.neutron.items["port"][network["port"]] for network in request["networks"])
        if port["device_id"]:
            raise error(409, "Port is still in use")
        port["device_id"] = key
        if group:
            self.groups[group]["members"].append(key)
        self.servers[key] = {**request, "id": key, "status": "BUILD", "volumes": [self.attach(d) for d in disks]}
        self.tasks[key] = partial(self.servers[key].update, status="ERROR" if request["flavorRef"] == "3" else "ACTIVE")
        return key

    def attach(self, disk: Json) -> str:
        if disk["source_type"] == "volume":
            key = disk["uuid"]
            assert self.volumes[key]["status"] == "available" and key not in self.with_data
            assert "volume_type" not in disk
        else:
            # By default, Nova names no zone, and Cinder uses its default one.
            request = {"size": disk["volume_size"], "imageRef": disk.get("uuid"), "volume_type": disk.get("volume_type")}
            key = self.create_volume(request)["id"]
        self.volumes[key]["status"] = "in-use"
        self.with_data.add(key)
        return key

    def create_volume(self, request: Json) -> Json:
        assert request.keys() <= {"name", "size", "imageRef", "volume_type", "availability_zone", "metadata"}
        key, image = str(uuid.uuid4()), request.get("imageRef")
        self.volumes[key] = {
            "id": key,
            "status": "creating",
            "size": request["size"],
            "bootable": str(bool(image)).lower(),
            "volume_type": request.get("volume_type") or "volume",
            "availability_zone": request.get("availability_zone", ZONES[0]),
            "metadata": request.get("metadata", {}),
            **({"volume_image_metadata": {"image_id": image}} if image else {}),
        }
        return self.volumes[key]

    def show_volume(self, key: str) -> Json:
        view = dict(self.volumes[key])
        if view["status"] == "creating":
            self.volumes[key]["status"] = "available"
        return view

    def act(self, key: str, body: Json) -> None:
        server, [(action, argument)] = self.get(key), body.items()
        before, after = ACTIONS[action]
        assert server["status"] == before and key not in self.tasks, f"cannot {action} now"
        self.tasks[key] = partial(server.update, argument or {}, status=after)

    def delete(self, key: str) -> None:
        self.tasks[key] = partial(self.remove, self.get(key)["id"])

    def remove(self, key: str) -> None:
        for volume in self.servers.pop(key).get("volumes", []):
            self.volumes[volume]["status"] = "available"
            if volume not in self.snapshotted:
                del self.volumes[volume]
        for port in self.neutron.all("port", device_id=key):
            port["device_id"] = ""
