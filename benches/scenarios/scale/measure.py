"""Measures one cluster: its start, its idle cost, its cost under load, and its failover."""

import json
import shutil
import statistics
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

from harness.nodes import Nodes
from harness.waiting import retry_until
from scenarios import failover
from scenarios.scale.figures import Figures, Shape
from scenarios.scale.usage import Counters, cpu_seconds, other_cores

PARTS = ["idle", "load", "failover"]
# The time in which the work of the start ends, and the length of the measurement after it.
SETTLE_SECONDS, IDLE_SECONDS = 2, 3
WARMUP_SECONDS = 2
LOAD_ATTEMPTS = 3
KILLS = 3
FEED_TYPES = ["order", "payment", "stock"]


@dataclass(frozen=True)
class Plan:
    """The settings that all clusters of a run share."""

    generator: Path
    parts: list[str]
    seconds: int
    settings: list[str]


def measure(binary: Path, shape: Shape, plan: Plan, has_feed: bool) -> Figures:
    # Many nodes on few cores answer slowly, and an order that times out would be work without a result.
    settings = [f"cluster.shards={shape.shards}", "http.write_timeout=9s", *plan.settings]
    nodes = Nodes(binary.resolve(), settings, count=shape.nodes)
    with nodes:
        try:
            values = {"forming_s": form(nodes)}
            retry_until("every shard is with its preferred owner", lambda: is_balanced(nodes))
            if has_feed:
                turn_feed_on(nodes)
            if "idle" in plan.parts:
                values["idle_cores"] = idle_cores(nodes)
            if "load" in plan.parts:
                values |= under_load(nodes, shape, plan)
            # Fewer than three nodes have no majority without the owner.
            if "failover" in plan.parts and shape.nodes >= 3:
                values["failover_s"] = statistics.median(gap for _, gap in failover.measure(nodes, KILLS))
        except Exception as error:
            raise RuntimeError(f"{binary} {shape} failed; the logs of the nodes are in {nodes.folder}") from error
        finally:
            # A drain would wait for shards that no node is left to take.
            nodes.kill_all()
    shutil.rmtree(nodes.folder)
    return Figures(f"{binary} with the feed" if has_feed else str(binary), shape, values)


def form(nodes: Nodes) -> float:
    began = time.monotonic()
    nodes.start_all()
    nodes.all_shards_owned()
    return time.monotonic() - began


def turn_feed_on(nodes: Nodes) -> None:
    status, answer = nodes.call(0, "PUT", "/admin/v1/feed", {"types": FEED_TYPES}, timeout=30)
    if status != 200:
        raise RuntimeError(f"the feed was not turned on: {answer}")


def is_balanced(nodes: Nodes) -> bool:
    status, catalog = nodes.call(0, "GET", "/admin/v1/entities/_catalog/cluster")
    if status != 200:
        return False
    preferred = {placement["group"]: placement["preferred"] for placement in catalog["state"]["placements"]}
    return all(shard["owner"] == preferred.get(shard["shard"]) for shard in nodes.shards(0))


def idle_cores(nodes: Nodes) -> float:
    time.sleep(SETTLE_SECONDS)
    began, before = time.monotonic(), sum(cpu_seconds(process.pid) for process in nodes.processes)
    time.sleep(IDLE_SECONDS)
    return (sum(cpu_seconds(process.pid) for process in nodes.processes) - before) / (time.monotonic() - began)


def start_load(nodes: Nodes, shape: Shape, plan: Plan) -> subprocess.Popen[str]:
    """Returns `quorate bench` after its warm-up.

    It gives up if an owner is lost while it creates the stock. That happens when a node waits for a core for longer
    than `replication.election_max`."""
    urls = ",".join(nodes.url(i) for i in range(shape.nodes))
    command = [str(plan.generator.resolve()), "bench", "--url", urls, "--concurrency", str(shape.connections)]
    # One more second keeps the load up while the counters are read.
    command += ["--warmup", "0s", "--duration", f"{WARMUP_SECONDS + plan.seconds + 1}s", "--json", "-"]
    for _ in range(LOAD_ATTEMPTS):
        load = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        nodes.running.append(load)
        assert load.stderr
        # It prints one line before it creates the stock, and then one after each second of load.
        notes = [load.stderr.readline() for _ in range(1 + WARMUP_SECONDS)]
        if all(notes):
            return load
        load.communicate()
        print(f"{shape}: the load did not start: {[note for note in notes if note][-1:]}", flush=True)
    raise RuntimeError(f"the load did not start in {LOAD_ATTEMPTS} attempts")


def under_load(nodes: Nodes, shape: Shape, plan: Plan) -> dict[str, float]:
    load = start_load(nodes, shape, plan)
    before = counters(nodes)
    others = other_cores([load.pid, *(process.pid for process in nodes.processes)], plan.seconds)
    rates = [now.since(then) for then, now in zip(before, counters(nodes), strict=True)]
    report, notes = load.communicate()
    orders, cores = sum(rate.orders for rate in rates), sum(rate.cores for rate in rates)
    if load.returncode != 0 or orders == 0:
        raise RuntimeError(f"the load failed, or confirmed no order in time:\n{notes}")
    result = json.loads(report)
    if result["errors"]:
        print(f"{shape}: requests failed: {result['errors']}", flush=True)
    busiest = max(rate.cores for rate in rates) / cores
    return {
        "orders_per_second": orders,
        "order_cpu_ms": cores / orders * 1000,
        "order_entries": sum(rate.entries for rate in rates) / orders,
        "order_switches": sum(rate.switches for rate in rates) / orders,
        "busiest_share": busiest,
        "busiest_ratio": busiest * shape.nodes,
        "failed_requests": result["failed"] + result["unanswered"],
        "other_cores": others,
    }


def counters(nodes: Nodes) -> list[Counters]:
    with ThreadPoolExecutor(nodes.count) as threads:
        return list(threads.map(lambda i: Counters.read(nodes.processes[i].pid, nodes.url(i)), range(nodes.count)))
