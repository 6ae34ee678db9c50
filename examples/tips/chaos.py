"""The load and the check for `tips chaos`. Each jar gets one request, which this client never repeats."""

import contextlib
import itertools
import os
import random
import sys
import time
from http.client import HTTPException
from pathlib import Path
from urllib.request import Request, urlopen

NODES = os.environ["QUORATE_URL"].split(",")
JARS = Path("jars.txt")


def load(route: str) -> None:
    with JARS.open("w") as jars:
        for jar in itertools.count():
            print(jar, file=jars, flush=True)
            request = Request(f"{random.choice(NODES)}/jars/{jar}/{route}", b"", {"idempotency-key": f"tip-{jar}"})
            with contextlib.suppress(OSError, HTTPException):
                urlopen(request, timeout=1).close()
            time.sleep(0.02)


def check() -> None:
    for jar in JARS.read_text().split():
        with urlopen(f"{NODES[0]}/jars/{jar}") as response:
            tips = int(response.read())
        if tips > 1:
            sys.exit(f"jar {jar} has {tips} tips from one request")


if sys.argv[1] == "check":
    check()
else:
    load(sys.argv[1])
