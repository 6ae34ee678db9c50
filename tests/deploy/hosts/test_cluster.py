"""The life of a cluster from `quorate init`, behind its HAProxy."""

import re
import sys
from pathlib import Path

import httpx
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_health.v1.health_pb2_grpc import HealthStub
from harness.processes import output
from harness.waiting import wait_until
from lab import HERE_ADDRESS, QUICK, call, nodes, url

HERE = Path(__file__).parent
PROXY = f"{HERE_ADDRESS}:8443"


def start_haproxy(lab):
    (lab.folder / "haproxy.log").unlink(missing_ok=True)
    process = lab.start("haproxy", "haproxy", "-db", "-f", lab.files / "haproxy/haproxy.cfg")
    wait_until("HAProxy serves", lambda: lab.run("ready", "--url", f"https://{PROXY}").returncode == 0)
    return process


def wait_status(client, path, status):
    wait_until(
        f"{path} answers {status}", lambda: client.get(path).status_code == status, ignored=(httpx.ConnectError,)
    )


def owners(client):
    names = {member["node"]: member["name"] for member in client.get("/admin/v1/members").json()["data"]}
    return {names.get(shard["owner"]) for shard in client.get("/admin/v1/shards").json()["data"]}


def is_settled(lab, *numbers):
    shards = [shard for i in numbers for shard in lab.ask("shards", "--url", url(i))["data"]]
    return all(shard["owner"] and shard["voters"] in ([], shard["replicas"]) for shard in shards)


def test_worker_and_clients_go_on_while_a_node_joins_and_another_is_cut_off(lab):
    lab.init(*nodes(1, 2, 3), "--balancer", HERE_ADDRESS, *QUICK)
    for i in (1, 2, 3):
        lab.start_node(i)
    lab.wait_ready(1, 2, 3)
    haproxy = start_haproxy(lab)
    token = lab.token("mailer", "queues:mail", "workflows:welcome")
    for i in (1, 2, 3):
        wait_status(lab.client(url(i), token), "/v1/queues/mail", 200)
    variables = lab.variables | {"QUORATE_URL": f"https://{PROXY}", "QUORATE_TOKEN": token}
    lab.start("worker", "quorate-worker", "mailer:app", "--queues", "mail,welcome", env=variables, cwd=HERE)

    def greet(name):
        program = f"from mailer import greet; print(greet.delay({name!r}).get(timeout=120))"
        return output(sys.executable, "-c", program, env=variables, cwd=HERE).strip()

    assert greet("Ada") == "Hello, Ada"
    with lab.client(f"https://{PROXY}", token) as client:
        for name in ("Grace", "payer"):
            program = f"from mailer import welcome; welcome.start({name!r}, key={name!r})"
            output(sys.executable, "-c", program, env=variables, cwd=HERE)
        wait_until("the workflow ends", lambda: "Hello, Grace" in client.get("/v1/workflows/welcome/Grace").text)
        wait_until(
            "the run names its missing scope",
            lambda: "queues:billing" in client.get("/v1/workflows/welcome/payer").text,
        )

    lab.init(*nodes(4), "--set=node.owner_priority=0")
    lab.start_node(4)
    lab.wait_ready(4)
    wait_status(lab.client(url(4), token), "/v1/queues/mail", 200)
    wait_until("the replicas have moved", lambda: is_settled(lab, 1, 2, 3, 4), pause=0.5)
    haproxy.terminate()
    haproxy.wait()
    start_haproxy(lab)
    methods = lab.methods(PROXY)

    lab.drop(1, f"ip saddr != {HERE_ADDRESS}")
    cut_off = lab.client(url(1))
    wait_status(cut_off, "/readyz?serving=true", 503)
    wait_until("HAProxy skips n1", lambda: re.findall(r"nodes/n1 is (\w+)", lab.log("haproxy"))[-1:] == ["DOWN"])
    assert [cut_off.get(path).status_code for path in ("/readyz", "/readyz?serving=true")] == [200, 503]
    with lab.channel("192.0.2.1:8080") as channel:
        assert next(HealthStub(channel).Watch(HealthCheckRequest())).status == HealthCheckResponse.NOT_SERVING
        assert HealthStub(channel).Check(HealthCheckRequest()).status == HealthCheckResponse.NOT_SERVING
    assert lab.run("ready").returncode == 3
    assert re.match(r"node +n[234]", lab.run("status").stdout)
    second = lab.client(url(2))
    wait_until("the nodes with the higher priority own all shards", lambda: owners(second) <= {"n2", "n3"})
    # HAProxy repeats none of these writes, because they have no idempotency key.
    with lab.client(f"https://{PROXY}") as client, lab.channel(PROXY) as channel:
        for number in range(20):
            assert client.put(f"/v1/documents/notes/{number}", json=number).status_code == 201
            assert call(channel, methods["EnqueueTask"], queue=f"q{number}", payload="1").id
        call(channel, methods["PurgeQueue"], queue="q0")
    assert greet("Edsger") == "Hello, Edsger"
    audited = (
        f'token="admin" client="{HERE_ADDRESS}" forwarded_for="{HERE_ADDRESS}" method=POST path="/v1/queues/q0/purge"'
    )
    wait_until("a node logs the purge", lambda: any(audited in lab.log(f"n{i}") for i in (2, 3, 4)))

    watcher = lab.token("watcher", role="read")
    lab.ask("tokens", "revoke", "mailer")
    for i in (2, 3, 4):
        wait_status(lab.client(url(i), token), "/v1/queues/mail", 401)
    assert [token["name"] for token in lab.ask("tokens", "list")["data"]] == ["admin", "prometheus", "watcher"]

    # Without any majority, an operator still sees the status.
    for i in (1, 2, 3):
        lab.nodes[i].kill()
    lab.wait_logged("haproxy", "backend 'nodes' has no server available")
    wait_status(lab.client(f"https://{PROXY}", watcher), "/admin/v1/status", 200)
    assert lab.run("ready", "--url", f"https://{PROXY}").returncode != 0
