"""The workflow on DBOS, and its clients: on_dbos.py EXECUTOR CLIENTS SECONDS FILE

Writes the latency of each workflow that ended in the measured time to FILE, in milliseconds. The functions are plain
ones, because DBOS hands the SQL of `async` ones to threads anyway."""

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from dbos import DBOS

WARMUP_SECONDS = 2


@DBOS.step()
def add_one(number: int) -> int:
    return number + 1


@DBOS.workflow()
def three(number: int) -> int:
    for _ in range(3):
        number = add_one(number)
    return number


def client(start: float, end: float) -> list[float]:
    latencies_ms = []
    while (began := time.monotonic()) < end:
        assert three(100) == 103
        if start < (ended := time.monotonic()) <= end:
            latencies_ms.append((ended - began) * 1000)
    return latencies_ms


def main(executor: str, clients: int, seconds: int, file: Path) -> None:
    DBOS(config={
        "name": "peers", "system_database_url": os.environ["DATABASE_URL"], "executor_id": executor,
        "sys_db_pool_size": clients + 5, "log_level": "WARNING",
    })
    DBOS.launch()
    start = time.monotonic() + WARMUP_SECONDS
    with ThreadPoolExecutor(clients) as threads:
        parts = list(threads.map(lambda _: client(start, start + seconds), range(clients)))
    file.write_text(json.dumps([latency for part in parts for latency in part]))
    DBOS.destroy()


main(sys.argv[1], int(sys.argv[2]), int(sys.argv[3]), Path(sys.argv[4]))
