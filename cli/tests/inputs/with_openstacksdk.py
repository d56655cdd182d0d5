"""Compares the login requests of hive and openstacksdk."""

import json
import sys
from http.server import BaseHTTPRequestHandler

from differential import HIVE, Case, certificates, compare, inventory, serve

URL = "http://127.0.0.1:5000/v3"
LOGIN = f"auth_url: '{URL}', username: alice, password: secret, project_name: shop"
USER = f"{LOGIN}, user_domain_name: corp, project_domain_name: corp"
TLS = USER.replace(URL, "https://localhost:5443/v3")
CAS = certificates()
logins: list[object] = []


def cloud(entry: str, name: str = "clouds.yaml", refusal: str | None = None, **files: str) -> Case:
    texts = {name: entry} | {f"{stem}.yaml": text for stem, text in files.items()}
    return Case(CAS | {name: f"clouds: {{a: {{{text}}}}}" for name, text in texts.items()}, {"OS_CLOUD": "a"}, refusal)


OPENRC = {"OS_AUTH_URL": URL, "OS_USERNAME": "bob", "OS_PASSWORD": "a 'b' #c", "OS_PROJECT_NAME": "shop"}
TOKEN = {"auth_type": "v3token", "auth": {"auth_url": URL, "token": "t", "project_id": "p"}}
CASES = {
    "password": cloud(f"auth: {{{USER}}}"),
    "in the home directory": cloud(f"auth: {{{USER}}}", ".config/openstack/clouds.yml"),
    "as JSON": Case({"clouds.json": json.dumps({"clouds": {"a": TOKEN}})}, {"OS_CLOUD": "a"}),
    "values of the region": cloud(
        f"auth: {{{USER}}}, regions: [{{name: a, values: {{auth: {{project_name: east}}}}}}, b]"
    ),
    "beside auth": cloud(f"auth: {{{LOGIN}}}, user_domain_name: corp, project-domain-name: other"),
    "default domain": cloud(f"auth: {{{LOGIN}, default_domain_name: corp}}"),
    "one domain for both": cloud(f"auth: {{{LOGIN}, domain_name: corp}}"),
    "domain IDs": cloud(f"auth: {{{LOGIN}, user_domain_id: u, project_domain_id: p}}"),
    "empty ID": cloud(f"auth: {{{USER}, project_id: ''}}"),
    "ID and name": cloud(f"auth: {{{USER}, project_id: p}}"),
    "tenant": cloud(f"auth: {{{USER.replace('project_name', 'tenant_name')}}}"),
    "duplicate key": cloud(f"auth: {{{USER}, username: bob}}"),
    "secure.yaml": cloud(f"auth: {{{USER}}}", secure="auth: {password: other}"),
    "only secure.yaml": cloud(f"auth: {{{USER}}}", "secure.yaml"),
    "token": cloud(f"auth_type: token, auth: {{auth_url: '{URL}', token: t, project_id: p}}"),
    "application credential": cloud(
        "auth_type: v3applicationcredential, "
        f"auth: {{auth_url: '{URL}', application_credential_id: i, application_credential_secret: s}}"
    ),
    "openrc": Case({}, OPENRC | {"OS_USER_DOMAIN_NAME": "corp", "OS_PROJECT_DOMAIN_ID": "p"}),
    "cacert": cloud(f"auth: {{{TLS}}}, cacert: ca.pem"),
    "verify off": cloud(f"auth: {{{TLS}}}, verify: false"),
    "insecure": cloud(f"auth: {{{TLS}}}, insecure: true"),
    "invalid CA": cloud(f"auth: {{{TLS}}}, cacert: other.pem"),
    "invalid without a CA": cloud(f"auth: {{{TLS}}}"),
    "invalid name": Case({"clouds.yaml": f"clouds: {{a: {{auth: {{{USER}}}}}}}"}, {"OS_CLOUD": "b"}),
    "trust": cloud(
        f"auth: {{auth_url: '{URL}', user_id: u, password: secret, trust_id: t}}", refusal="`auth.trust_id`"
    ),
}


def record(request: BaseHTTPRequestHandler, body: bytes) -> None:
    if request.command == "POST":
        logins.append((request.path, json.loads(body)))


def tool(case: Case) -> object:
    logins.clear()
    case.run(sys.executable, "-c", "import openstack; openstack.connect().authorize()")
    return next(iter(logins), None)


def hive(case: Case) -> tuple[object, str]:
    logins.clear()
    output = case.run(HIVE, "publish", "-C", more=inventory("provider: openstack, instance_type: a")).stderr
    return next(iter(logins), None), output


serve(5000, record, 401)
serve(5443, record, 401, tls=True)
# Here openstacksdk takes the first region. hive has always taken `region_name`.
assert "the first of `regions`" in hive(cloud(f"auth: {{{USER}}}, region_name: b, regions: [a, b]"))[1]
compare(CASES, tool, hive)
