"""The load and the check for `booking chaos`: each guest pays once for one seat, and gets its ticket."""

import itertools
import json
import os
import random
import sys
import time
from http.client import HTTPException
from pathlib import Path
from urllib.error import HTTPError
from urllib.request import Request, urlopen

NODES = os.environ["QUORATE_URL"].split(",")
SOLD = Path("sold.txt")


def send(path: str, body: object = None) -> object:
    """Repeats a request through any node until the cluster has decided it. Returns `None` for a rejection."""
    data = None if body is None else json.dumps(body).encode()
    headers = {"content-type": "application/json", "idempotency-key": path}
    while True:
        try:
            with urlopen(Request(random.choice(NODES) + path, data, headers), timeout=2) as response:
                return json.load(response)
        except HTTPError as error:
            if error.code == 409:
                return None
            if error.code < 429:
                raise
        except (OSError, HTTPException):
            pass
        time.sleep(0.1)


def load() -> None:
    with SOLD.open("w") as sold:
        for number in itertools.count():
            guest = {"guest": f"guest-{number}"}
            send(f"/wallets/guest-{number}/top-ups", {"amount": 100})
            # The hold may expire if a clock jumps.
            if send(f"/seats/A-{number}/hold", guest) and send(f"/seats/A-{number}/buy", guest):
                print(number, file=sold, flush=True)
            time.sleep(0.05)


def check() -> None:
    numbers = SOLD.read_text().split()
    for number in numbers:
        found = send(f"/seats/A-{number}"), send(f"/wallets/guest-{number}")
        if found != ({"status": "ticketed", "guest": f"guest-{number}"}, 60):
            sys.exit(f"seat A-{number} and its guest's wallet are {found}")
    print(f"{len(numbers)} seats are paid once")


{"load": load, "check": check}[sys.argv[1]]()
