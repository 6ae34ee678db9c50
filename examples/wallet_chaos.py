"""The load and the check for examples/wallet.rs:

cargo run --example wallet -- chaos --load 'python3 examples/wallet_chaos.py load' \\
    --check 'python3 examples/wallet_chaos.py check'
"""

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
WALLETS = Path("wallets.txt")
STEPS = [
    ("deposit", {"amount": 9}, 9),
    ("close", {}, 9),
    ("deposit", {"amount": 5}, 5),
    ("withdraw", {"amount": 6}, "rejected"),
    ("withdraw", {"amount": 2}, 3),
]
"""Each command, with its body and the expected reply."""


def send(path: str, key: str, body: object) -> object:
    """Repeats a command through any node until it has a reply or a rejection."""
    headers = {"idempotency-key": key, "content-type": "application/json"}
    while True:
        request = Request(random.choice(NODES) + path, json.dumps(body).encode(), headers)
        try:
            with urlopen(request, timeout=1) as response:
                return json.load(response)
        except HTTPError as error:
            if error.code == 409:
                return "rejected"
            if error.code < 500 and error.code != 429:
                raise
        except (OSError, HTTPException):
            pass
        time.sleep(0.05)


def load() -> None:
    with WALLETS.open("w") as wallets:
        for wallet in itertools.count():
            for step, (command, body, expected) in enumerate(STEPS):
                reply = send(f"/v1/wallets/{wallet}/{command}", str(step), body)
                if reply != expected:
                    sys.exit(f"step {step} of wallet {wallet} got {reply}, and not {expected}")
            print(wallet, file=wallets, flush=True)


def check() -> None:
    wallets = WALLETS.read_text().split()
    if not wallets:
        sys.exit("the load has finished no wallet")
    for wallet in wallets:
        with urlopen(f"{NODES[0]}/v1/wallets/{wallet}") as response:
            state = json.load(response)
        if state != {"balance": 3}:
            sys.exit(f"wallet {wallet} has {state}")


if sys.argv[1] == "check":
    check()
else:
    load()
