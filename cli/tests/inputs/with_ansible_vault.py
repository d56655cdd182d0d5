"""Compares the password sources with which hive and ansible-vault decrypt a file."""

import json
import sys
from dataclasses import replace
from pathlib import Path

from differential import HIVE, Case, compare, inventory

VAULT, FILE = str(Path(sys.executable).with_name("ansible-vault")), "inventory/group_vars/all.yml"
PASSWORD = "pass wörd"
ENCRYPTED = Case({"right": PASSWORD, "plain": "token: decrypted"}).run(
    VAULT, "encrypt", "--vault-id", "dev@right", "--output", "-", "plain"
)
assert ENCRYPTED.returncode == 0, ENCRYPTED.stderr


def source(content: str = PASSWORD, name: str = "password", config: str | None = None, **variables: str) -> Case:
    files = {FILE: ENCRYPTED.stdout, name: content, "wrong": "wrong"}
    if config:
        files["ansible.cfg"] = f"[defaults]\n{config}\n"
    elif not variables:
        variables = {"PASSWORD_FILE": name}
    return Case(files, {f"ANSIBLE_VAULT_{key}": value for key, value in variables.items()})


CASES = {
    "file": source(),
    "white space around it": source(f" \t{PASSWORD} \r\n\n"),
    "in the home directory": source(PASSWORD_FILE="~/password"),
    "variable in the path": source(PASSWORD_FILE="$HOME/password"),
    "variable in braces": source(name="a$UNSET", PASSWORD_FILE="${HOME}/a$UNSET"),
    "script": source(f"#!/bin/sh\nprintf '\\n{PASSWORD}\\r\\n'"),
    "client script": source(
        f"#!/bin/sh\n[ \"$*\" = '--vault-id dev' ] && echo {PASSWORD}", "a-client.sh", IDENTITY_LIST="dev@a-client.sh"
    ),
    "list with an absent file": source(IDENTITY_LIST="prod@absent, dev@password"),
    "list with other labels": source(IDENTITY_LIST="dev@wrong,prod@password"),
    "list and file": source(IDENTITY_LIST="wrong", PASSWORD_FILE="password"),
    "ansible.cfg": source(config="vault_password_file = password ; comment"),
    "list in ansible.cfg": replace(source(config="vault_identity_list = dev@password"), refusal="`vault_identity_list`"),
    "environment over ansible.cfg": source(config="vault_password_file = wrong", PASSWORD_FILE="password"),
    "invalid environment over ansible.cfg": source(config="vault_password_file = password", PASSWORD_FILE="wrong"),
    "invalid second line": source(f"{PASSWORD}\nmore"),
    "invalid byte order mark": source(f"\ufeff{PASSWORD}"),
    "invalid space from a script": source(f"#!/bin/sh\necho '{PASSWORD} '"),
    "invalid exit status": source(f"#!/bin/sh\necho {PASSWORD}; exit 1"),
    "invalid empty file": source(""),
}


def tool(case: Case) -> object:
    return case.run(VAULT, "decrypt", "--output", "-", FILE).stdout.removeprefix("token: ") or None


def hive(case: Case) -> tuple[object, str]:
    result = case.run(HIVE, "inventory", "--evaluated", "--host", "p-hive0.example", more=inventory("provider: prepared"))
    return None if result.returncode else json.loads(result.stdout)["token"]["value"], result.stderr


compare(CASES, tool, hive)
