"""Azure: a token endpoint, the Resource Manager's protocol and page blobs. azure_reference.py checks this fake."""

import base64
import copy
import hashlib
import json
import re
import uuid
from dataclasses import dataclass
from functools import partial
from urllib.parse import parse_qsl, urlencode

from azure_resources import CHILDREN, MIB, REGION, SUBSCRIPTION, Resources, error, parent, skus, type_of
from emulator import CONSOLE, GUIDES, Call, Emulator, Json, Request, Response, reply

VERBS = {"GET": "read", "PUT": "write", "PATCH": "write", "DELETE": "delete", "POST": "action"}
TAGS = "/providers/Microsoft.Resources/tags/default"
TYPES = {
    "publicIPAddresses": "address",
    "storageAccounts": "nfs",
    "subnets": "subnet",
    "versions": "image",
    "virtualMachines": "instance",
}


@dataclass
class Operation:
    target: str
    result: Json | None = None
    error: Json | None = None
    polled: bool = False


def permission(method: str, path: str) -> str:
    scope = path.partition("/providers/")[2] or f"Microsoft.Resources{path}"
    namespace, *segments = scope.split("/")
    return "/".join([namespace, *segments[::2], VERBS[method]])


class Cloud(Emulator):
    limited_operation = "Microsoft.Network/publicIPAddresses/write"

    def reset(self) -> None:
        super().reset()
        self.resources = Resources(self.directory, self.read_blob, lambda: not self.is_release)
        self.operations: list[Operation] = []
        self.blobs: dict[str, bytearray] = {}
        self.tokens: set[str] = set()
        self.foreign: set[str] = set()
        lines = re.findall(r"^(Microsoft\.\S+)/\{?([\w,]+)", (GUIDES / "azure.md").read_text(), re.MULTILINE)
        self.permissions = {f"{kind}/{verb}" for kind, verbs in lines for verb in verbs.split(",")}

    def environment(self) -> dict[str, str]:
        return {
            "AZURE_AUTHORITY_HOST": self.url,
            "AZURE_RESOURCE_MANAGER_URL": self.url,
            "AZURE_SUBSCRIPTION_ID": SUBSCRIPTION.split("/")[2],
            "AZURE_TENANT": "tenant",
            "AZURE_CLIENT_ID": "client",
            "AZURE_SECRET": "secret",
        }

    def new_token(self) -> str:
        token = uuid.uuid4().hex
        self.tokens.add(f"Bearer {token}")
        return token

    def issue_token(self, request: Request) -> Response:
        form = dict(parse_qsl(request.body.decode()))
        assert (form["grant_type"], form["scope"]) == ("client_credentials", f"{self.url}/.default")
        proof = form["client_assertion" if "client_assertion_type" in form else "client_secret"]
        if (form["client_id"], proof) != ("client", "secret"):
            return reply(401, {"error": "invalid_client"})
        return reply(200, {"access_token": self.new_token()})

    def parse(self, request: Request) -> Call:
        path = request.path.replace("/resourcegroups/", "/resourceGroups/")
        if path == "/tenant/oauth2/v2.0/token":
            return Call("token", "", False, partial(self.issue_token, request))
        if path.startswith("/blob/"):
            return Call("blob", request.headers["x-ms-range"], True, partial(self.put_page, request))
        if path == "/console":
            assert "Authorization" not in request.headers
            return Call("console", "", False, partial(Response, 200, CONSOLE.encode()))
        if request.headers["Authorization"] not in self.tokens and not self.is_release:
            raise error(401, "ExpiredAuthenticationToken")
        if path.startswith("/operations/"):
            operation = self.operations[int(path.split("/")[2])]
            return Call("poll", operation.target, False, partial(self.poll, operation, path.endswith("/result")))
        if path.endswith("/providers/Microsoft.Authorization/permissions"):
            role = {"actions": ["*"], "notActions": sorted(self.denied)}
            return Call("permissions", "", False, partial(reply, 200, {"value": [role]}))
        if path.endswith(TAGS):
            scope, action = path.removesuffix(TAGS), f"Microsoft.Resources/tags/{VERBS[request.method]}"
            self.used.add(action)
            assert action in self.permissions and request.query["api-version"] == "2025-04-01"
            assert scope not in self.foreign and type_of(scope) not in CHILDREN
            return Call(action, path, request.method != "GET", partial(self.handle_tags, request, scope))
        action = permission(request.method, path)
        writes = request.method != "GET" and not path.endswith("/retrieveBootDiagnosticsData")
        self.used.add(action)
        assert path.startswith(f"{SUBSCRIPTION}/") and request.query["api-version"]
        assert action in self.permissions, f"the guide's role lacks {action}"
        assert not (writes and self.foreign & {path, path.rsplit("/", 1)[0]}), "foreign resource"
        assert request.method != "POST" or "Content-Length" in request.headers
        return Call(action, request.method + path, writes, partial(self.dispatch, request, path))

    def failure(self, fault: str, call: Call) -> Response:
        if fault == "quota":
            return error(400, "PublicIPCountLimitReached")
        if fault == "throttled" and call.operation.endswith("subnets/write"):
            return self.accept(Operation("", error={"code": "RetryableError", "message": "emulated"}))
        if fault == "expired" and call.operation not in ("token", "blob"):
            self.tokens.clear()
            return error(401, "ExpiredAuthenticationToken")
        if fault in ("rejected", "interrupted"):
            return error(403, "AuthorizationFailed")
        return error(429, "TooManyRequests") if fault == "throttled" else error(500, "InternalServerError")

    def dispatch(self, request: Request, path: str) -> Response:
        body, result = json.loads(request.body or "{}"), None
        if request.method == "GET":
            return reply(200, self.read(path, request.query))
        if request.method == "POST":
            result = self.act(*path.rsplit("/", 1), body)
        elif request.method != "DELETE":
            result = getattr(self.resources, request.method.lower())(path, body)
        elif path in self.resources.items:
            self.resources.delete(path)
        else:
            return reply(204)
        if type_of(path) == "shares" or path.endswith("/retrieveBootDiagnosticsData"):
            return reply(200, result)
        if (type_of(path), request.method) == ("resourceGroups", "PUT"):
            return reply(200, result)
        response = self.accept(Operation(request.method + path, result))
        if type_of(path) in ("resourceGroups", "storageAccounts"):
            del response.headers["Azure-AsyncOperation"]
        elif request.method in ("PUT", "PATCH"):
            del response.headers["Location"]
            return reply(200, result, response.headers)
        return response

    def handle_tags(self, request: Request, scope: str) -> Response:
        tags = self.resources.get(scope).setdefault("tags", {})
        if request.method != "GET":
            body = json.loads(request.body)
            assert (request.method, body["operation"]) == ("PATCH", "Merge")
            tags.update(body["properties"]["tags"])
        return reply(200, {"id": scope + TAGS, "name": "default", "properties": {"tags": tags}})

    def accept(self, operation: Operation) -> Response:
        link = f"{self.url}/operations/{len(self.operations)}"
        self.operations.append(operation)
        return reply(202, None, {"Azure-AsyncOperation": link, "Location": f"{link}/result", "Retry-After": "0"})

    def poll(self, operation: Operation, wants_result: bool) -> Response:
        done, operation.polled = operation.polled, True
        if wants_result:
            return reply(200, operation.result) if done else reply(202)
        if done and operation.error:
            return reply(200, {"status": "Failed", "error": operation.error})
        return reply(200, {"status": "Succeeded" if done else "InProgress"})

    def read(self, path: str, query: dict[str, str]) -> Json:
        if path.count("/") % 2 == 0:
            return self.visible(self.resources.get(path), query)
        if path.endswith("/usages"):
            names = ["cores", "standardDSFamily"] if "Microsoft.Compute" in path else ["PublicIPAddresses"]
            usage = {"unit": "Count", "currentValue": 0, "limit": self.limit}
            return {"value": [{"name": {"value": name}, **usage} for name in names]}
        scope, kind = parent(f"{path}/"), type_of(f"{path}/")
        if scope != SUBSCRIPTION:
            self.resources.get(scope)
        if kind == "instanceView":
            codes = ["ProvisioningState/succeeded", f"PowerState/{self.resources.power[scope]}"]
            return {"statuses": [{"code": code} for code in codes]}
        if kind == "skus":
            items = skus() if query["$filter"] == f"location eq '{REGION}'" else []
        elif kind == "resources":
            items = [
                {key: item[key] for key in item.keys() & {"id", "name", "location", "tags"}}
                for other, item in self.resources.items.items()
                if other.startswith(f"{scope}/") and type_of(other) not in CHILDREN
            ]
        else:
            items = [self.visible(item, query) for item in self.resources.all(kind, scope)]
        start = int(query.get("$skiptoken", 0))
        end = start + self.page_size
        link = f"{self.url}{path}?{urlencode({**query, '$skiptoken': end})}"
        return {"value": items[start:end], **({"nextLink": link} if len(items) > end else {})}

    def visible(self, item: Json, query: dict[str, str]) -> Json:
        hidden = set() if query.get("$expand") == "userData" else {"userData"}
        return {**item, "properties": {key: value for key, value in item["properties"].items() if key not in hidden}}

    def act(self, path: str, action: str, body: Json) -> Json | None:
        properties = self.resources.get(path)["properties"]
        if action == "retrieveBootDiagnosticsData":
            return {"serialConsoleLogBlobUri": f"{self.url}/console?sig=a"}
        if action == "beginGetAccess":
            assert body["access"] == "Write" and properties["diskState"] != "Unattached"
            self.create_blob(properties["uniqueId"], properties["creationData"]["uploadSizeBytes"])
            properties["diskState"] = "ActiveUpload"
            return {"accessSAS": f"{self.url}/blob/{properties['uniqueId']}?sig=a%2Bb"}
        if action == "endGetAccess":
            properties["diskState"] = "Unattached"
        else:
            self.resources.power[path] = {"start": "running", "deallocate": "deallocated"}[action]
        return None

    def put_page(self, request: Request) -> Response:
        name = request.path.removeprefix("/blob/")
        [disk] = (item["properties"] for item in self.resources.all("disks") if item["properties"]["uniqueId"] == name)
        assert disk["diskState"] == "ActiveUpload" and "Authorization" not in request.headers
        assert request.query == {"sig": "a+b", "comp": "page"}
        self.write_blob(name, request)
        return reply(201)

    def create_blob(self, name: str, size: int) -> None:
        self.blobs[name] = bytearray(size)

    def write_blob(self, name: str, request: Request) -> None:
        first, last = map(int, request.headers["x-ms-range"].removeprefix("bytes=").split("-"))
        assert first % 512 == (last + 1) % 512 == 0 and last < len(self.blobs[name])
        assert last + 1 - first == len(request.body) <= 4 * MIB
        assert base64.b64decode(request.headers["Content-MD5"]) == hashlib.md5(request.body).digest()
        self.blobs[name][first : last + 1] = request.body

    def read_blob(self, name: str) -> bytes:
        return bytes(self.blobs[name])

    def lose_instance(self, instance: str) -> None:
        self.resources.delete(instance)

    def power_off(self, instance: str) -> None:
        self.resources.power[instance] = "stopped"

    def share_quotas(self) -> list[int]:
        return [share["properties"]["shareQuota"] for share in self.resources.all("shares")]

    def add_foreign(self, group: str, relative: str) -> Json:
        """Creates a resource as the operator would, and its group if that is missing."""
        scope = f"{SUBSCRIPTION}/resourceGroups/{group}"
        path = f"{scope}/providers/Microsoft.{relative}"
        for new in {scope, path} - self.resources.items.keys():
            self.resources.items[new] = {"id": new, "name": new.rsplit("/", 1)[1], "location": REGION, "properties": {}}
            if type_of(new) in CHILDREN:
                del self.resources.items[new]["location"]
            self.foreign.add(new)
        return self.resources.items[path]

    def add_legacy_host(self, name: str) -> None:
        host, site = name.split(".", 1)
        self.add_foreign(site, f"Network/virtualNetworks/vpc-{site}")
        self.add_foreign(site, f"Network/publicIPAddresses/gip-{host}")
        self.add_foreign(site, f"Compute/virtualMachines/{host}")

    def reserve_address(self) -> str:
        address = self.add_foreign("operator", "Network/publicIPAddresses/reserved")
        return address["properties"].setdefault("ipAddress", str(next(self.resources.free_addresses)))

    def add_network(self) -> str:
        self.add_foreign("operator", "Network/virtualNetworks/shared")
        subnet = self.add_foreign("operator", "Network/virtualNetworks/shared/subnets/apps")
        subnet["properties"].update(addressPrefix="192.168.0.0/23", serviceEndpoints=[{"service": "Microsoft.Storage"}])
        return "operator/shared"

    def copy_instance(self, instance: str) -> str:
        path, item = f"{instance}-{len(self.foreign)}", copy.deepcopy(self.resources.items[instance])
        item["properties"].pop("networkProfile")
        self.resources.items[path] = {**item, "id": path, "name": path.rsplit("/", 1)[1]}
        self.foreign.add(path)
        return path

    def customize_interfaces(self) -> None:
        for interface in self.resources.all("networkInterfaces"):
            interface["properties"]["enableAcceleratedNetworking"] = True

    def customized_interfaces(self) -> int:
        return sum("enableAcceleratedNetworking" in i["properties"] for i in self.resources.all("networkInterfaces"))

    def disk_types(self) -> list[str]:
        return [disk["sku"]["name"] for disk in self.resources.all("disks")]

    def tags(self) -> dict[str, dict[str, str]]:
        items = (item for path, item in self.resources.items.items() if type_of(path) not in CHILDREN)
        return {item["id"]: item["tags"] for item in items if item["id"] not in self.foreign}

    def tcp_rules(self) -> list[Json]:
        balancers = self.resources.all("loadBalancers")
        rules = (rule["properties"] for item in balancers for rule in item["properties"]["loadBalancingRules"])
        return [rule for rule in rules if rule["protocol"] == "Tcp"]

    def idle_timeouts(self) -> list[int]:
        return [rule["idleTimeoutInMinutes"] for rule in self.tcp_rules()]

    def set_idle_timeout(self, minutes: int) -> None:
        self.tcp_rules()[0]["idleTimeoutInMinutes"] = minutes

    def use_balancer_of_0_2(self) -> None:
        for rule in self.tcp_rules():
            rule.update(enableTcpReset=False, idleTimeoutInMinutes=4)

    def balancer(self) -> Json | None:
        for balancer in (item["properties"] for item in self.resources.all("loadBalancers")):
            address = balancer["frontendIPConfigurations"][0]["properties"]["publicIPAddress"]
            rules = [rule["properties"] for rule in balancer["loadBalancingRules"]]
            assert all(rule.get("enableTcpReset") for rule in self.tcp_rules()), "idle connections would hang"
            interfaces = self.resources.all("networkInterfaces")
            configurations = (item["properties"]["ipConfigurations"][0]["properties"] for item in interfaces)
            return {
                "address": self.resources.properties(address, "publicIPAddresses")["ipAddress"],
                "ports": [f"{rule['frontendPort']}/{rule['protocol'].lower()}" for rule in rules],
                "targets": [c["privateIPAddress"] for c in configurations if c.get("loadBalancerBackendAddressPools")],
            }
        return None

    def describe(self) -> Json:
        rules = []
        for rule in (item["properties"] for item in self.resources.all("securityRules")):
            source, ports = rule["sourceAddressPrefix"], rule["destinationPortRange"].split("-")
            if rule["protocol"] == "*" and source.startswith("192.168."):
                rules.append("internal")
            elif rule["protocol"] != "Icmp":
                rules.append(f"{ports[0]}-{ports[-1]}/{rule['protocol'].lower()} from {source}")
        machines = self.resources.all("virtualMachines")
        return {
            "resources": {path: TYPES.get(type_of(path), type_of(path)) for path in self.resources.items},
            "instances": [self.describe_instance(vm["id"]) for vm in machines if vm["id"] not in self.foreign],
            "rules": rules,
        }

    def describe_instance(self, path: str) -> Json:
        vm = self.resources.items[path]["properties"]
        interface = self.resources.properties(*vm["networkProfile"]["networkInterfaces"], "networkInterfaces")
        configuration, storage = interface["ipConfigurations"][0]["properties"], vm["storageProfile"]
        address = configuration.get("publicIPAddress")
        return {
            "id": path,
            "running": self.resources.power[path] == "running",
            "instance_type": vm["hardwareProfile"]["vmSize"],
            "private_ip": configuration["privateIPAddress"],
            "public_ip": address and self.resources.properties(address, "publicIPAddresses")["ipAddress"],
            "user_data": base64.b64decode(vm["userData"]).decode(),
            "image": str(self.resources.image_files[storage["imageReference"]["id"]]),
            "disks": [
                {
                    "device": f"lun{disk.get('lun', '')}",
                    "gib": self.resources.properties(disk["managedDisk"], "disks")["diskSizeGB"],
                }
                for disk in [storage["osDisk"], *storage["dataDisks"]]
            ],
        }
