"""The gRPC services, called with `grpcio` and the code that it generates from `proto/`."""

from __future__ import annotations

import contextlib
import importlib
import importlib.resources
import io
import json
import re
import sys
import uuid
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import ModuleType, SimpleNamespace

import grpc
import httpx
import pytest
from google.protobuf.duration_pb2 import Duration
from grpc_tools import protoc
from harness.nodes import Nodes

ROOT = Path(__file__).parents[3]


@pytest.fixture(scope="module")
def generated(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SimpleNamespace]:
    """The modules generated from `proto/`, by name."""
    folder = tmp_path_factory.mktemp("generated")
    files = [str(file) for file in (ROOT / "proto").rglob("*.proto")]
    standard = importlib.resources.files("grpc_tools") / "_proto"
    options = [f"-I{ROOT / 'proto'}", f"-I{standard}", f"--python_out={folder}", f"--grpc_python_out={folder}"]
    assert protoc.main(["protoc", *options, *files]) == 0
    sys.path.insert(0, str(folder))

    def load(name: str) -> ModuleType:
        return importlib.import_module(f"quorate.v1.{name}")

    names = [
        "common_pb2",
        *(f"{name}_pb2{kind}" for name in ("tasks", "documents", "orders") for kind in ("", "_grpc")),
    ]
    yield SimpleNamespace(**{name: load(name) for name in names})
    sys.path.remove(str(folder))


@pytest.fixture
def channel(cluster: Nodes) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(cluster.urls[0].removeprefix("http://")) as channel:
        yield channel


def code_of(error: pytest.ExceptionInfo[grpc.RpcError]) -> tuple[grpc.StatusCode, str]:
    return error.value.code(), dict(error.value.trailing_metadata())["x-error-code"]


def test_the_example_in_the_documentation_is_true(cluster: Nodes, generated: SimpleNamespace) -> None:
    document = (ROOT / "docs/reference/http.md").read_text()
    example, expected = re.findall(r"```(?:python|text)\n(.*?)```", document, re.DOTALL)
    printed = io.StringIO()
    with contextlib.redirect_stdout(printed):
        exec(example.replace("127.0.0.1:8080", cluster.urls[0].removeprefix("http://")), {})
    assert printed.getvalue() == expected


def test_a_task_lives_its_life(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    many = [pb.EnqueueTaskRequest(queue="grpc-life", payload=str(number), priority=9 - number) for number in range(4)]
    enqueued = tasks.EnqueueTasks(pb.EnqueueTasksRequest(tasks=many)).tasks
    assert [task.status for task in enqueued] == [pb.TASK_STATUS_QUEUED] * 4

    leased = tasks.LeaseTasks(pb.LeaseTasksRequest(queue="grpc-life", worker="w1", max=4)).tasks
    assert [(task.id, task.payload) for task in leased] == [(task.id, task.payload) for task in enqueued]
    first, second, third, fourth = ({"id": task.id, "lease_token": task.lease_token} for task in leased)
    assert tasks.ReleaseTask(pb.ReleaseTaskRequest(**fourth)).status == pb.TASK_STATUS_QUEUED
    fourth["lease_token"] = tasks.LeaseTasks(pb.LeaseTasksRequest(queue="grpc-life")).tasks[0].lease_token
    extended = tasks.ExtendTask(pb.ExtendTaskRequest(**first, lease=Duration(seconds=600)))
    assert extended.lease_until.seconds > leased[0].lease_until.seconds + 300
    assert tasks.CompleteTask(pb.CompleteTaskRequest(**first, result="[1.0]")).result == "[1.0]"
    failed = tasks.FailTask(pb.FailTaskRequest(**second, error="broken", retry=False))
    assert (failed.status, failed.last_error) == (pb.TASK_STATUS_FAILED, "broken")
    assert tasks.CancelTask(pb.CancelTaskRequest(id=third["id"])).status == pb.TASK_STATUS_CANCELLED
    done = [pb.CompletedTask(**third), pb.CompletedTask(**fourth)]
    lost, completed = tasks.CompleteTasks(pb.CompleteTasksRequest(queue="grpc-life", tasks=done)).tasks
    assert (lost.code, completed.status) == ("lease-lost", pb.TASK_STATUS_SUCCEEDED)

    page = tasks.ListTasks(pb.ListTasksRequest(queue="grpc-life", status=pb.TASK_STATUS_SUCCEEDED, limit=1))
    assert (len(page.data), page.has_more) == (1, True)
    with pytest.raises(grpc.RpcError) as error:
        tasks.CompleteTask(pb.CompleteTaskRequest(**third))
    assert code_of(error) == (grpc.StatusCode.FAILED_PRECONDITION, "lease-lost")


@pytest.mark.parametrize("rate", ["nan", "inf", "-inf", "-1", "-0.0"])
def test_a_rate_must_be_a_positive_number(channel: grpc.Channel, generated: SimpleNamespace, rate: str) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    tasks.PutQueue(pb.PutQueueRequest(queue="grpc-rate", rate_per_second=2.5))
    with pytest.raises(grpc.RpcError, match="rate_per_second: must be") as error:
        tasks.PutQueue(pb.PutQueueRequest(queue="grpc-rate", rate_per_second=float(rate)))
    assert code_of(error) == (grpc.StatusCode.INVALID_ARGUMENT, "validation-failed")
    assert tasks.GetQueue(pb.GetQueueRequest(queue="grpc-rate")).rate_per_second == 2.5


def test_a_queue_is_configured_seen_and_swept(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    name = {"queue": "grpc-queue"}
    put = pb.PutQueueRequest(**name, concurrency_per_key=1, lease=Duration(seconds=90), if_version=0)
    queue = tasks.PutQueue(put)
    assert (queue.concurrency_per_key, queue.lease.seconds, queue.HasField("concurrency")) == (1, 90, False)
    with pytest.raises(grpc.RpcError) as error:
        tasks.PutQueue(put)
    assert code_of(error) == (grpc.StatusCode.ABORTED, "version-mismatch")
    assert not tasks.GetQueue(pb.GetQueueRequest(**name)).HasField("oldest_queued_at")

    tasks.EnqueueTasks(pb.EnqueueTasksRequest(tasks=[{**name, "payload": "1", "key": key} for key in "aab"]))
    leased = tasks.LeaseTasks(pb.LeaseTasksRequest(**name, worker="w1", max=3)).tasks
    first, second = ({"id": task.id, "lease_token": task.lease_token} for task in leased)
    (queue,) = tasks.ListQueues(pb.ListQueuesRequest(limit=1, starting_after="grpc-queud")).data
    assert (queue.counts, queue.workers[0].running) == (pb.TaskCounts(queued=1, running=2), 2)
    assert tasks.ReleaseTask(pb.ReleaseTaskRequest(**second, reason="unknown")).handed_back
    failed = tasks.FailTask(pb.FailTaskRequest(**first, error="broken", retry=False))
    assert (failed.key, failed.last_attempt.worker, failed.last_attempt.ended_at) == ("a", "w1", failed.updated_at)
    assert tasks.RetryTask(pb.RetryTaskRequest(id=failed.id)).status == pb.TASK_STATUS_QUEUED

    assert tasks.RetryFailedTasks(pb.RetryFailedTasksRequest(**name)).queue == "grpc-queue"
    assert tasks.PurgeQueue(pb.PurgeQueueRequest(**name)).HasField("accepted_at")
    purged = tasks.GetTask(pb.GetTaskRequest(id=failed.id, wait=Duration(seconds=20)))
    assert purged.status == pb.TASK_STATUS_CANCELLED
    tasks.DeleteTask(pb.DeleteTaskRequest(id=failed.id))
    with pytest.raises(grpc.RpcError) as error:
        tasks.GetTask(pb.GetTaskRequest(id=failed.id))
    assert code_of(error) == (grpc.StatusCode.NOT_FOUND, "not-found")


def test_callers_wait_for_a_result_and_workers_for_a_task(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    with ThreadPoolExecutor() as threads:
        lease = pb.LeaseTasksRequest(queue="grpc-wait", wait=Duration(seconds=20))
        leasing = threads.submit(tasks.LeaseTasks, lease, timeout=30)
        task = tasks.EnqueueTask(pb.EnqueueTaskRequest(queue="grpc-wait", payload="1"))
        waiting = threads.submit(tasks.GetTask, pb.GetTaskRequest(id=task.id, wait=Duration(seconds=20)), timeout=30)
        (leased,) = leasing.result().tasks
        tasks.CompleteTask(pb.CompleteTaskRequest(id=leased.id, lease_token=leased.lease_token, result='"done"'))
        assert waiting.result().result == '"done"'


def test_a_deadline_ends_a_call_that_waits(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    with pytest.raises(grpc.RpcError) as error:
        tasks.LeaseTasks(pb.LeaseTasksRequest(queue="grpc-deadline", wait=Duration(seconds=60)), timeout=0.3)
    assert error.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    # The worker that has gone gets no task.
    tasks.EnqueueTask(pb.EnqueueTaskRequest(queue="grpc-deadline", payload="1"))
    lease = pb.LeaseTasksRequest(queue="grpc-deadline", wait=Duration(seconds=20))
    assert len(tasks.LeaseTasks(lease, timeout=30).tasks) == 1


def test_wrong_requests_are_refused_as_over_http(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb, tasks = generated.tasks_pb2, generated.tasks_pb2_grpc.TaskServiceStub(channel)
    for request, code, text in [
        (pb.EnqueueTaskRequest(queue="a b", payload="1"), "validation-failed", "queue"),
        (pb.EnqueueTaskRequest(queue="q", payload="{"), "validation-failed", "payload"),
        (pb.EnqueueTaskRequest(queue="q", payload="1", priority=10), "validation-failed", "priority"),
        (pb.EnqueueTaskRequest(queue="q", payload=json.dumps("x" * 65_536)), "payload-too-large", "65536"),
    ]:
        with pytest.raises(grpc.RpcError) as error:
            tasks.EnqueueTask(request)
        assert code_of(error) == (grpc.StatusCode.INVALID_ARGUMENT, code)
        assert text in error.value.details()
    with pytest.raises(grpc.RpcError) as error:
        tasks.GetTask(pb.GetTaskRequest(id="tsk_none.1"))
    assert code_of(error) == (grpc.StatusCode.NOT_FOUND, "not-found")


def test_documents_change_only_at_the_expected_version(channel: grpc.Channel, generated: SimpleNamespace) -> None:
    pb = generated.documents_pb2
    documents = generated.documents_pb2_grpc.DocumentServiceStub(channel)
    name = {"collection": "grpc", "id": "ada?1"}
    put = pb.PutDocumentRequest(**name, document='{"a": 1.0, "b": 2}', ttl=Duration(seconds=3600), if_version=0)
    created = documents.PutDocument(put)
    with pytest.raises(grpc.RpcError) as error:
        documents.PutDocument(put)
    assert code_of(error) == (grpc.StatusCode.ABORTED, "version-mismatch")
    patched = documents.PatchDocument(pb.PatchDocumentRequest(**name, patch='{"b": null}', if_version=created.version))
    assert patched.document == '{"a":1.0}'
    assert patched.version > created.version
    assert documents.GetDocument(pb.GetDocumentRequest(**name)) == patched
    assert list(documents.ListDocuments(pb.ListDocumentsRequest(collection="grpc")).data) == [patched]
    documents.DeleteDocument(pb.DeleteDocumentRequest(**name))
    with pytest.raises(grpc.RpcError) as error:
        documents.GetDocument(pb.GetDocumentRequest(**name))
    assert code_of(error) == (grpc.StatusCode.NOT_FOUND, "not-found")


def test_an_order_is_placed_once_for_each_key(
    cluster: Nodes, channel: grpc.Channel, generated: SimpleNamespace
) -> None:
    pb, orders = generated.orders_pb2, generated.orders_pb2_grpc.OrderServiceStub(channel)
    httpx.put(f"{cluster.urls[1]}/v1/inventory/grpc-mug", json={"on_hand": 10}).raise_for_status()
    items = [pb.OrderItem(sku="grpc-mug", quantity=2, unit_price=1999)]
    request = pb.PlaceOrderRequest(
        customer_id="cus_grpc", items=items, currency="USD", payment_method="pm_card_ok", wait=Duration(seconds=20)
    )
    with pytest.raises(grpc.RpcError) as error:
        orders.PlaceOrder(request)
    assert code_of(error) == (grpc.StatusCode.INVALID_ARGUMENT, "idempotency-key-missing")

    key = [("idempotency-key", str(uuid.uuid4()))]
    order = orders.PlaceOrder(request, metadata=key)
    assert (order.status, order.total) == (pb.ORDER_STATUS_CONFIRMED, pb.Money(amount=3998, currency="USD"))
    again, call = orders.PlaceOrder.with_call(request, metadata=key)
    assert again.id == order.id
    assert dict(call.initial_metadata())["idempotent-replayed"] == "true"

    part = pb.FulfillOrderRequest(id=order.id, items=[pb.ParcelItem(sku="grpc-mug", quantity=1)], tracking="1Z")
    assert orders.FulfillOrder(part).fulfillment_status == pb.FULFILLMENT_STATUS_PARTIALLY_FULFILLED
    assert orders.FulfillOrder(pb.FulfillOrderRequest(id=order.id)).status == pb.ORDER_STATUS_FULFILLED
    returned = orders.ReturnOrder(pb.ReturnOrderRequest(id=order.id, wait=Duration(seconds=20)))
    assert returned.returns[0].refund_status == pb.REFUND_STATUS_SUCCEEDED
    assert orders.GetOrder(pb.GetOrderRequest(id=order.id)).version >= returned.version
    listed = orders.ListOrders(pb.ListOrdersRequest(customer_id="cus_grpc", status=pb.ORDER_STATUS_RETURNED))
    assert [found.id for found in listed.data] == [order.id]
    with pytest.raises(grpc.RpcError) as error:
        orders.CancelOrder(pb.CancelOrderRequest(id=order.id, reason="too late"))
    assert code_of(error) == (grpc.StatusCode.FAILED_PRECONDITION, "illegal-transition")


def test_lines_are_cancelled_and_returned_with_their_own_tax(
    cluster: Nodes, channel: grpc.Channel, generated: SimpleNamespace
) -> None:
    pb, orders = generated.orders_pb2, generated.orders_pb2_grpc.OrderServiceStub(channel)
    httpx.put(f"{cluster.urls[1]}/v1/inventory/grpc-book", json={"on_hand": 10}).raise_for_status()
    wait = Duration(seconds=20)
    request = pb.PlaceOrderRequest(
        customer_id="cus_grpc_tax",
        email="grpc@example.org",
        items=[pb.OrderItem(sku="grpc-book", name="Atlas", quantity=2, unit_price=1000)],
        adjustments=[
            pb.Adjustment(type="tax", amount=140, sku="grpc-book"),
            pb.Adjustment(type="shipping", amount=500),
            pb.Adjustment(type="tax", amount=0, on="shipping"),
        ],
        currency="USD",
        payment_method="pm_card_ok",
        gateway_customer="cus_9",
        return_url="https://shop.example/back",
        wait=wait,
    )
    order = orders.PlaceOrder(request, metadata=[("idempotency-key", str(uuid.uuid4()))])
    assert (order.items, order.adjustments) == (request.items, request.adjustments)
    payment = httpx.get(f"{cluster.urls[1]}/v1/payments/{order.payment_id}").json()
    assert (payment["gateway_customer"], payment["return_url"]) == (request.gateway_customer, request.return_url)

    one = [pb.ParcelItem(sku="grpc-book", quantity=1)]
    order = orders.CancelOrder(pb.CancelOrderRequest(id=order.id, items=one, wait=wait))
    assert (order.cancellations[0].refund.amount, order.refunded.amount, order.refundable.amount) == (1070, 1070, 1570)
    orders.FulfillOrder(pb.FulfillOrderRequest(id=order.id))
    order = orders.ReturnOrder(pb.ReturnOrderRequest(id=order.id, restock=False, refund_shipping=True, wait=wait))
    (back,) = order.returns
    assert (back.refund.amount, back.refund_shipping, back.HasField("restock"), back.restock) == (
        1570,
        True,
        True,
        False,
    )
    assert [found.id for found in orders.ListOrders(pb.ListOrdersRequest(email=request.email)).data] == [order.id]
