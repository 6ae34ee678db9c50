"""Fills a cluster with orders and documents. Both loads go on after refusals, for as long as they make progress."""

import base64
import json
import random
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from scenarios.size.cluster import STALL_SECONDS, Cluster

DOCUMENTS = "/v1/documents/size"
DOCUMENT_BYTES = 10_000
BATCH, WRITERS = 20, 6
CLIENTS, SKUS = 256, 100
ROUND_SECONDS_MAX = 120
RETRIED = (429, 503, 504)
RETRY_PAUSE_SECONDS = 0.2


def confirm_orders(cluster: Cluster, orders: int) -> int:
    """Confirms at least so many orders, and returns their number."""
    file = cluster.nodes.folder / "report.json"
    done, seconds, progress_at = 0, 1 + min(9, orders // 10_000), time.monotonic()
    while done < orders:
        options = ["--concurrency", str(CLIENTS), "--skus", str(SKUS), "--duration", f"{seconds}s", "--warmup", "0s"]
        try:
            cluster.run("bench", *options, "--json", file)
        except RuntimeError:
            cluster.pids()
            if time.monotonic() - progress_at > STALL_SECONDS:
                raise
            continue
        confirmed = json.loads(file.read_text())["succeeded"]
        done, progress_at = done + confirmed, time.monotonic()
        rate = confirmed / seconds
        print(f"  {done:,} of {orders:,} orders, {rate:,.0f} per second", flush=True)
        # The rate varies, so a round aims at less than the rest.
        seconds = max(1, min(ROUND_SECONDS_MAX, 4 * seconds, int(0.8 * (orders - done) / rate)))
    return done


def write_documents(cluster: Cluster, documents: int, sample: Callable[[], None] = lambda: None) -> None:
    """Writes new values under the same ids at each call. Calls `sample` several times a second."""
    stop = threading.Event()
    batches = [0] * WRITERS

    def write(writer: int) -> None:
        address = cluster.nodes.url(writer % cluster.nodes.count).removeprefix("http://")
        with closing(HTTPConnection(address, timeout=30)) as connection:
            for first in range(writer * BATCH, documents, WRITERS * BATCH):
                body = batch(range(first, min(first + BATCH, documents)))
                while not stop.is_set() and not is_stored(connection, body):
                    stop.wait(RETRY_PAUSE_SECONDS)
                if stop.is_set():
                    return
                batches[writer] += 1

    with ThreadPoolExecutor(WRITERS) as threads:
        writers = [threads.submit(write, writer) for writer in range(WRITERS)]

        def is_done() -> bool:
            sample()
            # `result` raises the error of a writer.
            return len([writer.result() for writer in writers if writer.done()]) == WRITERS

        try:
            cluster.wait("the documents are stored", is_done, lambda: sum(batches))
        finally:
            stop.set()


def batch(numbers: range) -> bytes:
    """The ids are scattered. The values are random bytes in Base64, which compression can only decode."""
    entries = []
    for number in numbers:
        scattered = number * 0x9E3779B97F4A7C15 % (1 << 64)
        value = base64.b64encode(random.randbytes(DOCUMENT_BYTES * 3 // 4))
        entries.append(b'{"id":"%016x","document":"%b"}' % (scattered, value))
    return b'{"documents":[%b]}' % b",".join(entries)


def is_stored(connection: HTTPConnection, body: bytes) -> bool:
    """False if the request must be repeated."""
    try:
        connection.request("PATCH", DOCUMENTS, body, {"content-type": "application/json"})
        answer = connection.getresponse()
        text = answer.read().decode()
    except (OSError, HTTPException):
        connection.close()
        return False
    if answer.status != 200 and answer.status not in RETRIED:
        raise RuntimeError(f"a write of documents has failed: {text}")
    return answer.status == 200
