"""Gives a stack of the site every key and value form of the schema that is built into Docker Compose.

If Docker Compose accepts a form, hive must report it with advice, or plan it as it plans the output of
`docker compose config`. Each key must be reported, change the plan, or be listed here as irrelevant.
"""

import copy
import json
import re
import shutil
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import cache
from pathlib import Path
from typing import Any

from differential import HIVE, Case

# Keys, with all below them, that do not affect a deployed Linux container.
IRRELEVANT = r"""(name|version|include\.(env_file|project_directory)|networks\.front\.enable_ipv4
    |services\.web\.(attach|credential_spec|develop|expose|isolation|pull_policy|pull_refresh_after
        |build\.cache_(from|to)|depends_on\.db\.(required|restart)|env_file\.required
        |volumes\.(consistency|bind\.(create_host_path|selinux))|ports\.(name|app_protocol)))\b"""
# Objects that hive reports or ignores as a whole.
WHOLE = r"(develop|blkio_config|credential_spec|provider|devices|gpus|models(\.model)?|_start|pre_stop|build\.\w+)"
# Messages that mean that hive does not know a key or a form.
UNKNOWN = r"unknown key|has to be|is not a valid|is the (text|number|boolean)|is a (list|mapping)|is nothing"
# Valid strings, by the end of the key's path.
STRINGS = {
    r"start_period": "48h",
    r"(delay|monitor|window|interval|timeout|period|refresh_after)": "7s",
    r"(memory|mem_limit|mem_reservation|memswap_limit|shm_size|size|rate)": "64m",
    r"(cpus|max_failure_ratio)": "0.5",
    r"(uid|gid|published|expose|ports|ports\.target)": "81",
    r"(extends|extends\.service|links|volumes_from|depends_on)": "db",
    r"(include|include\.path|extends\.file)": "other.yml",
    r"(env_file|env_file\.path|label_file|\.file)": "vars.env",
    r"(build|context)": "source",
    r"(project_directory|watch\.path)": ".",
    r"dockerfile": "Dockerfile",
    r"(secrets|secrets\.source)": "key",
    r"(configs|configs\.source)": "page",
    r"(key|page)\.environment": "A",
    r"web\.networks": "default",
    r"web\.models": "model",
    r"(volumes|volumes\.source)": "data",
    r"(tmpfs|target|working_dir|devices|devices\.source|path)": "/x",
    r"(cap_add|cap_drop)": "NET_ADMIN",
    r"(dns|ipv4_address|gateway|host_ip|link_local_ips|extra_hosts\.item|aux_addresses\.item)": "192.0.2.1",
    r"extra_hosts": "item=192.0.2.1",
    r"(subnet|ip_range)": "192.0.2.0/24",
    r"ipv6_address": "2001:db8::1",
    r"(environment|labels|annotations|args|additional_contexts|options)": "A=b",
    r"sysctls": "net.core.somaxconn=9",
    r"ssh": "default",
    r"(secrets|configs|tmpfs)\.mode": "0440",
    r"ports\.mode": "host",
    r"deploy\.mode": "global",
    r"protocol": "udp",
    r"endpoint_mode": "dnsrr",
    r"failure_action": "continue",
    r"(web\.restart|restart_policy\.condition)": "on-failure",
    r"constraints": "node.role==manager",
    r"spread": "node.labels.a",
    r"propagation": "rshared",
    r"pull_policy": "always",
    r"stop_signal": "SIGINT",
    r"security_opt": "no-new-privileges:true",
    r"(network_mode|pid|ipc|uts)": "host",
    r"(platform|platforms)": "linux/amd64",
    r"format": "raw",
    r"template_driver": "golang",
    r"front\.driver": "macvlan",
    r"healthcheck\.test": "NONE",
    r"version": "3.8",
    r"key\.driver": "store",
}
# The name to use in a mapping with free keys.
NAMES = {
    "services": "web", "networks": "front", "volumes": "data", "secrets": "key", "configs": "page", "models": "model",
    "services.web.networks": "front", "services.web.depends_on": "db", "services.web.models": "model",
    "services.web.ulimits": "nofile", "services.web.sysctls": "net.core.somaxconn",
}
# What an object needs besides the key that is tried.
CONTEXTS: dict[str, dict[str, Any]] = {
    r"web\.volumes\.bind": {"type": "bind", "source": "/run", "target": "/y"},
    r"web\.volumes\.tmpfs": {"type": "tmpfs", "target": "/y"},
    r"web\.volumes\.image": {"type": "image", "source": "db", "target": "/y"},
    r"web\.volumes\.source": {"type": "volume", "target": "/y"},
    r"web\.volumes\.\w+": {"type": "volume", "source": "data", "target": "/y"},
    r"web\.ports\.\w+": {"target": 82, "published": 83},
    r"web\.secrets\.\w+": {"source": "key"},
    r"web\.configs\.\w+": {"source": "page"},
    r"web\.build\.\w+": {"context": "source"},
    r"web\.extends\.\w+": {"service": "db"},
    r"^include\.\w+": {"path": "other.yml"},
    r"^(secrets\.key|configs\.page)\.(name|labels|template_driver|driver|driver_opts)": {"file": "other.yml"},
    r"preferences\.\w+": {"spread": "node.labels.a"},
    r"ipam\.config\.\w+": {"subnet": "192.0.2.0/24"},
    r"discrete_resource_spec\.\w+": {"kind": "a", "value": 1},
}
BASE = {
    "services": {"web": {"image": "web"}, "db": {"image": "db", "user": "db", "networks": ["front"], "secrets": ["key"],
                                              "configs": ["page"], "volumes": ["data:/data:ro"]}},
    "networks": {"front": {}}, "volumes": {"data": {}}, "secrets": {"key": {"file": "other.yml"}},
    "configs": {"page": {"file": "other.yml"}},
}
FILES = {
    "inventory/hive.yml": "plugin: hive_inventory\nname: example\n"
    "stages: {private: {provider: qemu, cidr: 10.9.0.0/24, number_of_hosts: 1, separate_repository: false}}",
    "inventory/services.yml": "plugin: hive_services\nstacks: {s: {file: compose.yml}}",
    "other.yml": "services: {db: {image: db}, more: {image: more}}",
    "vars.env": "B=c\n",
    ".env": "A=d\n",
    "source/Dockerfile": "FROM web\n",
}


def read_schema() -> dict[str, Any]:
    program = Path(shutil.which("docker-compose") or "").read_bytes()
    start = program.rindex(b"{", 0, program.rindex(b'"$schema"', 0, program.index(b'"title": "Compose Specification"')))
    return json.JSONDecoder().raw_decode(program[start:start + 500_000].decode(errors="ignore"))[0]


SCHEMA = read_schema()


def lookup(table: dict[str, Any], path: str, default: Any) -> Any:
    return next((value for pattern, value in table.items() if re.search(f"(?:{pattern})$", path)), default)


def forms(schema: dict[str, Any], path: str) -> Iterator[tuple[str, Any]]:
    """Each value that the schema allows at `path`, with the path of the key that it tries."""
    if "$ref" in schema:
        _, section, name = schema["$ref"].split("/")
        schema = SCHEMA[section][name]
    for choice in schema.get("oneOf", []):
        yield from forms(choice, path)
    kinds = schema.get("type", [])
    kinds = [kinds] if isinstance(kinds, str) else kinds
    for kind in kinds:
        if "enum" in schema:
            yield from ((path, word) for word in schema["enum"])
        elif kind == "array":
            yield path, []
            yield from ((key, [value]) for key, value in forms(schema.get("items", {"type": "string"}), path))
        elif kind == "object":
            yield from objects(schema, path)
        elif kind == "boolean":
            yield from ((path, value) for value in (True, False))
        elif kind in ("integer", "number"):
            yield path, {"64m": 1 << 26, "0.5": 0.5, "81": 81, "0440": 0o440}.get(lookup(STRINGS, path, ""), 2)
        elif kind == "null":
            yield path, None
        elif kind == "string":
            plain = "true" if "boolean" in kinds else "2" if {"integer", "number"} & set(kinds) else "item"
            text = "true" if kinds == ["boolean", "string"] else lookup(STRINGS, path, plain)
            yield path, "data:/x" if path.endswith("web.volumes") else text


def objects(schema: dict[str, Any], path: str) -> Iterator[tuple[str, Any]]:
    keys = dict(schema.get("properties", {}))
    keys |= {NAMES.get(path, "item"): inner for pattern, inner in schema.get("patternProperties", {}).items() if pattern != "^x-"}
    inner = {name: f"{path}.{name}".lstrip(".") for name in keys}
    required = {name: next(value for _, value in forms(keys[name], inner[name]) if value) for name in schema.get("required", [])}
    yield path, required | lookup(CONTEXTS, f"{path}.all", {})
    if re.search(f"{WHOLE}$", path):
        return
    for name in keys:
        context = required | lookup(CONTEXTS, inner[name], {})
        yield from ((key, context | {name: value}) for key, value in forms(keys[name], inner[name]))


def document(key: str, form: dict[str, Any]) -> dict[str, Any]:
    whole: dict[str, Any] = copy.deepcopy(BASE)
    for section, value in form.items():
        if section == "services" and value:
            whole[section]["web"] |= value["web"]
        elif section != "services":
            whole[section] = value
    if key.startswith("services.web.build"):
        del whole["services"]["web"]["image"]
    if key.startswith("services.web.models"):
        whole["models"] = {"model": {"model": "item"}}
    return whole


@cache
def plan(text: str) -> tuple[str, str]:
    result = Case(FILES | {"compose.yml": text}).run(HIVE, "plan", "--reveal")
    # The hash in the name of a secret or config has a new key each time, and a secret's directory is the default.
    return re.sub(r"-[0-9a-f]{8}\b|/run/secrets/", "", result.stdout), result.stderr


def without(value: Any, path: list[str]) -> Any:
    if isinstance(value, list):
        return [without(item, path) for item in value]
    if not isinstance(value, dict):
        return value
    if ".".join(path) in value:
        return {name: inner for name, inner in value.items() if name != ".".join(path)}
    return {name: without(inner, path[1:]) if name == path[0] else inner for name, inner in value.items()}


def examine(key: str, form: Any) -> str:
    """`invalid`, `reported`, `converted`, `unchanged` or the description of a fault."""
    whole = document(key, form)
    flags = ["--no-normalize", "--no-path-resolution", "--format", "json"]
    tool = Case(FILES | {"compose.yml": json.dumps(whole)}).run("docker-compose", "-p", "s", "config", *flags)
    if tool.returncode:
        return "invalid"
    planned, messages = plan(json.dumps(whole))
    if re.search(UNKNOWN, messages) or not (planned or "= help:" in messages):
        return f"{json.dumps(form)} is valid:\n{messages}"
    if messages or "! blocked" in planned:
        return "reported"
    if lines := set(planned.splitlines()) ^ set(plan(tool.stdout)[0].splitlines()):
        return f"{json.dumps(form)} means something else to Docker Compose: {sorted(lines)[:6]}"
    return "unchanged" if plan(json.dumps(without(whole, key.split(".")))) == (planned, "") else "converted"


FORMS = [(key, form) for key, form in forms(SCHEMA, "") if key]
with ThreadPoolExecutor(2) as pool:
    OUTCOMES = list(pool.map(examine, *zip(*FORMS)))
faults = [outcome for outcome in OUTCOMES if " " in outcome]
for key in dict(FORMS):
    own = {outcome for (other, _), outcome in zip(FORMS, OUTCOMES) if f"{other}.".startswith(f"{key}.")} - {"invalid"}
    if not own:
        faults.append(f"{key}: Docker Compose accepts none of the values; add one to STRINGS or CONTEXTS")
    elif own == {"unchanged"} and not re.match(IRRELEVANT, key, re.VERBOSE):
        faults.append(f"{key} is silently ignored")
print(f"{len(dict(FORMS))} keys, {len(FORMS) - OUTCOMES.count('invalid')} valid forms")
sys.exit("\n".join(faults) or None)
