"""The end of a stored token: its revocation, and its suspension by a restore."""

import shutil
from concurrent.futures import ThreadPoolExecutor

import grpc
from harness.waiting import wait_until
from lab import QUICK, call, nodes, url

ADDRESS = "192.0.2.1:8080"


def start(lab):
    lab.start_node(1)
    lab.wait_ready(1)


def test_revocation_ends_a_grpc_call_that_waits(lab):
    lab.init(*nodes(1), *QUICK)
    start(lab)
    lease = lab.methods(ADDRESS)["LeaseTasks"]
    with lab.channel(ADDRESS, lab.token("mailer", "queues:mail")) as channel, ThreadPoolExecutor() as pool:
        waiting = pool.submit(call, channel, lease, queue="mail", worker="w1", wait={"seconds": 60})
        wait_until("the worker waits", lambda: lab.client(url(1)).get("/v1/queues/mail").json()["workers"])
        lab.ask("tokens", "revoke", "mailer")
        assert waiting.exception().code() == grpc.StatusCode.UNAUTHENTICATED


def test_restored_tokens_are_resumed_by_name_or_all_at_once(lab):
    lab.init(*nodes(1), *QUICK)
    start(lab)
    tokens = {name: lab.token(name, role="read") for name in ("a", "b", "c")}
    lab.ask("backup", lab.folder / "backup.qb")
    lab.stop_node(1)
    shutil.rmtree(lab.folder / "n1")
    start(lab)
    lab.ask("restore", lab.folder / "backup.qb")

    def statuses():
        return [lab.client(url(1), token).get("/v1/orders").status_code for token in tokens.values()]

    assert statuses() == [401, 401, 401]
    assert lab.run("tokens", "list").stdout.count("suspended") == 3
    assert [lab.run("tokens", "resume", *words).returncode for words in ([], ["a", "--all"], ["nobody"])] == [2, 2, 1]
    assert lab.run("tokens", "resume", "b").stdout == "the token `b` works\n"
    assert statuses() == [401, 200, 401]
    assert [token["name"] for token in lab.ask("tokens", "resume", "--all")["data"]] == ["a", "c"]
    assert statuses() == [200, 200, 200]
    assert lab.run("tokens", "resume", "--all").stdout == "no token is suspended\n"
