"""Compares `hive stack config` with `docker compose config`.

Docker Compose normalizes hive's output too. It gets no flags for that, and the output must refer to no other file.
"""

import json
import re

from differential import HIVE, Case, compare

BASE = """services:
  base:
    image: app:${TAG:-1}
    command: [serve, --all]
    environment: {A: base, B: base}
    labels: [a=1, b=1]
    cap_add: [NET_ADMIN]
    dns: [192.0.2.1]
    ports: ["80:80"]
    volumes: ["./data:/data", "/srv:/srv:ro"]
    healthcheck: {test: [CMD, "true"], interval: 5s}
    deploy: {replicas: 0, resources: {limits: {memory: 64M}}}
"""
PROFILES = """services:
  always: {image: a}
  cpu: {image: a, profiles: [cpu], ports: ["80:80"]}
  gpu: {image: a, profiles: [gpu, fast], ports: ["81:80"], secrets: [key], volumes: ["models:/models"]}
secrets: {key: {file: compose.yml}}
volumes: {models: {}}
"""
VARIABLES = "services: {a: {image: a, environment: {A: '${A:-unset}', B: '${B-unset}', C: null}}}"


def case(compose: str, files: dict[str, str] | None = None, flags: str = "", **environment: str) -> Case:
    return Case({"compose.yml": compose} | (files or {}), environment | {"FLAGS": flags})


def dotenv(text: str, **environment: str) -> Case:
    return case(VARIABLES, {"a.env": text, ".env": "B=default"}, "--env-file a.env", **environment)


CASES = {
    "extends in one file": case(BASE + """  web:
    extends: base
    command: work
    environment: [B=web, C=web]
    labels: {b: "2"}
    cap_add: [NET_ADMIN, SYS_TIME]
    ports: !override ["81:80"]
    volumes: ["/other:/data"]
    healthcheck: {interval: 1s}
    deploy: {replicas: 2}
"""),
    "extends across directories": case(
        "services: {web: {extends: {file: a/one.yml, service: one}, ports: ['81:80'], dns: !reset []}}",
        {
            "a/one.yml": "services: {one: {extends: {file: ../b/c/base.yml, service: base}, env_file: one.env}}",
            "a/one.env": "D=file\n",
            "b/c/base.yml": BASE,
        },
        TAG="2",
    ),
    "extends under an override file": case(
        "services: {web: {extends: {file: base.yml, service: base}}}",
        {"base.yml": BASE, "more.yml": "services: {web: {environment: {A: more}, volumes: ['/more:/data'], labels: !reset []}}"},
        "-f more.yml",
    ),
    "invalid cycle of extends": case("services: {a: {extends: b}, b: {extends: a}}"),
    "invalid base in an earlier file": case(BASE, {"more.yml": "services: {web: {extends: base}}"}, "-f more.yml"),
    "include with its own .env": case(
        "include: [a/compose.yml]\nservices: {web: {image: 'web:${TAG:-none}', secrets: [key]}}",
        {
            "a/compose.yml": "include: [b/base.yml]\nsecrets: {key: {file: .env}}\nservices: {a: {image: a, environment: [TAG]}}",
            "a/.env": "TAG=3",
            "a/b/base.yml": BASE,
        },
    ),
    "environment over an included .env": case("include: [a/base.yml]", {"a/base.yml": BASE, "a/.env": "TAG=3"}, TAG="4"),
    "long form of include": case(
        "include: [{path: [a/base.yml, b/more.yml], project_directory: c, env_file: [a.env]}]",
        {"a/base.yml": BASE, "b/more.yml": "services: {base: {volumes: ['./more:/more']}}", "a.env": "TAG=5", "c/.env": "TAG=6"},
    ),
    "one file included twice": case(
        "include: [a.yml, b.yml]", {"a.yml": "include: [base.yml]", "b.yml": "include: [base.yml]", "base.yml": BASE}
    ),
    "included service changed and extended": case(
        "include: [base.yml, other.yml]\nservices: {base: {environment: {A: own}}, web: {extends: base, ports: !reset []}}",
        {"base.yml": BASE, "other.yml": "services: {base: {image: other, user: other}}"},
    ),
    "invalid cycle of includes": case("include: [a.yml]", {"a.yml": "include: [compose.yml]"}),
    "invalid missing include": case("include: [a.yml]\n" + BASE),
    "one profile": case(PROFILES, flags="--profile cpu"),
    "two profiles": case(PROFILES, flags="--profile cpu --profile fast"),
    "all profiles": case(PROFILES, flags="--profile *"),
    "unknown profile": case(PROFILES, flags="--profile other"),
    "flag over COMPOSE_PROFILES": case(PROFILES, flags="--profile cpu", COMPOSE_PROFILES="gpu"),
    "profiles from an env file": case(PROFILES, {"a.env": "COMPOSE_PROFILES=gpu"}, "--env-file a.env"),
    "inherited profile": case(PROFILES.replace("{image: a}", "{extends: gpu}"), flags="--profile cpu"),
    "unquoted values": dotenv("# note\nexport A = a b # note\nC=a#b\n"),
    "quoted values": dotenv("A='$B \\n it\\'s' # note\nB=\"1\n2\\t\\\"\\$A\\\\\"\n"),
    "variables in values": dotenv("X=x\nY=file\nA=${X}-$Y-${Z:-z}\nB=5$ $$X\nC: c\n", Y="outer"),
    "Windows": dotenv("\ufeffA=a\r\nB=\r\n"),
    "environment over an env file": dotenv("A=file", A="outer"),
    "two env files": case(VARIABLES, {"a.env": "A=1\nB=1", "b.env": "B=2$A"}, "--env-file a.env --env-file b.env"),
    "invalid quote": dotenv("A='a"),
    "invalid name": dotenv("A B=a"),
    "invalid missing env file": case(VARIABLES, flags="--env-file a.env"),
}


def resolved(case: Case, *flags: str, more: dict[str, str] | None = None) -> object:
    result = case.run("docker-compose", "-p", "shop", *flags, "config", "--format", "json", more=more)
    if result.returncode:
        return None
    # Each run has a directory of its own.
    document = json.loads(re.sub(r"/[\w/.-]*/tmp\w{8}\b", "HOME", result.stdout))
    for service in document["services"].values():
        service.pop("profiles", None)
        # Docker orders mounts itself.
        service.get("volumes", []).sort(key=lambda mount: mount["target"])
    return document


def tool(case: Case) -> object:
    return resolved(case, "-f", "compose.yml", *case.environment["FLAGS"].split())


def hive(case: Case) -> tuple[object, str]:
    flags = case.environment["FLAGS"].split()
    result = case.run(HIVE, "stack", "config", "compose.yml", *flags)
    assert not re.search(r"\b(include|extends|profiles):", result.stdout), result.stdout
    # A name without a value is resolved when the stack is deployed.
    plain = [word for flag, path in zip(flags, flags[1:]) if flag == "--env-file" for word in (flag, path)]
    document = None if result.returncode else resolved(case, "-f", "out.yml", *plain, more={"out.yml": result.stdout})
    return document, result.stderr


compare(CASES, tool, hive)
