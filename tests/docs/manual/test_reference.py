"""The reference pages follow the source and the binary, and a page that is out of date fails the check."""

import json
import subprocess
import sys
from pathlib import Path

import pytest

CODES = "crates/http/src/api/problem/codes.rs"
NAMES = "crates/telemetry/src/names.rs"
DEFAULTS = {"http.size": "1.0 MiB", "http.connections_max": 512, "http.tls.key_file": None}
ORDER = {"content": {"application/json": {"schema": {"$ref": "#/components/schemas/Order"}}}}
OPENAPI = {
    "tags": [{"name": "orders", "description": "Sales"}, {"name": "feed", "description": "Changes"}],
    "paths": {
        "/v1/orders/{id}": {
            "put": {
                "tags": ["orders"],
                "summary": "Place it.",
                "parameters": [{"name": "id", "in": "path", "required": True, "schema": {"type": "string"}}],
                "requestBody": ORDER,
                "responses": {"201": {"description": "Placed"} | ORDER, "400": {"$ref": "#/components/responses/Bad"}},
                "security": [{"bearer": ["write"]}, {}],
            }
        },
        "/v1/feed": {
            "get": {"tags": ["feed"], "summary": "Read.", "responses": {"200": {"description": "It"} | ORDER}}
        },
    },
    "components": {
        "schemas": {
            "Order": {
                "description": "An order.",
                "required": ["lines"],
                "properties": {
                    "lines": {"type": "array", "items": {"$ref": "#/components/schemas/Line"}, "maxItems": 3},
                    "note": {"type": ["string", "null"], "maxLength": 9, "description": "Any <text>."},
                },
            },
            "Line": {"oneOf": [{"enum": ["free"]}, {"properties": {"n": {"type": "integer", "minimum": 1}}}]},
        }
    },
}
FILES = {
    **{
        f"docs/reference/{name}.md": f"# {name}\n\nBy hand.\n\n<!-- Generated from here on. -->\nOld.\n"
        for name in ["errors", "configuration", "metrics", "commands", "routes-shop", "routes-work", "routes-cluster"]
    },
    "quorate dev --test --http 127.0.0.1:0": "ready: file://ROOT\n",
    "openapi.json": json.dumps(OPENAPI),
    "docs/operate/backup.md": "# Backups\n\n## Taking one\n",
    CODES: """
codes! {
    /// It is `docs/backup.md`. See docs/operate/backup.md#taking-one.
    Held "held" SERVICE_UNAVAILABLE "The cluster is held"
        "Wait, and \\
         retry.";

    /// It is too large.
    Large "large" PAYLOAD_TOO_LARGE "Large" "Send less.";
}
""",
    NAMES: """
declare! {
    // Requests
    /// Requests so far.
    /// See docs/backup.md.
    pub const REQUESTS: &str = "quorate_requests_total", counter(route, status);
}
""",
    "src/lib.rs": """
counter!(names::REQUESTS, "status" => status.name(), "route" => route).increment(1);

#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The API.
    #[cfg(feature = "http")]
    pub http: Http,
}
#[serde(default, deny_unknown_fields)]
pub struct Http {
    /// HTTPS.
    pub tls: Tls,
    /// A size,
    /// or `a|b`.
    pub size: ByteSize,
    /// A limit.
    pub connections_max: usize,
}
#[serde(default, deny_unknown_fields)]
pub struct Tls {
    /// A key.
    pub key_file: Option<PathBuf>,
}
Self { connections_max: 10_000, }

#[cfg(test)]
mod tests {
    gauge!("only_in_a_test");
}
""",
    "quorate": '#!/bin/sh\nexec /bin/cat "$0 $*"\n',
    "quorate config show --json": json.dumps({key: {"value": value} for key, value in DEFAULTS.items()}),
    "quorate --help": "A runtime\n\nUsage: quorate <COMMAND>\n\nCommands:\n  backup  Write\n  help    Print\n",
    "quorate backup --help": """Write a backup

Usage: quorate backup <FILE|STORE>
       quorate backup <COMMAND>

Commands:
  list  List them

Arguments:
  <FILE|STORE>  A new file

Options:
      --url <URL>  A <node> [env: QUORATE_URL=] [default: http://a]
  -h, --help       Print help

  quorate backup a.qb    one file

The cluster keeps serving.
""",
    "quorate backup list --help": """List them

Usage: quorate backup list

Options:
      --order <ORDER>
          The order

          Possible values:
          - new: Newest first
          - old: Oldest first

          [default: new]

      --all
          Every one, unlike --order or `--url`

--all    an example
""",
}


@pytest.fixture
def root(tmp_path: Path) -> Path:
    for name, text in FILES.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text.replace("ROOT", str(tmp_path)))
    (tmp_path / "quorate").chmod(0o755)
    assert run(tmp_path, "--update") == ""
    return tmp_path


def run(root: Path, *flags: str) -> str:
    """The errors of the generator."""
    command = [sys.executable, "-m", "reference", *flags, root, root / "quorate"]
    ran = subprocess.run(command, cwd=Path(__file__).parent, capture_output=True, text=True, check=False)
    assert ran.returncode == (1 if ran.stderr else 0)
    return ran.stderr


def page(root: Path, name: str) -> str:
    return (root / f"docs/reference/{name}.md").read_text()


def edit(root: Path, file: str, old: str, new: str) -> None:
    text = (root / file).read_text()
    assert old in text
    (root / file).write_text(text.replace(old, new))


def test_errors_are_sorted_by_status_and_keep_the_introduction(root: Path) -> None:
    assert page(root, "errors") == (
        "# errors\n\nBy hand.\n\n<!-- Generated from here on. -->\n\n"
        "## large\n\n**413** Large.\n\nIt is too large.\n\n**Fix**: Send less.\n\n"
        "## held\n\n**503** The cluster is held.\n\n"
        "It is `docs/backup.md`. See [Taking one](../operate/backup.md#taking-one).\n\n**Fix**: Wait, and\nretry.\n"
    )
    assert run(root) == ""


def test_each_key_has_its_default_and_its_comment(root: Path) -> None:
    header = "| key | default | meaning |\n|---|---|---|\n"
    assert page(root, "configuration").endswith(
        f"### `[http]`\n\nThe API.\n\n{header}"
        "| `size` | `1MiB` | A size, or `a\\|b`. |\n| `connections_max` | `10000` | A limit. |\n\n"
        f"### `[http.tls]`\n\nHTTPS.\n\n{header}| `key_file` | unset | A key. |\n"
    )


def test_each_metric_has_one_row(root: Path) -> None:
    assert page(root, "metrics").endswith(
        "## Requests\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n"
        "| `quorate_requests_total` | counter | `route`, `status` "
        "| Requests so far. See [Backups](../operate/backup.md). |\n"
    )


def test_a_route_links_its_schemas_and_each_schema_stands_once(root: Path) -> None:
    assert page(root, "routes-shop").endswith(
        "## Routes: orders\n\nSales.\n\n### `PUT /v1/orders/{id}`\n\nPlace it.\n\n"
        "| parameter | type | meaning |\n|---|---|---|\n| `id` in the path, required | string |  |\n\n"
        "- Role: `write`.\n- Body: [Order](#order).\n- **201** Placed: [Order](#order).\n\n"
        "## Schemas\n\n### Line\n\nIt is one of these:\n\n- `free`.\n- An object.\n  - `n`: integer, at least 1.\n\n"
        "### Order\n\nAn order.\n\n| field | type | meaning |\n|---|---|---|\n"
        "| `lines`, required | list of [Line](#line), at most 3 items |  |\n"
        "| `note` | string, at most 9 characters, or null | Any \\<text>. |\n"
    )
    assert page(root, "routes-cluster").endswith("- **200** It: [Order](routes-shop.md#order).\n")


def test_a_mention_of_a_moved_section_links_its_new_page(root: Path) -> None:
    (root / "docs/operate/taking.md").write_text("# Taking\n\n## One backup\n")
    edit(root, "docs/operate/backup.md", "## Taking one", '<a id="taking-one"></a>[Here](taking.md#one-backup)')
    assert run(root, "--update") == ""
    assert "See [One backup](../operate/taking.md#one-backup)." in page(root, "errors")


def test_commands_are_read_in_both_layouts_of_the_help(root: Path) -> None:
    header = "| option | meaning |\n|---|---|\n"
    assert "| [`quorate backup`](#quorate-backup) | Write a backup. |" in page(root, "commands")
    assert page(root, "commands").endswith(
        "## quorate backup\n\nWrite a backup.\n\n"
        "```text\nquorate backup <FILE|STORE>\nquorate backup <COMMAND>\n```\n\n"
        f"{header}| `<FILE\\|STORE>` | A new file. |\n"
        "| `--url <URL>` | A \\<node>. Default: `http://a`. Environment variable: `QUORATE_URL`. |\n\n"
        "```text\n  quorate backup a.qb    one file\n```\n\nThe cluster keeps serving.\n\n"
        "### quorate backup list\n\nList them.\n\n```text\nquorate backup list\n```\n\n"
        f"{header}| `--order <ORDER>` | The order. `new`: Newest first. `old`: Oldest first. Default: `new`. |\n"
        "| `--all` | Every one, unlike `--order` or `--url`. |\n\n```text\n  --all    an example\n```\n"
    )


@pytest.mark.parametrize(
    ("file", "old", "new", "stale"),
    [
        (CODES, "Send less.", "Send much less.", "errors"),
        ("docs/reference/errors.md", "**413**", "**414**", "errors"),
        ("quorate config show --json", "1.0 MiB", "2.0 MiB", "configuration"),
        ("src/lib.rs", "A key.", "A private key.", "configuration"),
        (NAMES, "}", '    /// New.\n    pub const NEW: &str = "quorate_new", gauge();\n}', "metrics"),
        ("openapi.json", "An order.", "A sale.", "routes-shop"),
        ("quorate backup --help", "  -h,", "      --new        New\n  -h,", "commands"),
    ],
)
def test_a_page_that_is_out_of_date_fails_until_it_is_updated(
    root: Path, file: str, old: str, new: str, stale: str
) -> None:
    edit(root, file, old, new)
    before = page(root, stale)
    assert run(root).startswith(f"--- docs/reference/{stale}.md\n")
    assert page(root, stale) == before
    assert (run(root, "--update"), run(root)) == ("", "")


@pytest.mark.parametrize(
    ("file", "old", "new", "error"),
    [
        (CODES, "    /// It is too large.\n", "", "an entry needs a comment"),
        (CODES, "#taking-one", "#gone", "that page has no such heading"),
        (CODES, "operate/backup.md", "gone.md", "the manual has no page gone.md"),
        ("docs/reference/errors.md", "<!-- Generated", "<!--", "has no line that begins with"),
        ("src/lib.rs", "    /// A key.\n", "", "`key_file` needs a comment"),
        ("src/lib.rs", "pub key_file", "pub other", "0 structs with `deny_unknown_fields` have exactly the keys"),
        ("src/lib.rs", "names::REQUESTS", '"quorate_other"', "src/lib.rs records quorate_other; declare it"),
        ("src/lib.rs", ', "route" => route', "", "as counter(status)"),
        ("src/lib.rs", "counter!", "gauge!", "as gauge(status, route)"),
        (NAMES, "so far.", "so", "is its HELP"),
        (NAMES, ", counter(route, status)", "", "this is not a declaration of a metric"),
        ("quorate backup --help", "A new file", "", "does not explain <FILE|STORE>"),
    ],
)
def test_a_gap_in_the_source_is_named(root: Path, file: str, old: str, new: str, error: str) -> None:
    edit(root, file, old, new)
    assert error in run(root, "--update")
