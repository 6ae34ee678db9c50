"""The error codes, from the table that the HTTP API uses."""

import re
from http import HTTPStatus
from pathlib import Path

from .source import COMMENT, SourceError, comment_text

TABLE = "crates/http/src/api/problem/codes.rs"
ENTRY = re.compile(
    rf'(?P<comment>{COMMENT}) *\w+ "(?P<code>[a-z-]+)" (?P<status>\w+)\s+"(?P<title>[^"]+)"\s+"(?P<fix>[^"]+)";',
    re.MULTILINE,
)
STATUSES = {name: status.value for name, status in HTTPStatus.__members__.items()} | {"PAYLOAD_TOO_LARGE": 413}


def render(root: Path) -> str:
    table = (root / TABLE).read_text().partition("\ncodes! {\n")[2].partition("\n}\n")[0]
    if unread := ENTRY.sub("", table).strip():
        raise SourceError(f"{TABLE}: an entry needs a comment, and texts without double quotes: {unread}")
    entries = sorted(ENTRY.finditer(table), key=lambda entry: (STATUSES[entry["status"]], entry["code"]))
    return "\n\n".join(map(section, entries))


def section(entry: re.Match[str]) -> str:
    fix = re.sub(r" *\\\n *", "\n", entry["fix"])
    head = f"**{STATUSES[entry['status']]}** {entry['title']}."
    return f"## {entry['code']}\n\n{head}\n\n{comment_text(entry['comment'])}\n\n**Fix**: {fix}"
