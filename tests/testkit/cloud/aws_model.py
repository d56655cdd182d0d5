"""Decodes and validates AWS requests with botocore's API models and signer."""

import base64
import json
import re
from typing import Any
from urllib.parse import parse_qsl

import botocore.session
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.model import ServiceModel, Shape
from botocore.validate import validate_parameters
from emulator import Json, Request

REGION = "us-east-1"
CREDENTIALS = Credentials("test-key-id", "test-secret")
NAMES = ["ec2", "ebs", "efs", "elbv2", "service-quotas", "sts"]
MODELS = {model.signing_name: model for model in map(botocore.session.get_session().get_service_model, NAMES)}
EC2 = MODELS["ec2"]


def is_signed(request: Request, service: str) -> bool:
    fields = dict(re.findall(r"(\w+)=([^, ]+)", request.headers["Authorization"]))
    headers = {name: request.headers[name] for name in fields["SignedHeaders"].split(";")}
    signed = AWSRequest(request.method, f"http://{headers['host']}{request.target}", headers, request.body)
    signed.context["timestamp"] = headers["x-amz-date"]
    auth = SigV4Auth(CREDENTIALS, service, REGION)
    signature = auth.signature(auth.string_to_sign(signed, auth.canonical_request(signed)), signed)
    return (fields["Credential"], fields["Signature"]) == (auth.scope(signed), signature)


def scalar(shape: Shape, text: str) -> Any:
    if shape.type_name == "blob":
        return base64.b64decode(text, validate=True)
    return text if shape.type_name == "string" else json.loads(text)


def from_query(shape: Shape, prefix: str, query: dict[str, str], lists: str) -> Any:
    """Removes the parameters below `prefix` from `query` and returns their value."""
    if not any(f"{key}.".startswith(prefix) for key in query):
        return None
    if shape.type_name == "list":
        items: list[Any] = []
        while (item := from_query(shape.member, f"{prefix}{lists}{len(items) + 1}.", query, lists)) is not None:
            items.append(item)
        return items
    if shape.type_name != "structure":
        return scalar(shape, query.pop(prefix[:-1]))
    members = {}
    for name, member in shape.members.items():
        key = member.serialization.get("queryName") or member.serialization.get("name", name)
        if (value := from_query(member, f"{prefix}{key[0].upper()}{key[1:]}.", query, lists)) is not None:
            members[name] = value
    return members


def check_limits(shape: Shape, value: Any) -> None:
    """Checks what botocore leaves to the server."""
    limits = shape.metadata
    assert value in limits.get("enum", [value]), f"{shape.name}: {value}"
    if "max" in limits:
        assert (value if isinstance(value, int) else len(value)) <= limits["max"], shape.name
    # Python has no Unicode property classes.
    if "pattern" in limits and r"\p{" not in limits["pattern"]:
        assert re.search(limits["pattern"], value), f"{shape.name}: {value}"
    if shape.type_name == "structure":
        for name, member in value.items():
            check_limits(shape.members[name], member)
    elif shape.type_name == "list":
        for item in value:
            check_limits(shape.member, item)


def validated(shape: Shape, parameters: Json) -> Json:
    validate_parameters(parameters, shape)
    check_limits(shape, parameters)
    for name in (item["Name"] for item in parameters.get("Filters", [])):
        assert f"<code>{name.split(':')[0]}" in shape.members["Filters"].documentation, name
    return parameters


def decode(model: ServiceModel, request: Request) -> tuple[str, Json]:
    if model.protocol == "rest-json":
        return decode_rest(model, request)
    if "X-Amz-Target" in request.headers:
        prefix, name = request.headers["X-Amz-Target"].split(".")
        assert prefix == model.metadata["targetPrefix"]
        assert request.headers["Content-Type"] == f"application/x-amz-json-{model.metadata['jsonVersion']}"
        return name, validated(model.operation_model(name).input_shape, json.loads(request.body))
    query = dict(parse_qsl(request.body.decode(), keep_blank_values=True))
    operation = model.operation_model(query.pop("Action"))
    assert query.pop("Version") == model.api_version
    parameters = from_query(operation.input_shape, "", query, "" if model is EC2 else "member.") or {}
    assert not query, f"unknown parameters: {query}"
    return operation.name, validated(operation.input_shape, parameters)


def decode_rest(model: ServiceModel, request: Request) -> tuple[str, Json]:
    for operation in map(model.operation_model, model.operation_names):
        path = re.fullmatch(re.sub(r"{(\w+)}", r"(?P<\1>[^/]+)", operation.http["requestUri"]), request.path)
        if not path or operation.http["method"] != request.method:
            continue
        shape = operation.input_shape
        payload = shape.serialization.get("payload")
        parameters = {payload: request.body} if payload else json.loads(request.body or "{}")
        sources = {"uri": path.groupdict(), "header": request.headers, "querystring": request.query}
        for name, member in shape.members.items():
            source = sources.get(member.serialization.get("location"))
            if source and member.serialization["name"] in source:
                parameters[name] = scalar(member, source[member.serialization["name"]])
        return operation.name, validated(shape, parameters)
    raise AssertionError(f"unknown {model.service_name} operation")
