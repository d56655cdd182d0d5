"""Validates the repository's inventory files. Arguments: the hive and services schemas as JSON."""

import json
import re
import sys
from pathlib import Path

import yaml
from jsonschema import Draft7Validator
from jsonschema.exceptions import best_match

SITE = "crates/operator/site"
VALID = ["examples", f"{SITE}/src/sample", f"{SITE}/tests/valid", f"{SITE}/tests/services/valid"]
INVALID = [
    "{plugin: hive_inventory, stages: {prod: {}}}",
    "{plugin: hive_inventory, stages: {private: {provider: qmeu}}}",
    "{plugin: hive_inventory, stages: {private: {cpus: many}}}",
    "{plugin: hive_services, services: {web: {imgae: nginx}}}",
    "{plugin: hive_services, services: {web: {init: maybe}}}",
    "{plugin: hive_services, services: {web: {volumes: [{drbd: {fstype: ntfs}}]}}}",
]

validators = {}
for plugin, text in zip(["hive_inventory", "hive_services"], sys.argv[1:]):
    schema = json.loads(text)
    Draft7Validator.check_schema(schema)
    validators[plugin] = Draft7Validator(schema)

yaml.SafeLoader.add_multi_constructor("!", lambda loader, tag, node: node.value)


def errors(text):
    document = yaml.safe_load(text)
    return list(validators[document["plugin"]].iter_errors(document))


def parser_warns(path, message):
    """Whether the fixture's expected output has a warning about the same unknown key."""
    key = re.match(r"'(\w+)' does not match any", message)
    expected = path.with_suffix(".txt")
    return key and expected.exists() and f"warning: unknown key `{key[1]}`" in expected.read_text()


sources = [(path, path.read_text()) for root in VALID for path in Path(root).rglob("*.yml")]
for page in [Path("README.md"), *Path("docs").rglob("*.md")]:
    sources += [(page, block) for block in re.findall(r"```yaml\n(.*?)```", page.read_text(), re.S)]
sources = [(path, text) for path, text in sources if re.search("^plugin: hive_", text, re.M)]
assert len(sources) > 20, "the examples were not found"

failures = [f"accepted: {text}" for text in INVALID if not errors(text)]
for path, text in sources:
    for error in errors(text):
        cause = best_match([error])
        if not parser_warns(path, cause.message):
            failures.append(f"{path}: {cause.json_path}: {cause.message}")
sys.exit("\n".join(failures) or 0)
