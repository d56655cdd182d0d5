"""Routes and validates Google API requests with the discovery documents."""

import json
import re
from dataclasses import dataclass
from importlib.resources import files
from typing import Any
from urllib.parse import parse_qsl, urlsplit

from emulator import Json, Request, Response

DOCUMENTS = {
    api: json.loads((files("googleapiclient") / f"discovery_cache/documents/{api}.v1.json").read_bytes())
    for api in ["cloudresourcemanager", "compute", "file", "storage"]
}
TYPES = {"object": dict, "array": list, "string": str, "integer": int, "number": float, "boolean": bool}


@dataclass
class Decoded:
    # For example `compute.instances.insert`.
    method: str
    path: str
    parameters: dict[str, str]
    body: Json
    response_schema: Json


def error(status: int, reason: str, message: str = "emulated") -> Response:
    details = {"code": status, "message": message, "errors": [{"reason": reason, "message": message}]}
    return Response(status, json.dumps({"error": details}).encode())


def validate(method: str, schema: Json, value: Any, place: str, is_request: bool = True) -> None:
    assert not (is_request and schema.get("readOnly")), f"{place} is output only"
    schema = DOCUMENTS[method.split(".")[0]]["schemas"].get(schema.get("$ref"), schema)
    assert type(value) is TYPES[schema["type"]], f"{place} is not of type {schema['type']}"
    assert value in schema.get("enum", [value]), f"{place}: {value}"
    if pattern := r"-?\d+" if schema.get("format") == "int64" else schema.get("pattern"):
        # The pattern of a list applies to its items.
        assert all(re.fullmatch(pattern, text) for text in (value if type(value) is list else [value])), place
    if isinstance(value, list):
        for item in value:
            validate(method, schema["items"], item, place, is_request)
    if isinstance(value, dict):
        properties = schema.get("properties", {})
        for name, member in properties.items():
            required = is_request and method in member.get("annotations", {}).get("required", [])
            assert name in value or not required, f"{place}.{name} is required"
        for name, item in value.items():
            member = properties.get(name, schema.get("additionalProperties"))
            assert member, f"{place}.{name} is unknown"
            validate(method, member, item, f"{place}.{name}", is_request)
        for label in value.get("labels", {}).items():
            assert all(re.fullmatch(r"[a-z0-9_-]{1,63}", part) for part in label), label


def methods(parent: Json) -> list[Json]:
    nested = (method for resource in parent.get("resources", {}).values() for method in methods(resource))
    return [*parent.get("methods", {}).values(), *nested]


def routes() -> list[tuple[list[str], Json]]:
    found = []
    for document in DOCUMENTS.values():
        for method in methods(document):
            upload = method.get("mediaUpload", {}).get("protocols", {}).get("simple", {})
            path = document["basePath"] + method["path"] if document["basePath"] else "/" + method["flatPath"]
            found.append((upload.get("path", path).split("/"), method))
    return found


ROUTES = routes()


def decode(request: Request) -> Decoded:
    url = urlsplit(request.target)
    segments = url.path.split("/")
    [(template, method)] = [
        (template, method)
        for template, method in ROUTES
        if (method["httpMethod"], len(template)) == (request.method, len(segments))
        and all(part == segment or part.startswith("{") for part, segment in zip(template, segments))
        and template[-1].partition(":")[2] == segments[-1].partition(":")[2]
    ]
    assert request.method != "POST" or "Content-Length" in request.headers
    name = method["id"].replace(".projects.locations", "")
    parameters = {part[1:-1]: segment for part, segment in zip(template, segments) if part.startswith("{")}
    if "{+" in method["path"]:
        parameters = re.fullmatch(re.sub(r"{\+(\w+)}", r"(?P<\1>.+)", method["path"]), url.path[1:]).groupdict()
    elif name.endswith(".testIamPermissions"):
        parameters = {"resource": segments[-1].split(":")[0]}
    parameters.update(parse_qsl(url.query, keep_blank_values=True))
    known = {**DOCUMENTS[name.split(".")[0]]["parameters"], **method["parameters"]}
    # The document recommends this parameter without listing it. Google's reference and client libraries have it.
    if "`returnPartialSuccess`" in method["description"]:
        known["returnPartialSuccess"] = {"type": "boolean"}
    assert all(key in parameters for key, schema in known.items() if schema.get("required"))
    for key, text in parameters.items():
        validate(name, known[key], text if known[key]["type"] == "string" else json.loads(text), key)
    body = {}
    if parameters.get("uploadType") != "media" and ("request" in method or request.body):
        body = json.loads(request.body)
        validate(name, method["request"], body, name)
    return Decoded(name, url.path.split("/v1/")[1], parameters, body, method.get("response", {}))
