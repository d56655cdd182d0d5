"""A strict fake of the Filestore methods that hive uses."""

import re
from ipaddress import ip_network

from emulator import Json
from gcp_compute import PROJECT, REGION, Compute
from gcp_model import Decoded, error

LOCATION = f"{PROJECT}/locations/{REGION}"


class Filestore:
    def __init__(self, compute: Compute) -> None:
        self.compute = compute
        self.instances: dict[str, Json] = {}
        self.polls = 0

    def handle(self, call: Decoded) -> Json:
        assert call.path.startswith(f"{LOCATION}/")
        if call.method == "file.instances.list":
            return {"instances": list(self.instances.values())} if self.instances else {}
        if call.method == "file.operations.get":
            self.polls += 1
            return {"name": call.path, "done": self.polls > 1}
        if call.method == "file.instances.create":
            self.create(call.parameters["instanceId"], call.body)
        elif not self.instances.pop(call.path, None):
            raise error(404, "notFound")
        self.polls = 0
        return {"name": f"{LOCATION}/operations/{call.method}"}

    def create(self, name: str, body: Json) -> None:
        path, [share], [network] = f"{LOCATION}/instances/{name}", body["fileShares"], body["networks"]
        if path in self.instances:
            raise error(409, "alreadyExists")
        assert re.fullmatch(r"[a-z][a-z0-9-]{0,62}", name) and int(share["capacityGb"]) >= 1024
        assert f"{PROJECT}/global/networks/{network['network']}" in self.compute.items
        network["ipAddresses"] = [str(ip_network(network.get("reservedIpRange", "10.0.0.0/26"))[2])]
        self.instances[path] = {**body, "name": path, "state": "READY"}
