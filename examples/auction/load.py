"""The load for `auction chaos --faults rolling-restart`. It fails if a node answers a request with an error."""

import itertools
import json
import os
import random
import sys
import time
from http.client import HTTPException
from urllib.error import HTTPError
from urllib.request import Request, urlopen

NODES = os.environ["QUORATE_URL"].split(",")


def send(path: str, body: bytes | None = None) -> None:
    try:
        urlopen(Request(random.choice(NODES) + path, body, {"content-type": "application/json"}), timeout=30).close()
    except HTTPError as error:
        # The saleroom may have bid more.
        if error.code != 409:
            sys.exit(f"{path} has failed: {error.read().decode()}")
    except (OSError, HTTPException):
        pass  # The node is down, and a load balancer would have chosen another one.


for amount in itertools.count(1):
    send("/floor")
    send("/bids", json.dumps({"bidder": "the load", "amount": amount}).encode())
    time.sleep(0.02)
