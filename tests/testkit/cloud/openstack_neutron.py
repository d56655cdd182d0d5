"""A strict fake of the Neutron resources that hive uses. A method `create_TYPE` checks and completes a resource."""

import json
import uuid
from ipaddress import ip_address, ip_network

from emulator import Json, Response, reply

EXTERNAL = "00000000-0000-4000-8000-00000000000e"
# What a request may set besides the description: required members, optional members.
MEMBERS = {
    "network": ("", "name"),
    "subnet": ("network_id ip_version cidr", "name allocation_pools dns_nameservers"),
    "router": ("external_gateway_info", "name"),
    "security_group": ("", "name"),
    "security_group_rule": (
        "security_group_id direction remote_ip_prefix",
        "ethertype protocol port_range_min port_range_max",
    ),
    "port": ("network_id fixed_ips security_groups", "name allowed_address_pairs"),
    "floatingip": ("floating_network_id", ""),
}
UPDATABLE = {"floatingip": "port_id", "port": "allowed_address_pairs", "subnet": "dns_nameservers"}


def error(status: int, message: str) -> Response:
    return reply(status, {"NeutronError": {"type": "Emulated", "message": message, "detail": ""}})


class Neutron:
    def __init__(self) -> None:
        self.items: dict[str, dict[str, Json]] = {kind: {} for kind in MEMBERS}
        self.free_addresses = ip_network("203.0.113.0/24").hosts()

    def all(self, kind: str, **filters: str) -> list[Json]:
        return [item for item in self.items[kind].values() if all(item.get(key) == filters[key] for key in filters)]

    def get(self, kind: str, key: str) -> Json:
        if key not in self.items[kind]:
            raise error(404, f"{kind} {key} could not be found")
        return self.items[kind][key]

    def search(self, kind: str, filters: dict[str, str]) -> list[Json]:
        if (kind, filters) == ("network", {"router:external": "true"}):
            return [{"id": EXTERNAL, "name": "public", "is_default": True}, {"id": "other", "name": "campus"}]
        if filters == {"admin_state_up": "true"}:
            return self.all(kind)
        if kind != "security_group":
            return self.all(kind, **filters)
        return [
            {**group, "security_group_rules": self.all("security_group_rule", security_group_id=group["id"])}
            for group in self.all(kind, **filters)
        ]

    def add(self, kind: str, fields: Json) -> Json:
        item = {"id": str(uuid.uuid4()), "description": "", **fields}
        self.items[kind][item["id"]] = item
        return item

    def create(self, kind: str, fields: Json) -> Json:
        required, optional = (set(names.split()) for names in MEMBERS[kind])
        assert required <= fields.keys() <= required | optional | {"description"}
        assert all(len(fields.get(key, "")) <= 255 for key in ("name", "description"))
        if kind not in ("network", "security_group"):
            getattr(self, f"create_{kind}")(fields)
        item = self.add(kind, fields)
        if kind == "security_group":
            egress = {"direction": "egress", "description": None, "protocol": None, "remote_ip_prefix": None}
            self.add("security_group_rule", {"security_group_id": item["id"], **egress})
        return item

    def create_subnet(self, item: Json) -> None:
        cidr = ip_network(item["cidr"])
        others = self.all("subnet", network_id=self.items["network"][item["network_id"]]["id"])
        assert not any(cidr.overlaps(ip_network(other["cidr"])) for other in others)
        [pool] = item.setdefault("allocation_pools", [{"start": str(cidr[2]), "end": str(cidr[-2])}])
        assert cidr[1] < ip_address(pool["start"]) <= ip_address(pool["end"]) < cidr[-1]

    def create_router(self, item: Json) -> None:
        assert item["external_gateway_info"] == {"network_id": EXTERNAL}

    def create_security_group_rule(self, item: Json) -> None:
        assert item["security_group_id"] in self.items["security_group"] and ip_network(item["remote_ip_prefix"])
        assert item["protocol"] in (None, "icmp", "tcp", "udp", "sctp")
        assert (item["port_range_min"] is None) == (item["protocol"] in (None, "icmp"))
        if any(item.items() <= other.items() for other in self.all("security_group_rule")):
            raise error(409, "Security group rule already exists")

    def create_port(self, item: Json) -> None:
        [fixed] = item["fixed_ips"]
        subnet, address = self.items["subnet"][fixed["subnet_id"]], ip_address(fixed["ip_address"])
        assert subnet["network_id"] == item["network_id"] and address in ip_network(subnet["cidr"])
        assert set(item["security_groups"]) <= self.items["security_group"].keys()
        # Three DHCP agents take the first addresses of the pool.
        is_agent = 0 <= int(address) - int(ip_address(subnet["allocation_pools"][0]["start"])) < 3
        if is_agent or any(fixed in port["fixed_ips"] for port in self.all("port")):
            raise error(409, f"IP address {address} already allocated")
        item["device_id"] = ""

    def create_floatingip(self, item: Json) -> None:
        assert item["floating_network_id"] == EXTERNAL
        item.update(floating_ip_address=str(next(self.free_addresses)), port_id=None)

    def update(self, kind: str, key: str, fields: Json) -> Json:
        item = self.get(kind, key)
        assert list(fields) == [UPDATABLE[kind]]
        if port := fields.get("port_id"):
            assert not item["port_id"] and not self.all("floatingip", port_id=port)
            subnet = self.subnet_of(port)
            assert self.router_ports(subnet) or not self.items["subnet"][subnet]["description"], "the external network is not reachable"
        item.update(fields)
        return item

    def subnet_of(self, port: str) -> str:
        return self.items["port"][port]["fixed_ips"][0]["subnet_id"]

    def router_ports(self, subnet: str) -> list[str]:
        ports = (port["id"] for port in self.all("port") if port["device_id"] in self.items["router"])
        return [port for port in ports if self.subnet_of(port) == subnet]

    def add_router_interface(self, router: str, subnet_id: str) -> None:
        assert not self.router_ports(subnet_id)
        fixed = {"subnet_id": subnet_id, "ip_address": str(ip_network(self.items["subnet"][subnet_id]["cidr"])[1])}
        self.add("port", {"device_id": self.get("router", router)["id"], "fixed_ips": [fixed]})

    def remove_router_interface(self, router: str, subnet_id: str) -> None:
        assert all(self.subnet_of(ip["port_id"]) != subnet_id for ip in self.all("floatingip") if ip["port_id"])
        [port] = self.router_ports(subnet_id)
        assert self.items["port"].pop(port)["device_id"] == router

    def delete(self, kind: str, key: str) -> None:
        assert not self.get(kind, key).get("device_id"), "the port is attached"
        del self.items[kind][key]
        for rule in self.all("security_group_rule", security_group_id=key):
            del self.items["security_group_rule"][rule["id"]]
        assert key not in json.dumps(self.items), f"the {kind} is in use"
