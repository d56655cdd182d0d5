"""OpenStack's APIs under one URL. openstack_reference.py replaces Keystone and Glance with the real ones."""

import base64
import hashlib
import json
import re
import uuid
from functools import partial
from urllib.parse import urlencode

from emulator import CONSOLE, Call, Emulator, Json, Request, Response, reply
from openstack_neutron import EXTERNAL, Neutron
from openstack_nova import FLAVORS, ZONES, Nova, error

REGION = "RegionOne"
SERVICES = {"compute": "/compute/v2.1", "image": "/image", "network": "/network/", "volumev3": "/volume/v3"}
UUID = r"[0-9a-f]{8}-[0-9a-f-]{27}"
# YAML could read it as a number.
PASSWORD = "0123"


class Cloud(Emulator):
    limited_operation = "POST /network/v2.0/floatingips"
    # The guide names only a role.
    permissions: set[str] = set()
    project = "p" * 32
    credential = "c" * 32

    def reset(self) -> None:
        super().reset()
        self.neutron = Neutron()
        self.nova = Nova(self.neutron)
        self.stored: dict[str, Json] = {}
        self.tokens: set[str] = set()
        self.foreign: set[str] = set()
        self.corrupts = False
        self.storage_zones = ZONES[:1]

    def environment(self) -> dict[str, str]:
        return {
            "OS_AUTH_URL": f"{self.url}/identity/v3/",
            "OS_USERNAME": "hive",
            "OS_PASSWORD": PASSWORD,
            "OS_PROJECT_NAME": "site",
            "OS_USER_DOMAIN_NAME": "Default",
        }

    def application_credential(self) -> str:
        return self.credential

    def corrupt_next_upload(self) -> None:
        self.corrupts = True

    def neutron_items(self, kind: str) -> list[Json]:
        return self.neutron.all(kind)

    def parse(self, request: Request) -> Call:
        if (request.method, request.path) == ("POST", "/identity/v3/auth/tokens"):
            return Call("token", "", False, partial(self.issue_token, request))
        if request.headers["X-Auth-Token"] not in self.tokens and not self.is_release:
            raise error(401, "The request you have made requires authentication")
        _, service, version, *path = request.path.split("/")
        assert version == {"compute": "v2.1", "image": "v2", "network": "v2.0", "volume": "v3"}[service]
        writes, text = request.method != "GET", "" if path[-1] == "file" else request.body.decode()
        writes &= "os-getConsoleOutput" not in text
        # A new port may name the operator's network.
        target = request.path + ("" if path == ["ports"] else text)
        assert not (writes and any(key in target for key in self.foreign)), "foreign resource"
        if path[-1] == "file" and self.corrupts:
            self.corrupts, request.body = False, request.body[::-1]
        operation = f"{request.method} {re.sub(UUID, 'ID', request.path)}"
        # A rerun uploads to a new image.
        identity = "" if service == "image" else request.target + text
        return Call(operation, identity, writes, partial(getattr(self, service), request, path))

    def failure(self, fault: str, call: Call) -> Response:
        if fault == "quota":
            return error(409, "Quota exceeded for resources: ['floatingip']")
        if fault == "expired" and call.operation != "token":
            self.tokens.clear()
            return error(401, "emulated")
        return error({"rejected": 403, "interrupted": 403, "throttled": 429}.get(fault, 503), "emulated")

    def page(self, request: Request, key: str, items: list[Json]) -> Response:
        keys = [item["id"] for item in items]
        start = keys.index(request.query["marker"]) + 1 if "marker" in request.query else 0
        body: Json = {key: items[start : start + self.page_size]}
        if len(body[key]) == self.page_size:
            query = urlencode({**request.query, "marker": body[key][-1]["id"]})
            links = [{"rel": "next", "href": f"{self.url}/internal?{query}"}]
            body |= {"next": f"/v2/images?{query}"} if key == "images" else {f"{key}_links": links}
        return reply(200, body)

    def issue_token(self, request: Request) -> Response:
        response = self.identity(request)
        if response.status == 201:
            self.tokens.add(response.headers["X-Subject-Token"])
        return response

    def identity(self, request: Request) -> Response:
        auth = json.loads(request.body)["auth"]
        [method] = auth["identity"]["methods"]
        proof = auth["identity"][method]
        if method == "password":
            assert auth["scope"]["project"]["domain"] and proof["user"]["domain"]
            is_valid = (proof["user"]["name"], proof["user"]["password"]) == ("hive", PASSWORD)
        elif method == "token":
            is_valid = proof["id"] in self.tokens and "scope" in auth
        else:
            is_valid = proof == {"id": self.credential, "secret": PASSWORD} and "scope" not in auth
        if not is_valid:
            return error(401, "The request you have made requires authentication")
        catalog = [
            {"type": name, "endpoints": [{"interface": "public", "region_id": REGION, "url": self.url + path}]}
            for name, path in SERVICES.items()
        ]
        token = {"project": {"id": self.project}, "catalog": catalog, "roles": [{"name": "member"}]}
        return reply(201, {"token": token}, {"X-Subject-Token": uuid.uuid4().hex})

    def issued_token(self) -> str:
        return min(self.tokens)

    def images(self) -> dict[str, Json]:
        return self.stored

    def image(self, request: Request, path: list[str]) -> Response:
        match request.method, *path:
            case "GET", "images":
                assert request.query["owner"] == self.project
                return self.page(request, "images", list(self.stored.values()))
            case "POST", "images":
                key = str(uuid.uuid4())
                self.stored[key] = {**json.loads(request.body), "id": key, "status": "queued", "tags": []}
                return reply(201, self.stored[key])
            case _, "images", key, *_ if key not in self.stored:
                raise reply(404, {"message": "No image found", "code": "404 Not Found"})
            case "GET", "images", key:
                return reply(200, self.stored[key])
            case "PUT", "images", key, "file":
                assert (self.stored[key]["status"], self.stored[key]["disk_format"]) == ("queued", "raw")
                (self.directory / key).write_bytes(request.body)
                digest = hashlib.sha512(request.body).hexdigest()
                self.stored[key].update(status="active", os_hash_algo="sha512", os_hash_value=digest)
            case "PUT", "images", key, "tags", tag:
                self.stored[key]["tags"].append(tag)
            case "DELETE", "images", key:
                del self.stored[key]
            case _:
                raise AssertionError("unknown operation")
        return reply(204)

    def network(self, request: Request, path: list[str]) -> Response:
        kind, body = path[0].replace("-", "_").removesuffix("s"), json.loads(request.body or "{}")
        if path == ["quotas", self.project, "details"]:
            return reply(200, {"quota": {"floatingip": {"used": 0, "limit": self.limit, "reserved": 0}}})
        match request.method, *path[1:]:
            case ["GET"]:
                filters = {key: value for key, value in request.query.items() if key != "marker"}
                assert filters and filters.pop("project_id", self.project) == self.project
                return self.page(request, f"{kind}s", self.neutron.search(kind, filters))
            case ["POST"]:
                return reply(201, {kind: self.neutron.create(kind, body[kind])})
            case "PUT", key:
                return reply(200, {kind: self.neutron.update(kind, key, body[kind])})
            case "PUT", key, "add_router_interface" | "remove_router_interface" as action:
                getattr(self.neutron, action)(key, **body)
                return reply(200, body)
            case "DELETE", key:
                self.neutron.delete(kind, key)
                return reply(204)
        raise AssertionError("unknown operation")

    def compute(self, request: Request, path: list[str]) -> Response:
        assert request.headers["OpenStack-API-Version"] == "compute 2.67"
        match request.method, *path:
            case "GET", "flavors", "detail":
                return self.page(request, "flavors", [{**flavor, "vcpus": 2, "ram": 4096} for flavor in FLAVORS])
            case "GET", "limits":
                limits = {"totalCoresUsed": 0, "maxTotalCores": self.limit, "totalRAMUsed": 0, "maxTotalRAMSize": -1}
                return reply(200, {"limits": {"absolute": limits}})
            case "GET", "os-server-groups":
                return reply(200, {"server_groups": list(self.nova.groups.values())})
            case "POST", "os-server-groups":
                group = {**json.loads(request.body)["server_group"], "id": str(uuid.uuid4()), "members": []}
                assert group["policy"] == "soft-anti-affinity"
                return reply(200, {"server_group": self.nova.groups.setdefault(group["id"], group)})
            case "DELETE", "os-server-groups", key:
                if not self.nova.groups.pop(key, None):
                    raise error(404, "The group could not be found")
                return reply(204)
            case "POST", "servers", key, "action" if b"os-getConsoleOutput" in request.body:
                return reply(200, {"output": CONSOLE})
            case "GET", "os-availability-zone":
                return reply(200, {"availabilityZoneInfo": [{"zoneName": zone} for zone in ZONES]})
            case "GET", "servers", "detail":
                return self.page(request, "servers", [self.nova.show(key) for key in list(self.nova.servers)])
            case _, "servers", key, "metadata":
                return self.metadata(request, self.nova.get(key))
            case "GET", "servers", key:
                return reply(200, {"server": self.nova.show(key)})
            case "POST", "servers":
                body = json.loads(request.body)
                group = body.get("os:scheduler_hints", {}).get("group")
                assert group or self.is_release, "nothing keeps the hosts apart"
                key = self.nova.create(body["server"], group, self.images().__getitem__)
                return reply(202, {"server": {"id": key}})
            case "POST", "servers", key, "action":
                self.nova.act(key, json.loads(request.body))
                return reply(202)
            case "DELETE", "servers", key:
                self.nova.delete(key)
                return reply(204)
        raise AssertionError("unknown operation")

    def volume(self, request: Request, path: list[str]) -> Response:
        # Earlier versions enlarge only detached volumes.
        assert request.headers["OpenStack-API-Version"] == "volume 3.42"
        volumes = self.nova.volumes
        match request.method, *path:
            case "GET", "limits":
                limits = {"totalGigabytesUsed": 0, "maxTotalVolumeGigabytes": self.limit}
                return reply(200, {"limits": {"absolute": limits}})
            case "GET", "os-availability-zone":
                return reply(200, {"availabilityZoneInfo": [{"zoneName": zone} for zone in self.storage_zones]})
            case "GET", "volumes", "detail":
                return self.page(request, "volumes", [self.nova.show_volume(key) for key in volumes])
            case "POST", "volumes":
                body = json.loads(request.body)["volume"]
                assert body["availability_zone"] in self.storage_zones
                return reply(202, {"volume": self.nova.create_volume(body)})
            case _, "volumes", key, *_ if key not in volumes:
                raise error(404, f"Volume {key} could not be found")
            case "GET", "volumes", key:
                return reply(200, {"volume": self.nova.show_volume(key)})
            case "DELETE", "volumes", key:
                assert volumes[key]["status"] == "available" and key not in self.nova.with_data
                del volumes[key]
                return reply(202)
            case _, "volumes", key, "metadata":
                return self.metadata(request, volumes[key])
            case "DELETE", "volumes", key, "metadata", name:
                if volumes[key]["metadata"].pop(name, None) is None:
                    raise error(404, f"Volume {key} has no metadata with key {name}")
                return reply(200)
            case "POST", "volumes", key, "action":
                size = json.loads(request.body)["os-extend"]["new_size"]
                assert size > volumes[key]["size"]
                volumes[key]["size"] = size
                return reply(202)
        raise AssertionError("unknown operation")

    def metadata(self, request: Request, item: Json) -> Response:
        assert request.method in ("GET", "POST"), "PUT replaces all keys"
        item["metadata"].update(json.loads(request.body)["metadata"] if request.body else {})
        return reply(200, {"metadata": item["metadata"]})

    def add_storage_zone(self) -> None:
        self.storage_zones = ZONES

    def volume_zones(self) -> list[str]:
        for server in self.nova.servers.values():
            assert {self.nova.volumes[key]["availability_zone"] for key in server["volumes"]} == {server["availability_zone"]}
        return sorted(volume["availability_zone"] for volume in self.nova.volumes.values())

    def replay(self, provider: str) -> None:
        super().replay(provider)
        while self.nova.tasks:
            self.nova.tasks.popitem()[1]()

    def snapshot_volumes(self) -> None:
        self.nova.snapshotted |= self.nova.volumes.keys()

    def add_network(self) -> str:
        network = self.neutron.add("network", {"name": "shared"})
        pools = [{"start": "192.168.1.1", "end": "192.168.1.254"}]
        subnet = {"network_id": network["id"], "cidr": "192.168.0.0/23", "allocation_pools": pools}
        self.foreign |= {network["id"], self.neutron.add("subnet", subnet)["id"]}
        return "shared"

    def copy_instance(self, instance: str) -> str:
        key, server = str(uuid.uuid4()), self.nova.servers[instance]
        self.nova.servers[key] = {**server, "id": key, "name": f"{server['name']}-1", "volumes": []}
        self.foreign.add(key)
        return key

    def disk_types(self) -> list[str]:
        return [volume["volume_type"] for volume in self.nova.volumes.values()]

    def tags(self) -> dict[str, dict[str, str]]:
        return {key: item["metadata"] for key, item in (self.nova.servers | self.nova.volumes).items()}

    def lose_instance(self, instance: str) -> None:
        self.nova.remove(instance)

    def add_legacy_host(self, name: str) -> None:
        """hive-builder has no OpenStack provider, so these only follow its naming."""
        key = str(uuid.uuid4())
        self.nova.servers[key] = {"id": key, "name": name, "status": "ACTIVE", "metadata": {}, "flavorRef": "0"}
        self.foreign |= {key, self.neutron.add("network", {"name": f"vpc-{name.split('.', 1)[1]}"})["id"]}

    def reserve_address(self) -> str:
        return self.neutron.create("floatingip", {"floating_network_id": EXTERNAL})["floating_ip_address"]

    def describe(self) -> Json:
        by_type = {**self.neutron.items, "image": self.images(), "instance": self.nova.servers}
        by_type |= {"server group": self.nova.groups, "disk": self.nova.volumes}
        by_type["address"] = by_type.pop("floatingip")
        servers = self.nova.servers.values()
        return {
            "resources": {key: kind for kind, items in by_type.items() for key in items},
            "instances": [self.describe_instance(server) for server in servers if server["id"] not in self.foreign],
            "rules": [
                "internal"
                if not rule["protocol"] and rule["remote_ip_prefix"].startswith("192.168.")
                else "{port_range_min}-{port_range_max}/{protocol} from {remote_ip_prefix}".format(**rule)
                for rule in self.neutron.all("security_group_rule", direction="ingress")
                if rule["protocol"] != "icmp"
            ],
        }

    def describe_instance(self, server: Json) -> Json:
        [port] = self.neutron.all("port", device_id=server["id"])
        addresses = (ip["floating_ip_address"] for ip in self.neutron.all("floatingip", port_id=port["id"]))
        volumes = [self.nova.volumes[key] for key in server["volumes"]]
        return {
            "id": server["id"],
            "running": server["status"] == "ACTIVE",
            "instance_type": FLAVORS[int(server["flavorRef"])]["name"],
            "private_ip": port["fixed_ips"][0]["ip_address"],
            "public_ip": next(addresses, None),
            "user_data": base64.b64decode(server["user_data"]).decode(),
            "image": str(self.directory / volumes[0]["volume_image_metadata"]["image_id"]),
            "disks": [{"device": volume["volume_type"], "gib": volume["size"]} for volume in volumes],
        }
