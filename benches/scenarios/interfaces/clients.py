"""A closed loop for each interface. Each raises if an order is not confirmed."""

import asyncio
import contextlib
import itertools
import json
import re
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from functools import partial

import grpc
from harness.nodes import Nodes
from quorate.v1 import orders_pb2
from quorate_client import Quorate
from scenarios.interfaces.orders import ORDERS, Order

WAIT_SECONDS = 30
# Places the order with this index and this idempotency key.
Place = Callable[[int, str], Awaitable[None]]
# Runs for so many seconds, and finishes the orders in progress. Returns the number of confirmed orders.
Load = Callable[[float], Awaitable[int]]


@contextlib.asynccontextmanager
async def over_http(nodes: Nodes, orders: list[Order], clients: int) -> AsyncIterator[Load]:
    bodies = [json.dumps(order, ensure_ascii=False, separators=(",", ":")).encode() for order in orders]
    head = "POST /v1/orders HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\n"
    head += f"prefer: wait={WAIT_SECONDS}\r\n"

    async def place(reader: asyncio.StreamReader, writer: asyncio.StreamWriter, index: int, key: str) -> None:
        body = bodies[index]
        writer.write(f"{head}idempotency-key: {key}\r\ncontent-length: {len(body)}\r\n\r\n".encode() + body)
        length = re.findall(rb"content-length: (\d+)", await reader.readuntil(b"\r\n\r\n"))
        answer = await reader.readexactly(int(length[0]))
        if b'"status":"confirmed"' not in answer:
            raise RuntimeError(f"an order is not confirmed: {answer[:500]!r}")

    with contextlib.ExitStack() as stack:
        places = []
        for client in range(clients):
            reader, writer = await asyncio.open_connection(*nodes.address(client % nodes.count).split(":"))
            stack.callback(writer.close)
            places.append(partial(place, reader, writer))
        yield partial(closed_loop, places)


@contextlib.asynccontextmanager
async def over_grpc(nodes: Nodes, orders: list[Order], clients: int) -> AsyncIterator[Load]:
    requests = [orders_pb2.PlaceOrderRequest(**order, wait={"seconds": WAIT_SECONDS}) for order in orders]
    codec = orders_pb2.PlaceOrderRequest.SerializeToString, orders_pb2.Order.FromString

    async def place(method: grpc.aio.UnaryUnaryMultiCallable, index: int, key: str) -> None:
        order = await method(requests[index], metadata=[("idempotency-key", key)])
        if order.status != orders_pb2.ORDER_STATUS_CONFIRMED:
            raise RuntimeError(f"{order.id} is {orders_pb2.OrderStatus.Name(order.status)}")

    async with contextlib.AsyncExitStack() as stack:
        methods = []
        for node in range(nodes.count):
            channel = grpc.aio.insecure_channel(nodes.address(node), [("grpc.enable_http_proxy", 0)])
            await stack.enter_async_context(channel)
            methods.append(channel.unary_unary("/quorate.v1.OrderService/PlaceOrder", *codec))
        yield partial(closed_loop, [partial(place, methods[client % nodes.count]) for client in range(clients)])


@contextlib.asynccontextmanager
async def in_rust(nodes: Nodes, orders: list[Order], clients: int) -> AsyncIterator[Load]:
    """The nodes have read the orders at their start."""

    def on_node(node: int, seconds: float) -> int:
        indexes = range(node, clients, nodes.count)
        run = {"name": secrets.token_hex(8), "lines": len(orders[0]["items"]), "seconds": seconds}
        firsts = [index * ORDERS // clients for index in indexes]
        status, answer = nodes.call(node, "POST", "/load", {**run, "firsts": firsts}, seconds + 2 * WAIT_SECONDS)
        if status != 200 or "Ok" not in answer:
            raise RuntimeError(f"the load has failed: {answer}")
        return int(answer["Ok"])

    async def load(seconds: float) -> int:
        return sum(await asyncio.gather(*(asyncio.to_thread(on_node, node, seconds) for node in range(nodes.count))))

    yield load


@contextlib.asynccontextmanager
async def with_python_client(nodes: Nodes, orders: list[Order], clients: int) -> AsyncIterator[Load]:
    async def place(index: int, key: str) -> None:
        order = await app.orders.place(**orders[index], wait=WAIT_SECONDS, idempotency_key=key)
        if order["status"] != "confirmed":
            raise RuntimeError(f"{order['id']} is {order['status']}")

    app = Quorate(nodes.urls)
    try:
        yield partial(closed_loop, [place] * clients)
    finally:
        await app.close()


async def closed_loop(places: Sequence[Place], seconds: float) -> int:
    end = time.monotonic() + seconds
    name = secrets.token_hex(8)
    numbers = itertools.count()

    async def repeat(place: Place) -> None:
        while time.monotonic() < end:
            number = next(numbers)
            await place(number % ORDERS, f"{name}-{number}")

    async with asyncio.timeout(seconds + 2 * WAIT_SECONDS), asyncio.TaskGroup() as group:
        for place in places:
            group.create_task(repeat(place))
    return next(numbers)


CLIENTS = {"http": over_http, "grpc": over_grpc, "rust": in_rust, "python": with_python_client}
