#!/usr/bin/env python3
"""Runs the trials of check.py, and then uses the newest features on the opened directories.

    newest.py BINARY FIXTURE_FOLDER

The nodes, their directories and a new backup must then show the newest format. That is `FORMAT` of this checkout.
COMPAT_FORMAT gives another number, for a binary of another commit.
"""

import contextlib
import copy
import json
import os
import re
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

import check
from features import FEATURES, expect, send, wait_for

ROOT = Path(__file__).resolve().parents[3]
ADMIN = "the-token-of-the-admin"


def try_directories(binary: str, fixture: Path, expected: Any, folder: str, got: list[Any]) -> tuple[bool, str]:
    check.unpack(fixture, folder)
    steps: list[Callable[[], None]] = [
        *FEATURES,
        partial(nodes_show_the_newest_format, Path(folder)),
        partial(backup_has_the_newest_format, binary, Path(folder, "new.qb")),
    ]
    try:
        with (
            admin_token(Path(folder, "token")) as setting,
            check.cluster(binary, folder, expected["settings"] | setting),
        ):
            is_equal, finding = check.compare(with_listed_admin(expected), got)
            passed = sum(map(passes, steps))
    except check.Refused as refusal:
        return False, f"REFUSED, {refusal}"
    return is_equal and passed == len(steps), f"{finding}, {passed} of {len(steps)} checks of the newest features pass"


def nodes_show_the_newest_format(folder: Path) -> None:
    newest = newest_format()
    wait_for([{"format": newest}] * 3, lambda: [send("GET", "/admin/v1/status", node=node) for node in range(3)])
    marks = [f"n{number}/data/format-{newest}" for number in (1, 2, 3)]
    wait_for(marks, lambda: sorted(str(mark.relative_to(folder)) for mark in folder.glob("*/data/format-*")))


def backup_has_the_newest_format(binary: str, file: Path) -> None:
    environment = os.environ | {"QUORATE_TOKEN": ADMIN}
    subprocess.check_output([binary, "backup", file, "--url", check.URLS[0]], env=environment, timeout=120)
    verified = subprocess.check_output([binary, "backup", "verify", "--json", file], timeout=120)
    expect({"format": newest_format()}, json.loads(verified))


def newest_format() -> int:
    [number] = re.findall(r"pub const FORMAT: u16 = (\d+);", (ROOT / "crates/storage/src/format.rs").read_text())
    return int(os.environ.get("COMPAT_FORMAT", number))


@contextlib.contextmanager
def admin_token(file: Path) -> Iterator[dict[str, str]]:
    """Adds a token to each request, and yields its setting. Only a cluster that asks for tokens stores one."""
    file.write_text(ADMIN)
    check.DIRECT.addheaders.append(("authorization", f"Bearer {ADMIN}"))
    try:
        yield {"QUORATE__HTTP__TOKENS": f"ops:admin:{file}"}
    finally:
        check.DIRECT.addheaders.pop()


def with_listed_admin(expected: Any) -> Any:
    """Adds the admin's token to the recorded list of tokens."""
    expected = copy.deepcopy(expected)
    for answer in expected.get("outside_of_backups", []):
        if answer["path"] == "/admin/v1/tokens":
            answer["body"]["data"].append({"name": "ops", "stored": False})
    return expected


def passes(step: Callable[[], None]) -> bool:
    try:
        step()
    except AssertionError:
        traceback.print_exc(file=sys.stdout)
        return False
    return True


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    check.main(try_directories)
