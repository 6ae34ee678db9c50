"""FastAPI in front of PostgreSQL's two transactions, with the synchronous replica."""

import json
import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import postgres
from common import HERE, WARMUP_SECONDS, Figure, Load, order_loads, wrk
from harness.ports import free_ports
from harness.postgres import sql, url
from harness.processes import Servers
from harness.waiting import retry_until

SYSTEM = "FastAPI + PostgreSQL"
WORKERS = min(os.cpu_count() or 1, 16)
# The connections of all workers together.
CONNECTIONS = 64


def orders(folder: Path, python: Path, seconds: int, loads: list[Load]) -> Iterator[Figure]:
    with postgres.running(folder / "postgres", replicated=True), Servers(folder / "logs") as servers:
        postgres.load_schema(*postgres.SCHEMAS[postgres.TWO])
        yield from order_loads(loads, seconds, partial(bench, start_api(servers, python)))


def start_api(servers: Servers, python: Path) -> str:
    """Returns the URL when each worker has its connections."""
    port = free_ports(1)
    pool_size = CONNECTIONS // WORKERS
    options = [f"--port={port}", f"--workers={WORKERS}", "--loop=uvloop", "--http=httptools", "--log-level=warning"]
    options += ["--no-access-log", "--no-proxy-headers", "--no-server-header"]
    env = {"DATABASE_URL": f"{url(postgres.PRIMARY)}?application_name=api", "POOL_SIZE": str(pool_size)}
    servers.start("api", python, "-m", "uvicorn", "app:app", *options, env=env, cwd=HERE / "postgres_api")
    connected = "pg_stat_activity WHERE application_name = 'api'"
    retry_until("each worker is connected", lambda: count(connected) == pool_size * WORKERS)
    return f"http://127.0.0.1:{port}"


def bench(api: str, work: str, clients: int, seconds: int, rate: int) -> Figure:
    assert not rate, "wrk cannot pace its requests"
    request = {"PATH_": "/orders", "BODY": body(work), "EXPECT": '"status":"confirmed"'}

    def load(length: int) -> Figure:
        return wrk(SYSTEM, work, clients, length, api, HERE / "load.lua", **request)

    load(WARMUP_SECONDS)
    confirmed = "orders WHERE status = 'CONFIRMED'"
    before = count(confirmed)
    figure = load(seconds)
    stored = count(confirmed) - before
    # wrk rounds its rate.
    if stored < figure.per_second * seconds - 1:
        raise RuntimeError(f"{SYSTEM}, {work}: {figure.per_second} answers per second, but only {stored} orders")
    return figure


def body(work: str) -> str:
    """The order of `quorate bench`, as a template for load.lua."""
    items = '{"sku":"SKU-<1-1000>","quantity":1,"unit_price":1999}'
    contact = ""
    if work == "basket":
        thirds = ["<1-333>", "<334-666>", "<667-1000>"]
        items = ",".join(f'{{"sku":"SKU-{third}","quantity":<1-3>,"unit_price":<199-19999>}}' for third in thirds)
        address = {"name": "Amara Chen", "line1": "<1-9999> Oak Avenue", "city": "Austin", "state": "TX"}
        address |= {"postal_code": "<10000-99999>", "country": "US"}
        contact = f',"email":"amara.chen<1-9999>@example.com","shipping_address":{json.dumps(address)}'
    customer = "cus_<100000000-999999999>"
    return f'{{"customer_id":"{customer}","items":[{items}],"currency":"USD","payment_method":"pm_card_ok"{contact}}}'


def count(rows: str) -> int:
    return int(sql(postgres.PRIMARY, "-c", f"SELECT count(*) FROM {rows}"))
