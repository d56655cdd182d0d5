"""The OpenStack fake with Debian's Keystone and Glance, and with compute requests checked against Nova's schemas."""

import base64
import json
import os
import runpy
import sqlite3
import subprocess
import sys
from pathlib import Path

# Importing Nova would otherwise replace this process's threads with green threads.
os.environ["OS_NOVA_DISABLE_EVENTLET_PATCHING"] = "1"

import nova
import openstack_fake
from emulator import Json, Request, Response
from nova.api.validation.validators import _SchemaValidator
from openstack_fake import PASSWORD, REGION, SERVICES
from service import Service

# Importing the module would load all of Nova's API.
SCHEMAS = runpy.run_path(f"{nova.__path__[0]}/api/openstack/compute/schemas/servers.py")
GROUP_SCHEMAS = runpy.run_path(f"{nova.__path__[0]}/api/openstack/compute/schemas/server_groups.py")
BODY_SCHEMAS = {"server": SCHEMAS["create_v267"], "resize": SCHEMAS["resize"], "server_group": GROUP_SCHEMAS["create_v264"]}
KEYSTONE = "http://127.0.0.1:5000/v3"
FILES = {
    "keystone.conf": """
[database]
connection = sqlite:///{directory}/keystone.db
sqlite_synchronous = false
[identity]
password_hash_rounds = 4
[fernet_tokens]
key_repository = {directory}/keys
[fernet_receipts]
key_repository = {directory}/keys
""",
    "glance.conf": """
[DEFAULT]
bind_host = 127.0.0.1
workers = 0
limit_param_default = 2
[database]
connection = sqlite:///{directory}/glance.db
sqlite_synchronous = false
[glance_store]
filesystem_store_datadir = {directory}
[paste_deploy]
config_file = {directory}/paste.ini
[keystone_authtoken]
www_authenticate_uri = {keystone}
auth_url = {keystone}
interface = public
auth_type = password
username = admin
password = {password}
project_name = admin
user_domain_id = default
project_domain_id = default
""",
    "paste.ini": """
[pipeline:glance-api]
pipeline = token context versions
[filter:token]
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
[filter:context]
paste.filter_factory = glance.api.middleware.context:ContextMiddleware.factory
[composite:versions]
paste.composite_factory = glance.api:root_app_factory
/v2 = v2
[app:v2]
paste.app_factory = glance.api.v2.router:API.factory
""",
}


class Cloud(openstack_fake.Cloud):
    def __init__(self, directory: Path) -> None:
        super().__init__(directory)
        for name, text in FILES.items():
            (directory / name).write_text(text.format(directory=directory, keystone=KEYSTONE, password=PASSWORD))
        (directory / "keys").mkdir(0o700)
        (directory / "keys/0").write_bytes(base64.urlsafe_b64encode(os.urandom(32)))
        # Keystone leaves read transactions open, which would otherwise block its writes.
        sqlite3.connect(directory / "keystone.db").execute("PRAGMA journal_mode = WAL").connection.close()
        self.manage("keystone", "db_sync")
        self.manage("keystone", "bootstrap", "--bootstrap-password", PASSWORD, "--bootstrap-public-url", KEYSTONE)
        self.manage("glance", "db_sync")
        os.environ["OS_KEYSTONE_CONFIG_FILES"] = f"{directory}/keystone.conf"
        self.keystone = Service(directory, 5000, ["keystone-wsgi-public", "--host", "127.0.0.1", "--port", "5000"])
        self.glance = Service(directory, 9292, self.command("glance", "api"))
        self.headers = {"Content-Type": "application/json"}
        self.create_account()

    def command(self, service: str, program: str) -> list[str]:
        code = f"from {service}.cmd.{program} import main; main()"
        return [sys.executable, "-c", code, "--config-file", f"{self.directory}/{service}.conf"]

    def manage(self, service: str, *arguments: str) -> None:
        result = subprocess.run([*self.command(service, "manage"), *arguments], input="", capture_output=True, text=True)
        assert result.returncode == 0, result.stdout + result.stderr

    def call(self, service: Service, method: str, target: str, body: Json | None = None) -> Response:
        response = service.send(method, target, self.headers, json.dumps(body).encode() if body else b"")
        assert response.status < 300, response
        return response

    def log_in(self, user: str, project: str) -> None:
        domain = {"domain": {"id": "default"}}
        identity = {"methods": ["password"], "password": {"user": {"name": user, "password": PASSWORD, **domain}}}
        body = {"auth": {"identity": identity, "scope": {"project": {"name": project, **domain}}}}
        response = self.call(self.keystone, "POST", "/v3/auth/tokens", body)
        self.headers["X-Auth-Token"] = response.headers["X-Subject-Token"]

    def create(self, kind: str, below: str = "", **fields: str) -> str:
        return json.loads(self.call(self.keystone, "POST", f"/v3{below}/{kind}s", {kind: fields}).body)[kind]["id"]

    def create_account(self) -> None:
        """The catalog, and a user with only the role `member`."""
        self.log_in("admin", "admin")
        self.create("region", id=REGION)
        for name, path in SERVICES.items():
            service = self.create("service", type=name)
            self.create("endpoint", service_id=service, interface="public", region_id=REGION, url=self.url + path)
        self.project = self.create("project", name="site", domain_id="default")
        user = self.create("user", name="hive", password=PASSWORD, domain_id="default")
        [role] = json.loads(self.call(self.keystone, "GET", "/v3/roles?name=member").body)["roles"]
        self.call(self.keystone, "PUT", f"/v3/projects/{self.project}/users/{user}/roles/{role['id']}")
        self.log_in("hive", "site")
        self.credential = self.create("application_credential", f"/users/{user}", name="hive", secret=PASSWORD)

    def reset(self) -> None:
        super().reset()
        for key in self.images():
            self.call(self.glance, "DELETE", f"/v2/images/{key}")

    def identity(self, request: Request) -> Response:
        return self.keystone.send("POST", request.target.removeprefix("/identity"), dict(request.headers), request.body)

    def images(self) -> dict[str, Json]:
        images = json.loads(self.call(self.glance, "GET", "/v2/images?limit=100").body)["images"]
        return {image["id"]: image for image in images}

    def image(self, request: Request, path: list[str]) -> Response:
        target = request.target.removeprefix("/image")
        return self.glance.send(request.method, target, dict(request.headers), request.body)

    def compute(self, request: Request, path: list[str]) -> Response:
        body = json.loads(request.body or "{}")
        # Nova has no schema for actions without arguments.
        for key in body.keys() & BODY_SCHEMAS.keys():
            _SchemaValidator(BODY_SCHEMAS[key]).validate(body)
        if path == ["servers", "detail"]:
            assert request.query.keys() <= SCHEMAS["query_params_v266"]["properties"].keys()
        return super().compute(request, path)
