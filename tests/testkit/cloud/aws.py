"""moto behind a proxy that validates requests and adds the behavior that moto lacks."""

import base64
import hashlib
import json
import os
import random
import re
from collections.abc import Callable
from functools import partial
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

from aws_model import CREDENTIALS, EC2, MODELS, REGION, decode, is_signed
from emulator import CONSOLE, GIB, GUIDES, HEALTH_PORT, Call, Emulator, Json, Request, Response, reply
from moto.core import DEFAULT_ACCOUNT_ID
from moto.ec2.models import ec2_backends, elastic_ip_addresses
from moto.ec2.models.instance_types import INSTANCE_TYPES
from moto.efs.models import efs_backends
from moto.elbv2.models import elbv2_backends
from moto.moto_server.werkzeug_app import create_backend_app

CROSS_ZONE = "load_balancing.cross_zone.enabled"
TERMINATION = "target_health_state.unhealthy.connection_termination.enabled"
BLOCK = 512 << 10
Forward = Callable[[], Response]
# These name the operator's network or subnets without changing them.
USES_NETWORK = {"CreateSecurityGroup", "RunInstances", "CreateTargetGroup", "CreateLoadBalancer", "CreateMountTarget"}


def error(status: int, code: str, service: str = "ec2") -> Response:
    if service in ("sts", "elasticloadbalancing"):
        return Response(status, f"<ErrorResponse><Error><Code>{code}</Code></Error></ErrorResponse>".encode())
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
        self.moto["elasticloadbalancing"] = create_backend_app("elbv2").test_client()
        policy = json.loads((GUIDES / "aws.md").read_text().split("```json")[1].split("```")[0])
        self.permissions = {action for statement in policy["Statement"] for action in statement["Action"]}

    def reset(self) -> None:
        super().reset()
        self.ec2 = ec2_backends[DEFAULT_ACCOUNT_ID][REGION]
        self.ec2.reset()
        self.efs = efs_backends[DEFAULT_ACCOUNT_ID][REGION]
        self.efs.reset()
        self.elb = elbv2_backends[DEFAULT_ACCOUNT_ID][REGION]
        self.elb.reset()
        self.account = DEFAULT_ACCOUNT_ID
        self.created_balancers: dict[str, tuple[Json, Response]] = {}
        self.rejected_blocks = 0
        self.backups: dict[str, str] = {}
        self.borrowed: set[str] = set()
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
        service = request.headers["Authorization"].split("/")[3]
        if not (self.is_release or is_signed(request, service)):
            raise error(401, "AuthFailure", service)
        name, parameters = decode(MODELS[service], request)
        # Every identity may ask who it is.
        assert f"{service}:{name}" in self.permissions or service == "sts", f"the guide's policy lacks {name}"
        self.used.add(f"{service}:{name}")
        text = str({key: value for key, value in parameters.items() if key not in ("ClientToken", "BlockData")})
        text = re.sub(r"'hive-token', 'Value': '[^']*'", "", text)
        writes = not (name.startswith(("Describe", "Get")) or parameters.get("DryRun"))
        foreign = self.foreign - (self.borrowed if name in USES_NETWORK else set())
        assert not (writes and any(other in text for other in foreign)), f"{name} on a foreign resource"
        new = {resource for resource in self.unpropagated if resource in text}
        if new and "Filters" not in parameters and service == "ec2":
            self.unpropagated -= new
            raise error(400, "InvalidID.NotFound")
        execute = partial(self.dispatch, name, parameters, partial(self.forward, service, request))
        return Call(f"{service}:{name}", re.sub(r"snap-\w+", "", text), writes, execute)

    def failure(self, fault: str, call: Call) -> Response:
        # Enough time passes before the client tries again.
        self.unpropagated.clear()
        service = call.operation.split(":")[0]
        status, code = {
            "unanswered": (500, "InternalError"),
            "throttled": (503, "RequestLimitExceeded") if service == "ec2" else (400, "RequestThrottledException"),
            "expired": (400, "RequestExpired") if service == "ec2" else (403, "ExpiredTokenException"),
            "quota": (400, "AddressLimitExceeded"),
        }.get(fault, (403, "UnauthorizedOperation"))
        return error(status, code, service)

    def forward(self, service: str, request: Request) -> Response:
        body = re.sub(rb"&NextToken=\d+", b"", request.body)
        # moto drops the IOPS of a launch and then misses them. RunInstances restores the type.
        body = re.sub(rb"(VolumeType=)io\d", rb"\1gp3", body) if service == "ec2" else body
        if re.match(rb"Action=Describe(TargetGroups|Listeners)&", body):
            body += b"&PageSize=%d" % self.page_size
        headers = {name: value for name, value in request.headers.items() if name.lower() != "content-length"}
        result = self.moto[service].open(request.target, method=request.method, headers=headers, data=body)
        assert result.status_code < 500, result.text
        response = Response(result.status_code, result.data)
        if response.status >= 400:
            response.headers["x-amzn-ErrorType"] = result.headers.get("x-amzn-ErrorType", "")
            raise response
        return response

    def dispatch(self, name: str, parameters: Json, forward: Forward) -> Response:
        if parameters.get("DryRun"):
            return error(412, "DryRunOperation")
        token = parameters.get("ClientToken")
        if token in self.by_client_token:
            return self.by_client_token[token]
        response = getattr(self, name)(parameters, forward) if hasattr(self, name) else forward()
        if token:
            self.by_client_token[token] = response
        if key := {"CreateVpc": "vpcId", "RunInstances": "instanceId", "RegisterImage": "imageId"}.get(name):
            if not self.is_release:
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

    def GetCallerIdentity(self, parameters: Json, forward: Forward) -> Response:
        result = f"<GetCallerIdentityResult><Account>{self.account}</Account></GetCallerIdentityResult>"
        return Response(200, f"<GetCallerIdentityResponse>{result}</GetCallerIdentityResponse>".encode())

    def GetServiceQuota(self, parameters: Json, forward: Forward) -> Response:
        return reply(200, {"Quota": {**parameters, "Value": float(self.limit)}})

    def GetConsoleOutput(self, parameters: Json, forward: Forward) -> Response:
        output = base64.b64encode(CONSOLE.encode())
        return Response(200, b"<GetConsoleOutputResponse><output>%s</output></GetConsoleOutputResponse>" % output)

    def CreateSubnet(self, parameters: Json, forward: Forward) -> Response:
        assert 16 <= ip_network(parameters["CidrBlock"]).prefixlen <= 28
        return forward()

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
        if self.rejected_blocks:
            self.rejected_blocks -= 1
            raise error(400, "ValidationException", "ebs")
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
        required = {"VirtualizationType": "hvm", "BootMode": "uefi", "EnaSupport": True}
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
        image.architecture = parameters["Architecture"]
        self.images[image.id] = root
        return response

    def RunInstances(self, parameters: Json, forward: Forward) -> Response:
        architectures = INSTANCE_TYPES[parameters["InstanceType"]]["ProcessorInfo"]["SupportedArchitectures"]
        assert self.ec2.amis[parameters["ImageId"]].architecture in architectures
        assert parameters["BlockDeviceMappings"][0]["DeviceName"] == self.images[parameters["ImageId"]]["DeviceName"]
        assert {"HttpTokens": "required", "HttpPutResponseHopLimit": 1}.items() <= parameters["MetadataOptions"].items()
        user_data = base64.b64decode(parameters["UserData"], validate=True)
        assert len(user_data) <= 16384
        if "NetworkInterfaces" in parameters:
            [interface] = parameters["NetworkInterfaces"]
            assert not parameters.keys() & {"SubnetId", "PrivateIpAddress", "SecurityGroupIds"}
            assert interface["AssociatePublicIpAddress"] is False
            parameters = {**parameters, **interface, "SecurityGroupIds": interface["Groups"]}
        for disk in (mapping["Ebs"] for mapping in parameters["BlockDeviceMappings"]):
            assert disk["VolumeType"] not in ("io1", "io2") or 100 <= disk["Iops"] <= 50 * disk["VolumeSize"]
        if not self.is_release:
            rules = self.ec2.get_security_group_from_id(*parameters["SecurityGroupIds"]).ingress_rules
            assert ("icmp", 3, 4) in [(r.ip_protocol, r.from_port, r.to_port) for r in rules], "no path MTU discovery"
        response = forward()
        # moto drops the volume types.
        devices = self.ec2.get_instance(element(response, "instanceId")).block_device_mapping
        for disk in parameters["BlockDeviceMappings"]:
            self.ec2.get_volume(devices[disk["DeviceName"]].volume_id).volume_type = disk["Ebs"]["VolumeType"]
        self.launched[element(response, "instanceId")] = {**parameters, "UserData": user_data}
        return response

    def ModifyInstanceAttribute(self, parameters: Json, forward: Forward) -> Response:
        [attribute] = set(parameters) - {"InstanceId"}
        assert attribute == "DisableApiTermination" or self.ec2.get_instance(parameters["InstanceId"]).state == "stopped"
        self.launched[parameters["InstanceId"]][attribute] = parameters[attribute]["Value"]
        # moto decodes this blob twice.
        return Response(200, b"<ModifyInstanceAttributeResponse/>") if attribute == "UserData" else forward()

    def DescribeInstanceAttribute(self, parameters: Json, forward: Forward) -> Response:
        assert parameters["Attribute"] == "userData"
        data = base64.b64encode(self.launched[parameters["InstanceId"]]["UserData"])
        body = b"<userData>%s</userData>" % (data and b"<value>%s</value>" % data)
        return Response(200, b"<DescribeInstanceAttributeResponse>%s</DescribeInstanceAttributeResponse>" % body)

    def ModifyVolume(self, parameters: Json, forward: Forward) -> Response:
        assert parameters["Size"] > self.ec2.get_volume(parameters["VolumeId"]).size
        return forward()

    def AssociateAddress(self, parameters: Json, forward: Forward) -> Response:
        instance = self.ec2.get_instance(parameters["InstanceId"])
        if instance.vpc_id not in self.borrowed:
            [table] = self.ec2.describe_route_tables(filters={"vpc-id": [instance.vpc_id]})
            [route] = [route for route in table.routes if route.destination_cidr_block == "0.0.0.0/0"]
            assert route.gateway.vpc.id == instance.vpc_id
        self.disassociate(instance.id)
        return forward()

    def TerminateInstances(self, parameters: Json, forward: Forward) -> Response:
        for instance in parameters["InstanceIds"]:
            if self.launched.get(instance, {}).get("DisableApiTermination"):
                raise error(400, "OperationNotPermitted")
            self.lose_instance(instance)
        return Response(200, b"<TerminateInstancesResponse/>")

    def ReleaseAddress(self, parameters: Json, forward: Forward) -> Response:
        assert not any(a.instance for a in self.ec2.addresses if a.allocation_id == parameters["AllocationId"])
        return forward()

    def DeleteSecurityGroup(self, parameters: Json, forward: Forward) -> Response:
        assert all(parameters["GroupId"] not in launch["SecurityGroupIds"] for launch in self.launched.values())
        return forward()

    def CreateTargetGroup(self, parameters: Json, forward: Forward) -> Response:
        assert (parameters["HealthCheckProtocol"], parameters["HealthCheckPort"]) == ("HTTP", str(HEALTH_PORT))
        return forward()

    def CreateLoadBalancer(self, parameters: Json, forward: Forward) -> Response:
        """ELB returns the existing load balancer for a repeated request. moto creates another."""
        assert parameters["Type"] == "network"
        name = parameters["Name"]
        if all(balancer.name != name for balancer in self.elb.load_balancers.values()):
            self.created_balancers[name] = parameters, self.SetSubnets(parameters, forward)
        first, response = self.created_balancers[name]
        if first != parameters:
            raise error(400, "DuplicateLoadBalancerName", "elasticloadbalancing")
        return response

    def SetSubnets(self, parameters: Json, forward: Forward) -> Response:
        zones = [self.ec2.get_subnet(subnet).availability_zone for subnet in parameters["Subnets"]]
        assert len(zones) == len(set(zones)), "two subnets in one zone"
        return forward()

    def CreateListener(self, parameters: Json, forward: Forward) -> Response:
        [action] = parameters["DefaultActions"]
        assert self.elb.target_groups[action["TargetGroupArn"]].protocol == parameters["Protocol"]
        others = self.elb.load_balancers[parameters["LoadBalancerArn"]].listeners.values()
        if any(int(listener.port) == parameters["Port"] for listener in others):
            raise error(400, "DuplicateListener", "elasticloadbalancing")
        return forward()

    def DeleteListener(self, parameters: Json, forward: Forward) -> Response:
        """moto forgets to release the target group."""
        for listener in (other for other in self.listeners() if other.arn == parameters["ListenerArn"]):
            self.group_of(listener).load_balancer_arns.clear()
        return forward()

    def DeleteTargetGroup(self, parameters: Json, forward: Forward) -> Response:
        assert all(self.group_of(listener).arn != parameters["TargetGroupArn"] for listener in self.listeners())
        return forward()

    def CreateFileSystem(self, parameters: Json, forward: Forward) -> Response:
        assert parameters["Encrypted"] and parameters["ThroughputMode"] == "elastic"
        response = forward()
        if parameters.get("Backup"):
            self.backups[json.loads(response.body)["FileSystemId"]] = "ENABLED"
        return response

    def DescribeBackupPolicy(self, parameters: Json, forward: Forward) -> Response:
        if parameters["FileSystemId"] not in self.backups:
            raise error(404, "PolicyNotFound", "efs")
        return reply(200, {"BackupPolicy": {"Status": self.backups[parameters["FileSystemId"]]}})

    def PutBackupPolicy(self, parameters: Json, forward: Forward) -> Response:
        assert parameters["FileSystemId"] in self.efs.file_systems_by_id
        self.backups[parameters["FileSystemId"]] = parameters["BackupPolicy"]["Status"]
        return self.DescribeBackupPolicy(parameters, forward)

    def CreateMountTarget(self, parameters: Json, forward: Forward) -> Response:
        subnet = self.ec2.get_subnet(parameters["SubnetId"])
        assert self.ec2.get_vpc(subnet.vpc_id).enable_dns_hostnames in (True, "true")
        if any(target.subnet_id == subnet.id for target in self.efs.mount_targets_by_id.values()):
            raise error(409, "MountTargetConflict", "efs")
        return forward()

    def DeleteSubnet(self, parameters: Json, forward: Forward) -> Response:
        assert all(s.id != parameters["SubnetId"] for item in self.elb.load_balancers.values() for s in item.subnets)
        assert all(target.subnet_id != parameters["SubnetId"] for target in self.efs.mount_targets_by_id.values())
        return forward()

    def listeners(self) -> list[Any]:
        return [listener for balancer in self.elb.load_balancers.values() for listener in balancer.listeners.values()]

    def group_of(self, listener: Any) -> Any:
        return self.elb.target_groups[listener.default_actions[0].data["TargetGroupArn"]]

    def use_balancer_of_0_2(self) -> None:
        for group in self.elb.target_groups.values():
            group.attributes[CROSS_ZONE] = "true"
            group.attributes[TERMINATION] = "true"
            group.health_check_path = "/"

    def balancer(self) -> Json | None:
        for balancer in self.elb.load_balancers.values():
            groups = [self.group_of(listener) for listener in self.listeners()]
            assert all(group.attributes["preserve_client_ip.enabled"] == "true" for group in groups)
            # With preserved client addresses, connections through two zones could collide.
            assert all(group.attributes[CROSS_ZONE] != "true" for group in groups)
            for group in groups:
                # A stopping proxy must reset no connection, and affect no other port.
                assert group.protocol != "TCP" or group.attributes[TERMINATION] == "false"
                assert group.health_check_path == ("/" if int(group.port) in (80, 443) else "/node")
            [targets] = {tuple(sorted(target["Id"] for target in group.targets.values())) for group in groups}
            zones = {subnet.availability_zone for subnet in balancer.subnets}
            for launch in self.launched.values():
                assert self.ec2.get_subnet(launch["SubnetId"]).availability_zone in zones, "an unused target"
            ports = [f"{group.port}/{name}" for group in groups for name in group.protocol.lower().split("_")]
            return {"address": balancer.dns_name, "ports": ports, "targets": targets}
        return None

    def has_backups(self) -> bool:
        [system] = self.efs.file_systems_by_id
        return self.backups.get(system) == "ENABLED"

    def placement(self) -> list[str]:
        launches = sorted(self.launched.values(), key=lambda launch: ip_address(launch["PrivateIpAddress"]))
        return [f"{i['PrivateIpAddress']} {self.ec2.get_subnet(i['SubnetId']).availability_zone}" for i in launches]

    def switch_account(self, account: str) -> None:
        self.account = account

    def reject_blocks(self, count: int) -> None:
        self.rejected_blocks = count

    def is_protected(self, instance: str) -> bool:
        return self.launched[instance].get("DisableApiTermination", False)

    def add_network(self) -> str:
        before, vpc = self.resources(), self.ec2.create_vpc("192.168.0.0/16")
        vpc.enable_dns_hostnames = True
        for cidr in ["192.168.0.0/23", "192.168.8.0/24"]:
            self.public_subnet = self.ec2.create_subnet(vpc.id, cidr, availability_zone=f"{REGION}b").id
        self.borrowed = self.resources().keys() - before.keys()
        self.foreign |= self.borrowed
        return vpc.id

    def get_public_subnet(self) -> str:
        return self.public_subnet

    def copy_instance(self, instance: str) -> str:
        original = self.ec2.get_instance(instance)
        options = {"instance_type": "t3.medium", "is_instance_type_default": False, "region_name": REGION}
        [copy] = self.ec2.run_instances("ami-0", 1, None, [], subnet_id=original.subnet_id, **options).instances
        copy.add_tags({tag["key"]: tag["value"] for tag in original.get_tags()})
        self.foreign.add(copy.id)
        return copy.id

    def disk_types(self) -> list[str]:
        return [disk["Ebs"]["VolumeType"] for launch in self.launched.values() for disk in launch["BlockDeviceMappings"]]

    def tags(self) -> dict[str, dict[str, str]]:
        # A VPC comes with a route table and a default group. moto drops the tags of snapshots.
        owned = {group for launch in self.launched.values() for group in launch["SecurityGroupIds"]}
        kinds = ("address", "disk", "gateway", "image", "instance", "network", "subnet")
        owned |= {key for key, kind in self.resources().items() if kind in kinds} - self.foreign
        balancing = [*self.elb.load_balancers, *self.elb.target_groups, *(item.arn for item in self.listeners())]
        tags = {key: dict(self.ec2.tags[key]) for key in owned}
        tags |= {key: self.efs.tagging_service.get_tag_dict_for_resource(key) for key in self.efs.file_systems_by_id}
        return tags | {arn: self.elb.tagging_service.get_tag_dict_for_resource(arn) for arn in balancing}

    def disassociate(self, instance: str) -> None:
        for address in self.ec2.addresses:
            if address.instance and address.instance.id == instance:
                self.ec2.disassociate_address(association_id=address.association_id)

    def lose_instance(self, instance: str) -> None:
        if launch := self.launched.pop(instance, None):
            self.disassociate(instance)
            self.ec2.terminate_instances([instance])
            self.ec2.get_subnet(launch["SubnetId"]).del_subnet_ip(launch["PrivateIpAddress"])
        elif instance in self.foreign:
            self.ec2.terminate_instances([instance])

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
            "balancer": self.elb.load_balancers,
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
            "target group": self.elb.target_groups,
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
                if rule.ip_protocol != "icmp"
            ],
        }

    def describe_instance(self, instance: str, launch: Json) -> Json:
        addresses = (a.public_ip for a in self.ec2.addresses if a.instance and a.instance.id == instance)
        devices = self.ec2.get_instance(instance).block_device_mapping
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
                    "gib": self.ec2.get_volume(devices[disk["DeviceName"]].volume_id).size,
                    "key": disk["Ebs"]["KmsKeyId"] if disk["Ebs"].get("Encrypted") else None,
                }
                for disk in launch["BlockDeviceMappings"]
            ],
        }
