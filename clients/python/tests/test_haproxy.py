"""gRPC and long requests through HAProxy, with `cluster-config/haproxy.cfg`. Needs `haproxy`."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path

import grpc
import httpx
import pytest
from grpc_health.v1.health_pb2 import HealthCheckRequest, HealthCheckResponse
from grpc_health.v1.health_pb2_grpc import HealthStub
from harness.ports import free_ports
from harness.processes import Servers
from harness.waiting import wait_until

from conftest import https_node, one_node
from reflected import Method

SHIPPED = (Path(__file__).parents[3] / "cluster-config/haproxy.cfg").read_text()
KEY = [("idempotency-key", "k1")]


@contextlib.contextmanager
def haproxy(folder: Path, behind: str, config: str = SHIPPED, **variables: str) -> Iterator[str]:
    """Yields HAProxy's address. The node at the address `behind` stands for all three."""
    program = shutil.which("haproxy", path=f"{os.environ['PATH']}:/usr/sbin")
    assert program, "this test needs haproxy (Debian: apt-get install haproxy)"
    address, log = f"127.0.0.1:{free_ports(1)}", folder / "haproxy.log"
    (folder / "haproxy.cfg").write_text(config)
    variables |= {"LISTEN": address, "N1": behind, "N2": behind, "N3": behind}
    with Servers(folder, variables) as servers, httpx.Client(base_url=f"http://{address}") as client:
        process = servers.start("haproxy", program, "-db", "-f", folder / "haproxy.cfg")

        def is_served() -> bool:
            assert process.poll() is None, log.read_text()
            return client.get("/readyz").is_success

        wait_until(f"HAProxy answers; see {log}", is_served, 30, pause=0.02, ignored=(httpx.TransportError,))
        yield address


def assert_calls_have_their_status(address: str) -> None:
    with grpc.insecure_channel(address) as channel:
        enqueue, get = Method(channel, "TaskService/EnqueueTask"), Method(channel, "TaskService/GetTask")
        # Larger than HAProxy's buffer, too.
        for payload, metadata in [("1", KEY), ("2", []), (json.dumps("x" * 60_000), [])]:
            assert get(id=enqueue(metadata, queue="mail", payload=payload).id).payload == payload
        for metadata in (KEY, []):
            with pytest.raises(grpc.RpcError) as error:
                enqueue(metadata, queue="a b", payload="1")
            assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT
            assert dict(error.value.trailing_metadata())["x-error-code"] == "validation-failed"
        assert HealthStub(channel).Check(HealthCheckRequest(), timeout=30).status == HealthCheckResponse.SERVING


def test_calls_have_their_status(tmp_path: Path) -> None:
    with one_node(tmp_path) as behind, haproxy(tmp_path, behind.address(0)) as address:
        assert_calls_have_their_status(address)


def test_calls_have_their_status_if_nodes_use_https(tmp_path: Path) -> None:
    tls = f"ssl verify required ca-file {tmp_path}/ca.crt"
    with https_node(tmp_path) as behind, haproxy(tmp_path, behind.address(0), TLS=tls) as address:
        assert_calls_have_their_status(address)


def test_a_write_without_a_key_is_neither_repeated_nor_called_refused_when_its_node_dies(tmp_path: Path) -> None:
    # With one thread, HAProxy passes calls on in the order of their arrival.
    config = SHIPPED.replace("\nglobal\n", "\nglobal\n    nbthread 1\n")
    with (
        one_node(tmp_path) as behind,
        haproxy(tmp_path, behind.address(0), config) as address,
        grpc.insecure_channel(address) as channel,
    ):
        lease = Method(channel, "TaskService/LeaseTasks").future(queue="idle", wait={"seconds": 60})
        # After this answer, the node has the lease request, too.
        Method(channel, "TaskService/EnqueueTask")(queue="mail", payload="1")
        behind.end_node(0)
        error = lease.exception()
    # A second attempt would find no node and end in 503. REFUSED_STREAM would make clients repeat the call.
    assert isinstance(error, grpc.RpcError)
    assert (error.code(), "status: 502" in error.details()) == (grpc.StatusCode.UNAVAILABLE, True), error


def test_a_call_with_a_key_has_an_unknown_outcome_if_its_node_dies_and_the_next_refuses_it(tmp_path: Path) -> None:
    (tmp_path / "token").write_text("0123456789abcdef" * 4)
    # With one thread, HAProxy passes calls on in the order of their arrival.
    config = SHIPPED.replace("\nglobal\n", "\nglobal\n    nbthread 1\n")
    with one_node(tmp_path) as behind, one_node(tmp_path, f"http.tokens=tool:read:{tmp_path}/token") as guarded:
        config = re.sub(r'"\$\{N[23]-.*?"', guarded.address(0), config).replace("balance leastconn", "balance first")
        with haproxy(tmp_path, behind.address(0), config) as address, grpc.insecure_channel(address) as channel:
            lease = Method(channel, "TaskService/LeaseTasks").future(KEY, queue="idle", wait={"seconds": 60})
            # After this answer, the node has the lease request, too.
            Method(channel, "TaskService/EnqueueTask")(queue="mail", payload="1")
            behind.end_node(0)
            error = lease.exception()
    assert isinstance(error, grpc.RpcError)
    assert error.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    assert dict(error.trailing_metadata())["x-error-code"] == "outcome-unknown"
    assert dict(error.trailing_metadata())["idempotency-key"] == "k1"


def test_a_watch_of_the_health_outlasts_the_timeouts(tmp_path: Path) -> None:
    assert SHIPPED.count(" 90s\n") == 2
    with (
        one_node(tmp_path) as behind,
        haproxy(tmp_path, behind.address(0), SHIPPED.replace(" 90s\n", " 2s\n")) as address,
        grpc.insecure_channel(address) as channel,
    ):
        watch = HealthStub(channel).Watch(HealthCheckRequest(), timeout=60)
        assert next(watch).status == HealthCheckResponse.SERVING
        for _ in range(2):
            assert (
                httpx.post(f"http://{address}/v1/queues/idle/lease", json={"wait": "60s"}, timeout=30).status_code
                == 504
            )
        behind.processes[0].terminate()
        assert next(watch).status == HealthCheckResponse.NOT_SERVING
