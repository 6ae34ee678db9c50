"""The metrics, from their declarations. It also checks that the code records each one as it is declared."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from .markdown import table
from .source import COMMENT, SourceError, comment_text, rust_files

DECLARATIONS = "crates/telemetry/src/names.rs"
DECLARATION = re.compile(rf'({COMMENT}) *pub const (\w+): &str = "(\w+)",\s+(\w+)\(([\w, ]*)\);', re.MULTILINE)
# A call with a literal or a constant as the name. Its other arguments may contain one level of parentheses.
USE = re.compile(r'\b(counter|gauge|histogram)!\(\s*(?:"(\w+)"|(?:\w+::)*([A-Z_]+))((?:[^()]|\([^()]*\))*)\)')


class Metric(NamedTuple):
    constant: str
    name: str
    kind: str
    labels: list[str]
    meaning: str


def render(root: Path) -> str:
    text = (root / DECLARATIONS).read_text().partition("\ndeclare! {")[2].partition("\n}\n")[0]
    groups = {
        title: list(declared(body)) for title, _, body in (part.partition("\n") for part in text.split("    // "))
    }
    check_uses(root, [metric for metrics in groups.values() for metric in metrics])
    return "\n\n".join(section(title, metrics) for title, metrics in groups.items() if metrics)


def declared(text: str) -> Iterator[Metric]:
    if unread := DECLARATION.sub("", text).strip():
        raise SourceError(f"{DECLARATIONS}: this is not a declaration of a metric: {unread}")
    for comment, constant, name, kind, labels in DECLARATION.findall(text):
        meaning = comment_text(comment)
        if not meaning.partition("\n")[0].endswith("."):
            raise SourceError(f"{DECLARATIONS}: the first line about {name} is its HELP, so it must end a sentence")
        yield Metric(constant, name, kind, re.findall(r"\w+", labels), meaning)


def check_uses(root: Path, metrics: list[Metric]) -> None:
    by_name = {name: metric for metric in metrics for name in (metric.name, metric.constant)}
    for file, text in rust_files(root):
        for kind, literal, constant, arguments in USE.findall(text):
            name, labels = literal or constant, re.findall(r'"(\w+)" =>', arguments)
            metric = by_name.get(name)
            if not metric or (metric.kind, set(metric.labels)) != (kind, set(labels)):
                raise SourceError(f"{file} records {name}; declare it in {DECLARATIONS} as {kind}({', '.join(labels)})")


def section(title: str, metrics: list[Metric]) -> str:
    rows = (
        [f"`{one.name}`", one.kind, ", ".join(f"`{label}`" for label in one.labels), one.meaning] for one in metrics
    )
    return f"## {title}\n\n{table(['metric', 'type', 'labels', 'meaning'], rows)}"
