"""The health and reflection services, called with gRPC's own clients for them."""

from __future__ import annotations

import queue
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest
from grpc_health.v1.health_pb2 import HealthCheckRequest
from grpc_health.v1.health_pb2 import HealthCheckResponse as Health
from grpc_health.v1.health_pb2_grpc import HealthStub
from grpc_reflection.v1alpha.reflection_pb2 import ServerReflectionRequest, ServerReflectionResponse
from harness.nodes import Nodes

from conftest import BINARY, one_node, wait_until
from reflected import Method

SERVICES = [f"quorate.v1.{name}Service" for name in ("Task", "Document", "Order")]
VERSIONS = ["v1", "v1alpha"]
LIST = ServerReflectionRequest(list_services="")


@pytest.fixture
def channel(cluster: Nodes) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(cluster.urls[0].removeprefix("http://")) as channel:
        yield channel


def check(channel: grpc.Channel, service: str = "") -> int:
    return HealthStub(channel).Check(HealthCheckRequest(service=service), timeout=30).status


def watch(channel: grpc.Channel, service: str = "") -> grpc.Call:
    return HealthStub(channel).Watch(HealthCheckRequest(service=service), timeout=120)


def reflection(channel: grpc.Channel, version: str) -> grpc.StreamStreamMultiCallable:
    """Both versions have the same messages."""
    path = f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
    return channel.stream_stream(path, ServerReflectionRequest.SerializeToString, ServerReflectionResponse.FromString)


def test_a_ready_node_serves_each_service_and_knows_no_other(channel: grpc.Channel) -> None:
    assert [check(channel, service) for service in ["", *SERVICES]] == [Health.SERVING] * 4
    with pytest.raises(grpc.RpcError) as error:
        check(channel, "quorate.v1.Other")
    assert error.value.code() == grpc.StatusCode.NOT_FOUND


def test_a_node_that_waits_for_its_seeds_is_not_serving(tmp_path: Path) -> None:
    settings = ["cluster.secret=a-secret-for-this-test", "http.drain_delay=0s"]
    with Nodes(BINARY, settings, tmp_path, count=2) as waiting, grpc.insecure_channel(waiting.address(0)) as channel:
        waiting.start_node(0)
        waiting.ready(0, "/livez")
        assert check(channel) == next(watch(channel)).status == Health.NOT_SERVING


def test_a_node_that_drains_is_not_serving_and_open_streams_do_not_delay_its_stop(tmp_path: Path) -> None:
    settings = ["http.drain_delay=1h", "http.drain_timeout=1h", "http.body_read_timeout=1h"]
    with one_node(tmp_path, *settings) as stopping, grpc.insecure_channel(stopping.address(0)) as channel:
        process = stopping.processes[0]
        requests: queue.Queue[ServerReflectionRequest | None] = queue.Queue()
        requests.put(LIST)
        reflected = reflection(channel, "v1")(iter(requests.get, None), timeout=120)
        known, unknown = watch(channel, SERVICES[0]), watch(channel, "other")
        try:
            assert (next(known).status, next(unknown).status) == (Health.SERVING, Health.SERVICE_UNKNOWN)
            assert next(reflected).list_services_response.service

            process.terminate()
            assert next(known).status == check(channel) == Health.NOT_SERVING
            assert all(call.is_active() for call in (known, unknown, reflected))
            # The second signal ends `drain_delay`.
            process.terminate()
            wait_until(lambda: process.poll() is not None, "the node has stopped")
            assert (process.returncode, list(known), list(unknown)) == (0, [], [])
        finally:
            requests.put(None)


@pytest.mark.parametrize("version", VERSIONS)
def test_reflection_lists_all_services(channel: grpc.Channel, version: str) -> None:
    (answer,) = reflection(channel, version)(iter([LIST]), timeout=30)
    standard = ["grpc.health.v1.Health", *(f"grpc.reflection.{version}.ServerReflection" for version in VERSIONS)]
    assert sorted(service.name for service in answer.list_services_response.service) == sorted(SERVICES + standard)


def test_reflection_says_enough_to_make_a_call(channel: grpc.Channel) -> None:
    task = Method(channel, "TaskService/EnqueueTask")(queue="reflected", payload="1", delay={"seconds": 60})
    assert (task.queue, task.payload) == ("reflected", "1")


def test_reflection_needs_a_token_and_health_needs_none(tmp_path: Path) -> None:
    token = "0123456789abcdef" * 4
    (tmp_path / "token").write_text(token)
    tokens = f"http.tokens=tool:read:{tmp_path}/token"
    with one_node(tmp_path, tokens) as guarded, grpc.insecure_channel(guarded.address(0)) as channel:
        assert check(channel) == next(watch(channel)).status == Health.SERVING
        for version in VERSIONS:
            with pytest.raises(grpc.RpcError) as error:
                list(reflection(channel, version)(iter([LIST]), timeout=30))
            assert error.value.code() == grpc.StatusCode.UNAUTHENTICATED
            metadata = [("authorization", f"Bearer {token}")]
            assert len(list(reflection(channel, version)(iter([LIST]), metadata=metadata, timeout=30))) == 1
