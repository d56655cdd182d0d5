"""Compares the key with which hive and botocore sign, and the servers that they trust."""

import sys
from http.server import BaseHTTPRequestHandler

from differential import HIVE, Case, certificates, compare, inventory, serve

CALL = "import botocore.session as s; s.get_session().create_client('sts', 'us-east-1').get_caller_identity()"
PLAIN, TLS = "http://127.0.0.1:5000", "https://localhost:5443"
CAS = certificates()
signers: list[object] = []


def keys(name: str) -> str:
    return f"aws_access_key_id = {name}\naws_secret_access_key = secret\n"


def files(credentials: str = "", config: str = "", url: str = PLAIN, **environment: str) -> Case:
    process = """#!/bin/sh\necho '{"Version": 1, "AccessKeyId": "PROCESS", "SecretAccessKey": "s"}'"""
    texts = {".aws/credentials": credentials, ".aws/config": config, "process": process, "elsewhere": TWO.lower()}
    return Case(CAS | texts, {"AWS_ENDPOINT_URL": url, "AWS_MAX_ATTEMPTS": "1", **environment})


DEFAULT = f"[default]\n{keys('DEFAULT')}"
TWO = f"{DEFAULT}[named]\n{keys('NAMED')}"
CASES = {
    "default": files(TWO),
    "AWS_PROFILE": files(TWO, AWS_PROFILE="named"),
    "AWS_DEFAULT_PROFILE": files(TWO, AWS_DEFAULT_PROFILE="named"),
    "both profile variables": files(TWO, AWS_PROFILE="named", AWS_DEFAULT_PROFILE="named"),
    "keys in the environment": files(TWO, AWS_PROFILE="named", AWS_ACCESS_KEY_ID="ENV", AWS_SECRET_ACCESS_KEY="s"),
    "another file": files(TWO, AWS_SHARED_CREDENTIALS_FILE="~/elsewhere"),
    "capital keys": files(DEFAULT.replace("aws_access_key_id", "AWS_ACCESS_KEY_ID")),
    "comments": files(f"# a\n[default] ; b\n; c\n\n{keys('COMMENTED')}"),
    "session token": files(f"{DEFAULT}aws_session_token = a/b+c==\n"),
    "nested block": files(config=f"[default]\ns3 =\n  addressing_style = path\n{keys('NESTED')}"),
    "keys in the config": files(DEFAULT, f"[profile named]\n{keys('CONFIG')}", AWS_PROFILE="named"),
    "keys in both files": files(DEFAULT, f"[default]\n{keys('CONFIG')}"),
    "credential_process": files(config="[default]\ncredential_process = ./process\n"),
    "invalid profile name": files(DEFAULT, AWS_PROFILE="absent"),
    "invalid section in the config": files(DEFAULT, f"[named]\n{keys('CONFIG')}", AWS_PROFILE="named"),
    "invalid line": files(f"{DEFAULT}word\n"),
    "invalid without a secret": files("[default]\naws_access_key_id = A\n"),
    "AWS_CA_BUNDLE": files(DEFAULT, url=TLS, AWS_CA_BUNDLE="ca.pem"),
    "ca_bundle": files(DEFAULT, "[default]\nca_bundle = ca.pem\n", TLS),
    "ca_bundle of the profile": files(
        TWO, "[default]\nca_bundle = other.pem\n[profile named]\nca_bundle = ca.pem\n", TLS, AWS_PROFILE="named"
    ),
    "AWS_CA_BUNDLE first": files(DEFAULT, "[default]\nca_bundle = other.pem\n", TLS, AWS_CA_BUNDLE="ca.pem"),
    "invalid CA": files(DEFAULT, url=TLS, AWS_CA_BUNDLE="other.pem"),
    "invalid CA of another profile": files(TWO, "[default]\nca_bundle = ca.pem\n", TLS, AWS_PROFILE="named"),
}


def record(request: BaseHTTPRequestHandler, _: bytes) -> None:
    key = request.headers["Authorization"].split("Credential=")[1].split("/")[0]
    signers.append((key, request.headers["X-Amz-Security-Token"]))


def tool(case: Case) -> object:
    signers.clear()
    case.run(sys.executable, "-c", CALL)
    return next(iter(signers), None)


def hive(case: Case) -> tuple[object, str]:
    signers.clear()
    site = inventory("provider: aws, region: us-east-1, instance_type: a")
    output = case.run(HIVE, "build-infra", "-C", more=site).stderr
    return next(iter(signers), None), output


serve(5000, record, 403)
serve(5443, record, 403, tls=True)
# Here botocore takes AWS_DEFAULT_PROFILE. hive has always taken the other, like the SDK for Rust.
signer, warning = hive(files(TWO, AWS_PROFILE="default", AWS_DEFAULT_PROFILE="named"))
assert signer == ("DEFAULT", None) and "ignoring AWS_DEFAULT_PROFILE" in warning, warning
compare(CASES, tool, hive)
