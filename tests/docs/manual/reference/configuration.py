"""The configuration. The binary gives the keys and their defaults, and the comments of the source their meanings."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, NamedTuple

from .markdown import table
from .source import Binary, SourceError, comment_text, rust_files

STRUCT = re.compile(r"deny_unknown_fields.*\n(?:#\[.*\n)*pub struct \w+ \{\n((?:.*\n)*?)\}")
FIELD = re.compile(r"((?:^    (?:///|#\[).*\n)*)    (?:pub\S* )?(\w+):", re.MULTILINE)
# The binary lowers this default on a machine that allows few open files, so the page takes it from the source.
FITTED_TO_MACHINE = "http.connections_max"

# The keys of a section with their defaults, and its inner sections.
Section = dict[str, Any]


class Struct(NamedTuple):
    file: str
    comments: dict[str, str]


def render(root: Path, binary: Binary) -> str:
    top: Section = {}
    for key, setting in json.loads(binary.output("config", "show", "--json")).items():
        *path, name = key.split(".")
        section = top
        for part in path:
            section = section.setdefault(part, {})
        section[name] = setting["value"]
    return "\n\n".join(blocks(root, list(structs(root)), top, ""))


def blocks(root: Path, known: list[Struct], section: Section, prefix: str) -> Iterator[str]:
    """The table of a section's keys, and then its inner sections, all in the order of the source."""
    struct = struct_of(known, section, prefix)
    rows, inner = [], []
    for name, comment in struct.comments.items():
        key, default = prefix + name, section[name]
        if not comment.endswith("."):
            raise SourceError(f"{struct.file}: `{name}` needs a comment of whole sentences, for the key {key}")
        if key == FITTED_TO_MACHINE:
            default = int(re.findall(rf"{name}: (\d[\d_]*),", (root / struct.file).read_text())[0])
        if isinstance(default, dict):
            inner += [f"### `[{key}]`", comment, *blocks(root, known, default, f"{key}.")]
        else:
            rows.append([f"`{name}`", shown(default), comment])
    if rows:
        yield table(["key", "default", "meaning"], rows)
    yield from inner


def structs(root: Path) -> Iterator[Struct]:
    for file, text in rust_files(root):
        for body in STRUCT.findall(text):
            yield Struct(file, comments_of(body))


def comments_of(body: str) -> dict[str, str]:
    return {name: comment_text(above) for above, name in FIELD.findall(body) if "#[serde(skip)]" not in above}


def struct_of(known: list[Struct], section: Section, prefix: str) -> Struct:
    """The struct whose fields are exactly the keys of the section."""
    found = [struct for struct in known if struct.comments.keys() == section.keys()]
    if len(found) != 1:
        keys = ", ".join(prefix + name for name in section)
        raise SourceError(
            f"{len(found)} structs with `deny_unknown_fields` have exactly the keys {keys}; is the binary up to date?"
        )
    return found[0]


def shown(default: object) -> str:
    if default is None:
        return "unset"
    if default == []:
        return "empty"
    text = default if isinstance(default, str) else json.dumps(default)
    return "`" + re.sub(r"^(\d+)\.0 ([KMGT]iB)$", r"\1\2", text) + "`"
