"""Validates Resource Manager requests and responses with Azure's generated Python clients."""

import inspect
import json
import re
from collections.abc import Callable
from enum import Enum
from functools import cache
from importlib import import_module
from typing import Any, Literal, Union, get_args, get_origin, get_type_hints
from urllib.parse import urlsplit

from emulator import Request, Response

# By the last fixed segment of the path: the model, and the one for PATCH if it differs.
MODELS = {
    "availabilitysets": ["AvailabilitySet"],
    "begingetaccess": ["GrantAccessData"],
    "disks": ["Disk", "DiskUpdate"],
    "galleries": ["Gallery"],
    "images": ["GalleryImage"],
    "instanceview": ["VirtualMachineInstanceView"],
    "loadbalancers": ["LoadBalancer"],
    "networkinterfaces": ["NetworkInterface"],
    "networksecuritygroups": ["NetworkSecurityGroup"],
    "publicipaddresses": ["PublicIPAddress"],
    "resourcegroups": ["ResourceGroup"],
    "resources": ["GenericResourceExpanded"],
    "retrievebootdiagnosticsdata": ["RetrieveBootDiagnosticsDataResult"],
    "securityrules": ["SecurityRule"],
    "shares": ["FileShare"],
    "skus": ["ResourceSku"],
    "storageaccounts": ["StorageAccount", "StorageAccountUpdateParameters"],
    "subnets": ["Subnet"],
    "usages": ["Usage"],
    "versions": ["GalleryImageVersion"],
    "virtualmachines": ["VirtualMachine", "VirtualMachineUpdate"],
    "virtualnetworks": ["VirtualNetwork"],
}


@cache
def routes(package: str) -> list[tuple[str, str, Callable[..., Any]]]:
    """The method, path pattern and builder of each request that a client can send."""
    found = []
    for name, build in vars(import_module(f"{package}.operations._operations")).items():
        if name.startswith("build_"):
            strings = [value for value in build.__code__.co_consts if isinstance(value, str)]
            methods = {"GET", "PUT", "POST", "PATCH", "DELETE"}.intersection(strings)
            paths = [re.sub(r"{\w+}", "[^/]+", text) for text in strings if text.startswith("/subscriptions/")]
            found += [(method, path, build) for method in methods for path in paths]
    return found


@cache
def fields(model: type) -> dict[str, tuple[Any, bool]]:
    """The type of each JSON member, and whether a request may set it."""
    model()
    hints = get_type_hints(model, localns={"_models": import_module(model.__module__.rsplit(".", 1)[0])})
    members = model._attr_to_rest_field.items()
    return {field._rest_name: (hints[name], field._visibility != ["read"]) for name, field in members}


def validate(hint: Any, value: Any, place: str, is_request: bool) -> None:
    origin, arguments = get_origin(hint), [argument for argument in get_args(hint) if argument is not type(None)]
    if origin is Union:
        # An enumeration is declared as `Union[str, Enum]`.
        validate(arguments[-1], value, place, is_request)
    elif origin in (list, dict):
        assert type(value) is origin, place
        for item in value if origin is list else value.values():
            validate(arguments[-1], item, place, is_request)
    elif origin is Literal:
        assert value in arguments, f"{place}: {value}"
    elif hint.__name__ == "VirtualMachineSizeTypes":
        # This enumeration is deprecated and lacks newer sizes.
        validate(str, value, place, is_request)
    elif issubclass(hint, Enum):
        assert value in [member.value for member in hint], f"{place}: {value}"
    elif hint in (str, int, bool):
        assert type(value) is hint, f"{place}: {value}"
    else:
        assert value.keys() <= fields(hint).keys(), f"{place} has no {value.keys() - fields(hint).keys()}"
        for name, (member, is_writable) in fields(hint).items():
            if name in value:
                assert is_writable or not is_request, f"{place}.{name} is read-only"
                validate(member, value[name], f"{place}.{name}", is_request)
            elif is_request and is_writable:
                assert type(None) in get_args(member), f"{place}.{name} is required"


def check(request: Request, execute: Callable[[], Response]) -> Response:
    """Checks the request, executes it, and checks the fake's response."""
    provider = re.search(r"/providers/Microsoft\.(\w+)", request.path)
    package = "azure.mgmt." + (provider[1].lower() if provider else "resource.resources")
    kind = request.path.lower().split("/")[1::2][-1]
    [build] = (
        build
        for method, path, build in routes(package)
        if method == request.method and f"/{kind}" in path.lower() and re.fullmatch(path, request.path, re.IGNORECASE)
    )
    parameters = inspect.signature(build).parameters
    generated = build(*["x" for p in parameters.values() if p.kind is p.POSITIONAL_OR_KEYWORD])
    assert urlsplit(generated.url).query == f"api-version={request.query['api-version']}", generated.url
    assert all(key.lstrip("$") in parameters for key in request.query.keys() - {"api-version", "$skiptoken"})
    models = import_module(f"{package}.models")
    if request.body:
        name = MODELS[kind][-1 if request.method == "PATCH" else 0]
        name += "CreateParameters" if name == "StorageAccount" else ""
        body = json.loads(request.body)
        # A resource that is sent back as it was read may keep its read-only members.
        validate(getattr(models, name), body, name, is_request="etag" not in body)
    response = execute()
    if response.body:
        body, name = json.loads(response.body), MODELS[kind][0]
        for item in body.get("value", [body]):
            validate(getattr(models, name), item, name, is_request=False)
    return response
