"""The Azure fake with Azurite as its blob store, and with every exchange checked against the generated clients."""

import base64
import hmac
import os
import sys
from functools import partial
from pathlib import Path
from urllib.parse import urlencode

import azure_fake
import azure_model
from azure.core.pipeline.policies import HeadersPolicy
from azure.mgmt.compute import ComputeManagementClient
from azure.mgmt.network import NetworkManagementClient
from azure_resources import MIB, REGION, SUBSCRIPTION
from emulator import Json, Request, Response
from service import Service

ACCOUNT, KEY = "hive", b"test"


class Cloud(azure_fake.Cloud):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        os.environ["AZURITE_ACCOUNTS"] = f"{ACCOUNT}:{base64.b64encode(KEY).decode()}"
        program = f"{sys.prefix}/node_modules/.bin/azurite-blob"
        self.azurite = Service(directory, 10000, [program, "--inMemoryPersistence", "--disableTelemetry", "--silent"])
        self.storage("PUT", "", {"restype": "container"}, {})

    def storage(self, method: str, blob: str, query: Json, headers: Json, body: bytes = b"") -> bytes:
        """Sends a request with an account SAS."""
        sas = {"sp": "rwc", "ss": "b", "srt": "co", "se": "2099-01-01T00:00:00Z", "sv": "2019-12-12"}
        signed = "{account}\n{sp}\n{ss}\n{srt}\n\n{se}\n\n\n{sv}\n".format(account=ACCOUNT, **sas)
        sas["sig"] = base64.b64encode(hmac.digest(KEY, signed.encode(), "sha256")).decode()
        response = self.azurite.send(method, f"/{ACCOUNT}/disks{blob}?{urlencode(query | sas)}", headers, body)
        assert response.status < 300, response
        return response.body

    def create_blob(self, name: str, size: int) -> None:
        self.storage("PUT", f"/{name}", {}, {"x-ms-blob-type": "PageBlob", "x-ms-blob-content-length": size})

    def write_blob(self, name: str, request: Request) -> None:
        self.storage(request.method, f"/{name}", request.query, dict(request.headers), request.body)

    def read_blob(self, name: str) -> bytes:
        return self.storage("GET", f"/{name}", {}, {})

    def dispatch(self, request: Request, path: str) -> Response:
        return azure_model.check(request, partial(super().dispatch, request, path))

    def run_generated_clients(self, group: str) -> list[str]:
        """Runs Azure's pagers and pollers against the fake: deallocates all VMs, and returns their addresses."""
        policy = HeadersPolicy({"Authorization": f"Bearer {self.new_token()}"})
        compute, network = (
            client(object(), SUBSCRIPTION.split("/")[2], self.url, authentication_policy=policy, polling_interval=0)
            for client in (ComputeManagementClient, NetworkManagementClient)
        )
        source = {"createOption": "Upload", "uploadSizeBytes": 20 * MIB + 512}
        disk = {"location": REGION, "properties": {"hyperVGeneration": "V2", "creationData": source}}
        # main.py holds the lock, which these requests need.
        self.lock.release()
        try:
            assert compute.disks.begin_create_or_update(group, "probe", disk).result().disk_state == "ReadyToUpload"
            access = compute.disks.begin_grant_access(group, "probe", {"access": "Write", "durationInSeconds": 60})
            assert "/blob/" in access.result().access_sas
            compute.disks.begin_revoke_access(group, "probe").result()
            compute.disks.begin_delete(group, "probe").result()
            for vm in compute.virtual_machines.list(group):
                compute.virtual_machines.begin_deallocate(group, vm.name).result()
            return [address.ip_address for address in network.public_ip_addresses.list(group)]
        finally:
            self.lock.acquire()
