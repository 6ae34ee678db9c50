"""The usual Python stack: FastAPI takes orders, Celery on Redis reserves, charges and confirms them in PostgreSQL."""

import shutil
from pathlib import Path
from urllib.request import urlopen

import postgres
import tasks_load
from common import HERE, Figure, Load, wrk
from harness.processes import Servers, output
from harness.waiting import retry_until

URL = "http://127.0.0.1:18000"
REDIS = 16392
ORDER = (
    '{"customer":"c","items":[{"sku":"SKU-<1-1000>","qty":1,"unit_price":"21.00"}],'
    '"payment":{"method":"card","token":"KEY"}}'
)
CONFIRMED = """SELECT count(*), extract(epoch FROM max(updated_at) - min(created_at)),
  1000 * percentile_cont(0.5) WITHIN GROUP (ORDER BY extract(epoch FROM updated_at - created_at)),
  1000 * percentile_cont(0.99) WITHIN GROUP (ORDER BY extract(epoch FROM updated_at - created_at))
  FROM orders WHERE status = 'CONFIRMED'"""


def redis(servers: Servers) -> None:
    """Redis with its defaults: snapshots from time to time, and so the last minutes are lost with the machine."""
    shutil.rmtree(servers.folder / "redis", ignore_errors=True)
    (servers.folder / "redis").mkdir()
    servers.start(
        "redis", "redis-server", "--port", str(REDIS), "--bind", "127.0.0.1", "--dir", servers.folder / "redis"
    )
    retry_until("Redis answers", lambda: "PONG" in output("redis-cli", "-p", str(REDIS), "ping"))


def orders(folder: Path, python: Path, seconds: int) -> list[Figure]:
    env = {
        "SHOP_BROKER": f"redis://127.0.0.1:{REDIS}/0",
        "SHOP_DB": f"postgres@127.0.0.1:{postgres.PRIMARY}/postgres",
        "PYTHONDONTWRITEBYTECODE": "1",
    }
    tools, here = python.parent, HERE / "python_stack"
    with postgres.running(folder / "postgres", replicated=False), Servers(folder / "logs") as servers:
        postgres.load_schema()
        redis(servers)
        servers.start(
            "api",
            tools / "uvicorn",
            "shop.api:app",
            "--port",
            "18000",
            "--workers",
            "2",
            "--no-access-log",
            "--log-level",
            "warning",
            env=env,
            cwd=here,
        )
        retry_until("the API answers", lambda: urlopen(f"{URL}/openapi.json").status == 200)
        place = lambda length: wrk(
            "FastAPI + Celery", "place", 64, length, URL, HERE / "load.lua", PATH_="/orders", BODY=ORDER
        )
        place(2)
        accepted = place(seconds)
        postgres.load_schema()
        output("redis-cli", "-p", str(REDIS), "flushall")
        servers.start(
            "worker",
            tools / "celery",
            "-A",
            "shop.tasks",
            "worker",
            "-c",
            "4",
            "--loglevel",
            "WARNING",
            "--without-gossip",
            "--without-mingle",
            env=env,
            cwd=here,
        )
        return [accepted, confirmed(place, seconds)]


def confirmed(place, seconds: int) -> Figure:
    """Places orders for a while, and waits until the workers have finished all of them."""
    place(max(1, seconds // 5))
    open_orders = "SELECT count(*) FROM orders WHERE status IN ('PENDING', 'RESERVED', 'PAID')"
    retry_until("the workers have finished", lambda: postgres.sql(postgres.PRIMARY, "-c", open_orders).strip() == "0", 600)
    count, span, p50, p99 = map(float, postgres.sql(postgres.PRIMARY, "-c", CONFIRMED).split("|"))
    return Figure("FastAPI + Celery", "checkout", 64, count / span, p50, p99)


def tasks(folder: Path, python: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    """Tasks without work, with two worker processes."""
    env = {"BROKER": f"redis://127.0.0.1:{REDIS}/0", "STARTS": str(folder / "starts")}
    here = HERE / "python_stack"
    with Servers(folder) as servers:
        redis(servers)
        servers.start(
            "worker",
            python.parent / "celery",
            "-A",
            "empty_tasks",
            "worker",
            "-c",
            "2",
            "--loglevel",
            "WARNING",
            "--without-gossip",
            "--without-mingle",
            env=env,
            cwd=here,
        )
        return tasks_load.measure("Celery + Redis", python, here / "empty_tasks.py", env, seconds, loads)
