"""A load for `quorate chaos`. It writes new documents, and lists each write of which it hears that nothing happened.

`refused_load.py client` writes through the Python client, and `refused_load.py haproxy ADDRESS` through HAProxy.
"""

from __future__ import annotations

import asyncio
import itertools
import os
import subprocess
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TextIO

import httpx

from quorate_client import NodesUnreachableError, OutcomeUnknownError, Quorate, UnavailableError

NODES = os.environ["QUORATE_URL"].split(",")
CONFIG = Path(__file__).parents[3] / "cluster-config/haproxy.cfg"

Write = Callable[[str], Awaitable[bool]]
"""Writes the document with this id. Returns true if the answer says that nothing happened."""


def through_client(timeout: float) -> Write:
    # The test cuts this node off.
    app = Quorate(NODES[0], timeout=timeout)

    async def write(name: str) -> bool:
        try:
            await app.documents.put("notes", name, {})
        except (UnavailableError, OutcomeUnknownError, NodesUnreachableError) as error:
            return isinstance(error, UnavailableError)
        return False

    return write


def through_haproxy(address: str) -> Write:
    servers = {f"N{number}": url.removeprefix("http://") for number, url in enumerate(NODES, 1)}
    # The chaos run ends HAProxy together with this process.
    subprocess.Popen(["haproxy", "-db", "-f", CONFIG], env=os.environ | servers | {"LISTEN": address})
    client = httpx.AsyncClient(base_url=f"http://{address}", timeout=10)

    async def write(name: str) -> bool:
        try:
            answer = await client.put(f"/v1/documents/notes/{name}", json={}, headers={"idempotency-key": name})
        except httpx.TransportError:
            return False
        return answer.status_code in (429, 503, 507)

    return write


async def write_until_stopped(writes: list[Write], refused: TextIO) -> None:
    names = map(str, itertools.count())

    async def repeat(write: Write) -> None:
        for name in names:
            if await write(name):
                refused.write(f"/v1/documents/notes/{name}\n")
            await asyncio.sleep(0.05)

    await asyncio.gather(*map(repeat, writes))


def slow_down_disks() -> None:
    """Several writes are then stored and not yet answered, at whatever moment a fault begins."""
    fault = {"fault": "slow-disk", "delay_ms": 100, "duration_ms": 60_000}
    for url in NODES:
        httpx.post(f"{url}/admin/v1/faults", json=fault, timeout=30).raise_for_status()


if __name__ == "__main__":
    slow_down_disks()
    if sys.argv[1] == "haproxy":
        writers = [through_haproxy(sys.argv[2])] * 16
    else:
        # The longer timeout leaves time for a retry after a 504. With the shorter one, the first refusal is final.
        writers = [through_client(timeout=5)] * 12 + [through_client(timeout=1)] * 4
    # SIGTERM would lose the lines in a larger buffer.
    with Path(os.environ["CHAOS_REFUSED_FILE"]).open("a", buffering=1) as file:
        asyncio.run(write_until_stopped(writers, file))
