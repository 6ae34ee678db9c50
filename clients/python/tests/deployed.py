"""An app whose declarations come from the environment, so that a test can deploy another version."""

import json
import os

from quorate_client import Quorate
from work import note

app = Quorate()
DECLARED = json.loads(os.environ.get("DECLARED", "{}"))
EVERY = DECLARED.pop("every", None)


@app.task(**DECLARED)
async def geocode(fails: bool = False) -> None:
    note("geocode", fails)
    if fails:
        raise OSError("the answer was lost")


if EVERY:
    app.every(EVERY)(geocode)
