"""A strict fake of the Filestore methods that hive uses. The project has no quota for the tier REGIONAL."""

import re
from ipaddress import ip_network

from emulator import Json, reply
from gcp_compute import PROJECT, REGION, Compute
from gcp_model import Decoded, error

LOCATION = f"{PROJECT}/locations/{REGION}"


class Filestore:
    def __init__(self, compute: Compute) -> None:
        self.compute = compute
        self.instances: dict[str, Json] = {}
        self.polls = 0

    def handle(self, call: Decoded) -> Json:
        assert re.match(rf"{LOCATION}(-[a-c])?/", call.path) or call.path == f"{PROJECT}/locations/-/instances"
        if call.method == "file.instances.list":
            return {"instances": list(self.instances.values())} if self.instances else {}
        if call.method == "file.operations.get":
            self.polls += 1
            return {"name": call.path, "done": self.polls > 1}
        if call.method == "file.instances.get":
            return self.instances[call.path]
        if call.method == "file.instances.patch":
            assert [call.parameters["updateMask"]] == list(call.body) == ["labels"]
            self.instances[call.path].update(call.body)
        elif call.method == "file.instances.create":
            self.create(call.path, call.parameters["instanceId"], call.body)
        elif not self.instances.pop(call.path, None):
            raise error(404, "notFound")
        self.polls = 0
        return {"name": f"{LOCATION}/operations/{call.method}"}

    def create(self, collection: str, name: str, body: Json) -> None:
        path, [share], [network] = f"{collection}/{name}", body["fileShares"], body["networks"]
        if path in self.instances:
            raise error(409, "alreadyExists")
        assert re.fullmatch(r"[a-z][a-z0-9-]{0,62}", name) and int(share["capacityGb"]) >= 1024
        is_basic = body["tier"].startswith("BASIC")
        assert (collection == f"{LOCATION}/instances") != is_basic, "only the basic tiers are zonal"
        if "reservedIpRange" in network:
            assert ip_network(network["reservedIpRange"]).prefixlen == (29 if is_basic else 26)
        if body["tier"] == "REGIONAL":
            details = [{"@type": "type.googleapis.com/google.rpc.QuotaFailure", "violations": []}]
            raise reply(429, {"error": {"code": 429, "message": "Quota limit exceeded", "details": details}})
        assert f"{PROJECT}/global/networks/{network['network']}" in self.compute.items
        network["ipAddresses"] = [str(ip_network(network.get("reservedIpRange", "10.0.0.0/26"))[2])]
        self.instances[path] = {**body, "name": path, "state": "READY"}
