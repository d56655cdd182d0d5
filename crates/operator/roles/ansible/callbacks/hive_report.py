"""Reports failed tasks, and the site files that a play reads, to hive as JSON lines.

It also applies the play's leniency (see play.rs). Only a callback sees every task before its worker
starts, and a module named `ansible.builtin.*` cannot be replaced through a search path.
"""

from __future__ import annotations

import importlib.util
import json
import os
import sys
from typing import TYPE_CHECKING, Any

from ansible.playbook.handler import Handler
from ansible.plugins.callback import CallbackBase

if TYPE_CHECKING:
    from ansible.executor.stats import AggregateStats
    from ansible.executor.task_result import CallbackTaskResult
    from ansible.inventory.host import Host
    from ansible.playbook.task import Task

RPM_KEY = ("rpm_key", "ansible.builtin.rpm_key", "ansible.legacy.rpm_key")


def field(result: CallbackTaskResult, name: str) -> Any:
    # These attributes are public since ansible-core 2.19.
    return getattr(result, name if hasattr(result, "task") else "_" + name)


def describe(result: CallbackTaskResult) -> dict[str, str]:
    host, task, data = (field(result, name) for name in ("host", "task", "result"))
    items = [item for item in data.get("results", []) if isinstance(item, dict)]
    data = next((item for item in items if item.get("failed")), data)
    parts = (data.get(key) for key in ("msg", "reason", "stderr", "module_stderr"))
    message = ": ".join(str(part).strip() for part in parts if part)
    return {
        "host": host.get_name(),
        "task": task.get_name(),
        "location": task.get_path() or "",
        "action": task.action,
        "message": message[:2000].encode(errors="replace").decode(),
    }


class CallbackModule(CallbackBase):
    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "aggregate"
    CALLBACK_NAME = "hive_report"
    CALLBACK_NEEDS_ENABLED = False

    def __init__(self) -> None:
        super().__init__()
        self.failures: dict[str, dict[str, str]] = {}
        self.leniency = os.environ.get("HIVE_ANSIBLE_LENIENCY")
        # The IDs of the tasks that the leniency changed.
        self.changed: set[str] = set()
        report = os.environ.get("HIVE_ANSIBLE_REPORT")
        if report is None:
            self.disabled = True
            return
        self.report = os.open(report, os.O_WRONLY | os.O_APPEND)
        self.watched = tuple(json.loads(os.environ["HIVE_ANSIBLE_WATCH"]))
        # Workers are forked, so they inherit the hook and the descriptor.
        sys.addaudithook(self.audit)

    def emit(self, kind: str, value: object) -> None:
        os.write(self.report, json.dumps({kind: value}).encode() + b"\n")

    def audit(self, event: str, args: tuple[object, ...]) -> None:
        if event not in ("open", "os.listdir", "os.scandir"):
            return
        if not isinstance(args[0], (str, bytes, os.PathLike)):
            return
        path = os.path.normpath(os.fsdecode(args[0]))
        in_venv = sys.prefix.startswith(self.watched) and path.startswith(sys.prefix + "/")
        if in_venv or not path.startswith(self.watched):
            return
        if "/__pycache__/" in path:
            try:
                path = importlib.util.source_from_cache(path)
            except ValueError:
                return
        self.emit("read", path.encode(errors="replace").decode())

    def v2_runner_on_start(self, host: Host, task: Task) -> None:
        if self.leniency == "handlers" and isinstance(task, Handler) and not task.ignore_errors:
            task.ignore_errors = True
            self.changed.add(task._uuid)
        elif self.leniency == "rpm_key" and task.action in RPM_KEY and not task.delegate_to:
            # Unlike a false condition, this keeps the task's own `when` in effect.
            task.name = task.name or task.action
            task.action = "ansible.builtin.debug"
            task.args = {"msg": "skipped: hosts have no RPM database"}
            self.changed.add(task._uuid)

    def v2_runner_on_ok(self, result: CallbackTaskResult) -> None:
        if self.leniency == "rpm_key" and field(result, "task")._uuid in self.changed:
            self.emit("skipped", describe(result))

    def v2_runner_on_failed(self, result: CallbackTaskResult, ignore_errors: bool = False) -> None:
        if not ignore_errors:
            self.failures[field(result, "host").get_name()] = describe(result)
        elif field(result, "task")._uuid in self.changed:
            self.emit("ignored", describe(result))

    def v2_runner_on_unreachable(self, result: CallbackTaskResult) -> None:
        self.v2_runner_on_failed(result)

    def v2_playbook_on_stats(self, stats: AggregateStats) -> None:
        for host, failure in self.failures.items():
            # A rescued task is not counted here.
            if stats.failures.get(host) or stats.dark.get(host):
                self.emit("failed", failure)
