"""A consumer for `quorate-worker`. It notes each document, and stays in a page with `stuck` until there is a gate."""

import os
import time
from pathlib import Path

from quorate_client import Change, Quorate

app = Quorate()
FOLDER = Path(os.environ["WORK_FOLDER"])


@app.consumer("notes", types=["document"], start="now")
def note(changes: list[Change]) -> None:
    for change in changes:
        with (FOLDER / "consumed").open("a") as consumed:
            print(change["id"], file=consumed)
        while change["id"].endswith(":stuck") and not (FOLDER / "gate").exists():
            time.sleep(0.02)
