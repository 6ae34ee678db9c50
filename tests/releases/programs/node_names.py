"""Lists the names that a binary offers: commands and flags, configuration keys, routes and fields, metrics."""

import json
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx

from names import Names
from processes import ENVIRONMENT

# OpenAPI does not describe these.
PAGES = ["/", "/console", "/docs", "/openapi.json", "/problems/no-quorum"]


def flags(binary: Path, *command: str) -> Names:
    """Each command with the flags, their listed values and the environment variables in its help."""
    text = subprocess.check_output([binary, *command, "--help"], text=True, env=ENVIRONMENT)
    found = {" ".join(["quorate", *command]): flags_in(text)}
    commands = "".join(re.findall(r"^Commands.*:\n((?: .*\n)+)", text, re.MULTILINE))
    aliases = re.findall(r"\[alias: (\S+)\]", commands)
    for name in re.findall(r"^  (\S+)", commands, re.MULTILINE) + aliases:
        if name != "help":
            found |= flags(binary, *command, name)
    return found


def flags_in(help_text: str) -> set[str]:
    found = set(re.findall(r"\[env: (\w+)", help_text))
    flag = ""
    for line in help_text.splitlines():
        if declared := re.match(r" {2}(?:(-\w), | {4})(--[\w-]+)", line):
            flag = declared[2]
            found |= {name for name in declared.groups() if name}
        for aliases in re.findall(r"\[alias(?:es)?: ([^]]+)", line):
            found |= set(aliases.split(", "))
        for values in re.findall(r"\[possible values: ([^]]+)", line) + re.findall(r"^ {10}- ([\w-]+):", line):
            found |= {f"{flag}={value}" for value in values.split(", ")}
    return found


def keys(binary: Path) -> Names:
    """Each section of the configuration with its keys."""
    found: Names = {}
    for key in json.loads(subprocess.check_output([binary, "config", "show", "--json"], env=ENVIRONMENT)):
        section, _, name = key.partition(".")
        found.setdefault(section, set()).add(name)
    return found


def routes(description: Any) -> Names:
    """Each operation with its id, parameters, statuses, headers and fields, and the names of the schemas."""
    found: Names = {"schemas": set(description["components"]["schemas"])}
    for path, operations in description["paths"].items():
        for method, operation in operations.items():
            route = f"{method.upper()} {path}"
            found[route] = {f"id={operation['operationId']}", *operation["responses"]}
            for parameter in operation.get("parameters", []):
                parameter = resolved(description, parameter)
                name = f"{parameter['in']}:{parameter['name']}"
                found[route] |= {name, *fields(description, parameter.get("schema", {}), name)}
            if body := operation.get("requestBody"):
                found[f"{route} request"] = contents(description, body)
            for status, response in operation["responses"].items():
                # All errors have the same form.
                thing = f"{route} {status}" if status < "4" else "errors"
                found.setdefault(thing, set()).update(contents(description, response))
    return found


def contents(description: Any, message: Any) -> set[str]:
    message = resolved(description, message)
    found = {f"header:{name.lower()}" for name in message.get("headers", {})}
    for media_type, content in message.get("content", {}).items():
        found |= {media_type.replace(" ", ""), *fields(description, content.get("schema", {}), "")}
    return found


def fields(description: Any, schema: Any, path: str, inside: tuple[str, ...] = ()) -> Iterator[str]:
    """The fields and enumerated values of a schema, as `.items.sku` and `.status=paid`."""
    if not isinstance(schema, dict) or schema.get("$ref") in inside:
        return
    if "$ref" in schema:
        yield from fields(description, resolved(description, schema), path, (*inside, schema["$ref"]))
    yield from (f"{path}={value}".replace(" ", "_") for value in schema.get("enum", []))
    for name, field in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from fields(description, field, f"{path}.{name}", inside)
    parts = [part for key in ("allOf", "anyOf", "oneOf") for part in schema.get(key, [])]
    for part in [*parts, schema.get("items"), schema.get("additionalProperties")]:
        yield from fields(description, part, path, inside)


def resolved(description: Any, value: Any) -> Any:
    if "$ref" not in value:
        return value
    _, _, kind, name = value["$ref"].split("/")
    return description["components"][kind][name]


def pages(node: httpx.Client) -> Names:
    return {f"GET {page}": set() for page in PAGES if node.get(page, follow_redirects=True).is_success}


def exposed_metrics(text: str) -> Names:
    """Each metric in Prometheus's text format, with its type and labels."""
    found: Names = {}
    family = ""
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            _, _, family, kind = line.split()
            found[family] = {f"type={kind}"}
        elif line and not line.startswith("#"):
            found[family].update(re.findall(r'[{,](\w+)="', line))
    return found


def declared_metrics(workspace: Path) -> Names:
    """The metrics in `names.rs` that other code uses. A node exposes many of them only after a fault."""
    names = workspace / "crates/telemetry/src/names.rs"
    sources = [*workspace.glob("src/**/*.rs"), *workspace.glob("crates/*/src/**/*.rs")]
    used = {word for file in sources if file != names for word in re.findall(r"\w+", file.read_text())}
    constants = re.findall(r'pub const (\w+): &str =\s+"(\w+)"', names.read_text())
    return {"declared": {metric for constant, metric in constants if {constant, metric} & used}}
