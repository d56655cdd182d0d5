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
        assert {"status": "active", "hw_firmware_type": "uefi"}.items() <= image(disks[0]["uuid"]).items()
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
        self.servers[key] = {**request, "id": key, "status": "BUILD", "volumes": [self.add_volume(d) for d in disks]}
        self.tasks[key] = partial(self.servers[key].update, status="ERROR" if request["flavorRef"] == "3" else "ACTIVE")
        return key

    def add_volume(self, disk: Json) -> str:
        """By default, Nova names no zone, and Cinder uses its default one."""
        key = str(uuid.uuid4())
        self.volumes[key] = {
            "id": key,
            "status": "in-use",
            "size": disk["volume_size"],
            "bootable": str(disk["source_type"] == "image").lower(),
            "volume_type": disk.get("volume_type", "volume"),
            "availability_zone": ZONES[0],
        }
        return key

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
