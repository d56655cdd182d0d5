"""Compares curl's routes under the operator's `hive_proxy` values and under those that hive gives a service."""

import json
import re
from http.server import BaseHTTPRequestHandler

from differential import HIVE, Case, compare, inventory, serve

URLS = ["http://a.lan", "http://b.a.lan", "http://alan", "http://other.test", "http://127.0.0.2", "https://other.test"]
FIRST, SECOND = "127.0.0.1:3128", "127.0.0.1:3129"
requests: list[object] = []


def values(http: str = FIRST, https: str = FIRST, bypass: str = "", refusal: str | None = None) -> Case:
    return Case({}, {"http_proxy": http, "https_proxy": https, "no_proxy": bypass}, refusal)


CASES = {
    "no scheme": values(),
    "two proxies": values(f"http://{FIRST}/", f"http://{SECOND}"),
    "only for HTTPS": values(""),
    "login": values(f"http://me:p%40ss%3A+!@{FIRST}", f"http://other@{SECOND}"),
    "star": values(bypass="*"),
    "domain": values(bypass="a.lan"),
    "dot and spaces": values(bypass=".lan, other.test"),
    "network": values(bypass="127.0.0.0/24"),
    "wildcard in a name": values(bypass="*.lan"),
    "stray percent sign": values(f"http://me:100%sure@{FIRST}", refusal="percent-encoded"),
}


def record(request: BaseHTTPRequestHandler, _: bytes) -> None:
    requests.append((request.connection.getsockname()[1], request.path, request.headers["Proxy-Authorization"]))


def routes(case: Case) -> object:
    """The requests that reach a proxy. The others go to a closed port."""
    requests.clear()
    direct = [word for port in (80, 443) for word in ("--resolve", f"*:{port}:127.0.0.1")]
    case.run("curl", "--silent", *direct, *URLS)
    return list(requests)


def hive(case: Case) -> tuple[object, str]:
    site = inventory("provider: qemu") | {
        "inventory/group_vars/all.yml": json.dumps({"hive_proxy": case.environment}),
        "inventory/services.yml": "plugin: hive_services\nservices: {web: {image: web}}",
    }
    plan = Case(site).run(HIVE, "plan", "--reveal")
    variables = dict(re.findall(r"^ +environment\.(\w+): (.*)$", plan.stdout, re.MULTILINE))
    return routes(Case({}, variables)) if variables else None, plan.stderr


serve(3128, record, 403)
serve(3129, record, 403)
assert len(routes(values())) == len(URLS)
compare(CASES, routes, hive)
