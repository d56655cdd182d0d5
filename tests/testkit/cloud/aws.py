"""moto behind a proxy that validates requests and adds the behavior that moto lacks."""

import base64
import hashlib
import json
import os
import random
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path
from xml.etree import ElementTree

from aws_model import CREDENTIALS, EBS, EC2, EFS, REGION, decode_ec2, decode_rest, is_signed
from emulator import GIB, GUIDES, Call, Emulator, Json, Request, Response
from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends, elastic_ip_addresses
from moto.efs.models import efs_backends
from moto.moto_server.werkzeug_app import create_backend_app

BLOCK = 512 << 10
Forward = Callable[[], Response]


def error(status: int, code: str, service: str = "ec2") -> Response:
    if service != "ec2":
        return Response(status, b'{"Message": "emulated"}', {"x-amzn-ErrorType": code})
    detail = f"<Error><Code>{code}</Code><Message>emulated</Message></Error>"
    return Response(status, f"<Response><Errors>{detail}</Errors></Response>".encode())


def element(response: Response, name: str) -> str:
    return ElementTree.fromstring(response.body).findtext(f".//{{*}}{name}", "")


class Cloud(Emulator):
    """A method named like an API operation replaces or wraps moto's implementation."""

    limited_operation = "ec2:AllocateAddress"

    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        os.environ["MOTO_EC2_LOAD_DEFAULT_AMIS"] = "false"
        self.moto = {service: create_backend_app(service).test_client() for service in ["ec2", "ebs"]}
        self.moto["elasticfilesystem"] = create_backend_app("efs").test_client()
        self.policy = (GUIDES / "aws.md").read_text()

    def reset(self) -> None:
        super().reset()
        self.ec2 = ec2_backends[DEFAULT_ACCOUNT_ID][REGION]
        self.ec2.reset()
        self.efs = efs_backends[DEFAULT_ACCOUNT_ID][REGION]
        self.efs.reset()
        # moto's own choice is a loopback address, which cannot lead to a guest.
        elastic_ip_addresses.random_ip = partial(next, (f"203.0.113.{n}" for n in range(1, 255)))
        self.by_client_token: dict[str, Response] = {}
        self.blocks: dict[str, dict[int, bytes]] = {}
        self.images: dict[str, Json] = {}
        self.launched: dict[str, Json] = {}
        # New IDs that the next request fails to find, as with EC2's eventual consistency.
        self.unpropagated: set[str] = set()
        self.defaults = self.resources()
        self.foreign = set(self.defaults)

    def environment(self) -> dict[str, str]:
        return {
            "AWS_ENDPOINT_URL": self.url,
            "AWS_ACCESS_KEY_ID": CREDENTIALS.access_key,
            "AWS_SECRET_ACCESS_KEY": CREDENTIALS.secret_key,
        }

    def parse(self, request: Request) -> Call:
        model = {"": EC2, "snapshots": EBS, EFS.api_version: EFS}[request.path.split("/")[1]]
        service = model.signing_name
        if not is_signed(request, service):
            raise error(401, "AuthFailure", service)
        name, parameters = decode_ec2(request) if model is EC2 else decode_rest(model, request)
        assert f'"{service}:{name}"' in self.policy, f"the guide's policy lacks {name}"
        text = str({key: value for key, value in parameters.items() if key not in ("ClientToken", "BlockData")})
        writes = not name.startswith("Describe")
        assert not (writes and any(other in text for other in self.foreign)), f"{name} on a foreign resource"
        new = {resource for resource in self.unpropagated if resource in text}
        if new and "Filters" not in parameters:
            self.unpropagated -= new
            raise error(400, "InvalidID.NotFound")
        execute = partial(self.dispatch, name, parameters, partial(self.forward, service, request))
        return Call(f"{service}:{name}", re.sub(r"snap-\w+", "", text), writes, execute)

    def failure(self, fault: str, call: Call) -> Response:
        # Enough time passes before the client tries again.
        self.unpropagated.clear()
        service = call.operation[:3]
        status, code = {
            "unanswered": (500, "InternalError"),
            "throttled": (503, "RequestLimitExceeded") if service == "ec2" else (400, "RequestThrottledException"),
            "expired": (400, "RequestExpired") if service == "ec2" else (403, "ExpiredTokenException"),
            "quota": (400, "AddressLimitExceeded"),
        }.get(fault, (403, "UnauthorizedOperation"))
        return error(status, code, service)

    def forward(self, service: str, request: Request) -> Response:
        body = re.sub(rb"&NextToken=\d+", b"", request.body)
        headers = {name: value for name, value in request.headers.items() if name.lower() != "content-length"}
        result = self.moto[service].open(request.target, method=request.method, headers=headers, data=body)
        assert result.status_code < 500, result.text
        response = Response(result.status_code, result.data)
        if response.status >= 400:
            response.headers["x-amzn-ErrorType"] = result.headers.get("x-amzn-ErrorType", "")
            raise response
        return response

    def dispatch(self, name: str, parameters: Json, forward: Forward) -> Response:
        token = parameters.get("ClientToken")
        if token in self.by_client_token:
            return self.by_client_token[token]
        response = getattr(self, name)(parameters, forward) if hasattr(self, name) else forward()
        if token:
            self.by_client_token[token] = response
        if key := {"CreateVpc": "vpcId", "RunInstances": "instanceId", "RegisterImage": "imageId"}.get(name):
            self.unpropagated.add(element(response, key))
        is_ec2_list = name.startswith("Describe") and name in EC2.operation_names
        if is_ec2_list and "NextToken" in EC2.operation_model(name).input_shape.members:
            return self.page(response, int(parameters.get("NextToken", 0)))
        return response

    def page(self, response: Response, start: int) -> Response:
        root = ElementTree.fromstring(re.sub(rb' xmlns="[^"]*"', b"", response.body))
        items, end = max(root, key=len), start + self.page_size
        if len(items) > end:
            ElementTree.SubElement(root, "nextToken").text = str(end)
        items[:] = items[start:end]
        return Response(200, ElementTree.tostring(root))

    def StartSnapshot(self, parameters: Json, forward: Forward) -> Response:
        response = forward()
        snapshot = self.ec2.snapshots[json.loads(response.body)["SnapshotId"]]
        snapshot.status = "pending"
        self.ec2.delete_volume(snapshot.volume.id)
        self.blocks[snapshot.id] = {}
        (self.directory / snapshot.id).touch()
        return response

    def write_block(self, snapshot: str, index: int, data: bytes) -> None:
        with open(self.directory / snapshot, "r+b") as file:
            file.seek(index * BLOCK)
            file.write(data)

    def PutSnapshotBlock(self, parameters: Json, forward: Forward) -> Response:
        snapshot = self.ec2.snapshots[parameters["SnapshotId"]]
        index, data = parameters["BlockIndex"], parameters["BlockData"]
        digest = hashlib.sha256(data).digest()
        assert snapshot.status == "pending" and index * BLOCK < snapshot.volume.size * GIB
        assert len(data) == parameters["DataLength"] == BLOCK
        assert base64.b64decode(parameters["Checksum"]) == digest
        self.blocks[snapshot.id][index] = digest
        self.write_block(snapshot.id, index, data)
        return Response(201, b"{}")

    def CompleteSnapshot(self, parameters: Json, forward: Forward) -> Response:
        snapshot = parameters["SnapshotId"]
        blocks = self.blocks[snapshot]
        assert parameters["ChangedBlocksCount"] == len(blocks)
        linear = hashlib.sha256(b"".join(blocks[index] for index in sorted(blocks)))
        assert base64.b64decode(parameters["Checksum"]) == linear.digest()
        # On an encrypted volume, unwritten blocks are random.
        for index in set(range(max(blocks) + 4)) - set(blocks):
            self.write_block(snapshot, index, random.Random(index).randbytes(BLOCK))
        self.ec2.snapshots[snapshot].status = "completed"
        return forward()

    def DeleteSnapshot(self, parameters: Json, forward: Forward) -> Response:
        assert all(self.images[image]["Ebs"]["SnapshotId"] != parameters["SnapshotId"] for image in self.ec2.amis)
        return forward()

    def RegisterImage(self, parameters: Json, forward: Forward) -> Response:
        required = {"Architecture": "x86_64", "VirtualizationType": "hvm", "BootMode": "uefi", "EnaSupport": True}
        assert required.items() <= parameters.items()
        assert re.fullmatch(r"[\w()\[\] ./'@-]{3,128}", parameters["Name"])
        [root] = parameters["BlockDeviceMappings"]
        assert root["DeviceName"] == parameters["RootDeviceName"]
        assert self.ec2.snapshots[root["Ebs"]["SnapshotId"]].status == "completed"
        if any(image.name == parameters["Name"] for image in self.ec2.amis.values()):
            raise error(400, "InvalidAMIName.Duplicate")
        response = forward()
        image = self.ec2.amis[element(response, "imageId")]
        # moto invents a snapshot and drops the tags.
        del self.ec2.snapshots[image.ebs_snapshot.id]
        image.add_tags({tag["Key"]: tag["Value"] for tag in parameters["TagSpecifications"][0]["Tags"]})
        self.images[image.id] = root
        return response

    def RunInstances(self, parameters: Json, forward: Forward) -> Response:
        assert parameters["ImageId"] in self.ec2.amis
        assert parameters["BlockDeviceMappings"][0]["DeviceName"] == self.images[parameters["ImageId"]]["DeviceName"]
        assert {"HttpTokens": "required", "HttpPutResponseHopLimit": 1}.items() <= parameters["MetadataOptions"].items()
        user_data = base64.b64decode(parameters["UserData"], validate=True)
        assert len(user_data) <= 16384
        response = forward()
        self.launched[element(response, "instanceId")] = {**parameters, "UserData": user_data}
        return response

    def ModifyInstanceAttribute(self, parameters: Json, forward: Forward) -> Response:
        [attribute] = set(parameters) - {"InstanceId"}
        assert self.ec2.get_instance(parameters["InstanceId"]).state == "stopped"
        self.launched[parameters["InstanceId"]][attribute] = parameters[attribute]["Value"]
        # moto decodes this blob twice.
        return Response(200, b"<ModifyInstanceAttributeResponse/>") if attribute == "UserData" else forward()

    def AssociateAddress(self, parameters: Json, forward: Forward) -> Response:
        instance = self.ec2.get_instance(parameters["InstanceId"])
        [table] = self.ec2.describe_route_tables(filters={"vpc-id": [instance.vpc_id]})
        [route] = [route for route in table.routes if route.destination_cidr_block == "0.0.0.0/0"]
        assert route.gateway.vpc.id == instance.vpc_id
        self.disassociate(instance.id)
        return forward()

    def TerminateInstances(self, parameters: Json, forward: Forward) -> Response:
        for instance in parameters["InstanceIds"]:
            self.lose_instance(instance)
        return Response(200, b"<TerminateInstancesResponse/>")

    def ReleaseAddress(self, parameters: Json, forward: Forward) -> Response:
        assert not any(a.instance for a in self.ec2.addresses if a.allocation_id == parameters["AllocationId"])
        return forward()

    def DeleteSecurityGroup(self, parameters: Json, forward: Forward) -> Response:
        assert all(parameters["GroupId"] not in launch["SecurityGroupIds"] for launch in self.launched.values())
        return forward()

    def CreateMountTarget(self, parameters: Json, forward: Forward) -> Response:
        subnet = self.ec2.get_subnet(parameters["SubnetId"])
        assert self.ec2.get_vpc(subnet.vpc_id).enable_dns_hostnames in (True, "true")
        if any(target.subnet_id == subnet.id for target in self.efs.mount_targets_by_id.values()):
            raise error(409, "MountTargetConflict", "efs")
        return forward()

    def DeleteSubnet(self, parameters: Json, forward: Forward) -> Response:
        assert all(target.subnet_id != parameters["SubnetId"] for target in self.efs.mount_targets_by_id.values())
        return forward()

    def disassociate(self, instance: str) -> None:
        for address in self.ec2.addresses:
            if address.instance and address.instance.id == instance:
                self.ec2.disassociate_address(association_id=address.association_id)

    def lose_instance(self, instance: str) -> None:
        if launch := self.launched.pop(instance, None):
            self.disassociate(instance)
            self.ec2.terminate_instances([instance])
            self.ec2.get_subnet(launch["SubnetId"]).del_subnet_ip(launch["PrivateIpAddress"])

    def add_legacy_host(self, name: str) -> None:
        site, before = name.split(".", 1)[1], self.resources()
        vpc = self.ec2.create_vpc("192.168.0.0/24")
        vpc.add_tags({"Name": f"vpc-{site}", "Project": site})
        subnet = self.ec2.create_subnet(vpc.id, vpc.cidr_block)
        options = {"instance_type": "t3.medium", "is_instance_type_default": False, "region_name": REGION}
        [instance] = self.ec2.run_instances("ami-0", 1, None, [], subnet_id=subnet.id, **options).instances
        instance.add_tags({"Name": name, "Project": site})
        self.ec2.allocate_address("vpc", tags={"Name": f"for {name}", "Project": site})
        self.foreign |= self.resources().keys() - before.keys()

    def reserve_address(self) -> str:
        return self.ec2.allocate_address("vpc").public_ip

    def resources(self) -> dict[str, str]:
        ec2 = self.ec2
        by_type = {
            "address": [address.allocation_id for address in ec2.addresses],
            "disk": ec2.volumes,
            "gateway": ec2.internet_gateways,
            "group": [group.id for group in ec2.describe_security_groups()],
            "image": ec2.amis,
            "instance": [instance.id for instance in ec2.all_instances() if instance.state != "terminated"],
            "mount target": self.efs.mount_targets_by_id,
            "network": ec2.vpcs,
            "nfs": self.efs.file_systems_by_id,
            "routes": ec2.route_tables,
            "snapshot": ec2.snapshots,
            "subnet": [subnet.id for subnet in ec2.describe_subnets()],
        }
        return {resource: kind for kind, resources in by_type.items() for resource in resources}

    def describe(self) -> Json:
        groups = {group for launch in self.launched.values() for group in launch["SecurityGroupIds"]}
        rules = [rule for group in groups for rule in self.ec2.get_security_group_from_id(group).ingress_rules]
        return {
            "resources": {key: kind for key, kind in self.resources().items() if key not in self.defaults},
            "instances": [self.describe_instance(*item) for item in self.launched.items()],
            "rules": [
                f"{rule.from_port}-{rule.to_port}/{rule.ip_protocol} from {rule.ip_range['CidrIp']}"
                if rule.ip_protocol != "-1" or rule.ip_range
                else "internal"
                for rule in rules
            ],
        }

    def describe_instance(self, instance: str, launch: Json) -> Json:
        addresses = (a.public_ip for a in self.ec2.addresses if a.instance and a.instance.id == instance)
        return {
            "id": instance,
            "running": self.ec2.get_instance(instance).state == "running",
            "instance_type": launch["InstanceType"],
            "private_ip": launch["PrivateIpAddress"],
            "public_ip": next(addresses, None),
            "user_data": launch["UserData"].decode(),
            "image": str(self.directory / self.images[launch["ImageId"]]["Ebs"]["SnapshotId"]),
            "disks": [
                {
                    "device": disk["DeviceName"],
                    "gib": disk["Ebs"]["VolumeSize"],
                    "key": disk["Ebs"]["KmsKeyId"] if disk["Ebs"].get("Encrypted") else None,
                }
                for disk in launch["BlockDeviceMappings"]
            ],
        }
