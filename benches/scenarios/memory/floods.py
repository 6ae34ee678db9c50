"""The worst requests for each interface, and the answers that they may get."""

import asyncio
import base64
import gzip
import json
import os
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace

from scenarios.memory.wire import (
    CLOSED,
    STALLED,
    WITH_BODY,
    WITHOUT_BODY,
    Answer,
    Request,
    over_http1,
    over_http2,
    varint,
)

MIB = 1 << 20
LARGE_DOCUMENTS = 400
LARGE_TASKS = 400
CONNECTIONS_MAX = 768
BUSY = {"429", "503", "504"}
GZIP = {"content-encoding": "gzip"}
CSV = {"content-type": "text/csv"}
TASKS = "/quorate.v1.TaskService"
DOCUMENTS = "/quorate.v1.DocumentService"


@dataclass(frozen=True)
class Flood:
    name: str
    send: Callable[[int], Awaitable[list[Answer]]]
    statuses: set[str]


def http1(name: str, count: int, request: Request, *statuses: str) -> Flood:
    """Sends all requests at once. Each has its number in place of `{}` in its path, and as its idempotency key."""

    def numbered(number: int) -> Request:
        key = {} if request.method == "GET" else {"idempotency-key": f"{name}-{number}"}
        return replace(request, path=request.path.format(number), headers=request.headers | key)

    async def send(port: int) -> list[Answer]:
        return await asyncio.gather(*(over_http1(port, numbered(number)) for number in range(count)))

    # A node closes connections beyond its limit, and the client may not get to read the refusal.
    closed = {CLOSED} if count > CONNECTIONS_MAX else set()
    return Flood(name, send, {*statuses, *BUSY, *closed})


def http2(name: str, connections: int, streams: int, request: Request, *statuses: str) -> Flood:
    async def send(port: int) -> list[Answer]:
        answers = await asyncio.gather(*(over_http2(port, request, streams) for _ in range(connections)))
        return [answer for of_connection in answers for answer in of_connection]

    return Flood(name, send, {*statuses, WITHOUT_BODY})


def call(path: str, message: bytes) -> Request:
    return Request("POST", path, b"\0" + len(message).to_bytes(4) + message, {"content-type": "application/grpc"})


def proto_field(number: int, content: bytes) -> bytes:
    return varint(number << 3 | 2) + varint(len(content)) + content


def random_text(size: int) -> str:
    return base64.b64encode(os.urandom(size * 3 // 4)).decode()


def encoded(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode()


def repeated(item: bytes, size: int = MIB - 100) -> bytes:
    """A list in JSON of nearly this size."""
    return b"[" + b",".join([item] * (size // (len(item) + 1))) + b"]"


def stock_file(skus: int, locations: int) -> bytes:
    rows = (f"sku-{sku},place-{place},1\n" for sku in range(skus) for place in range(locations))
    return ("sku,location,on_hand\n" + "".join(rows)).encode()


DOCUMENT = encoded({"kind": "large", "text": random_text(250_000)})
TASK_BATCH = encoded({"tasks": [{"queue": "batch", "payload": random_text(1000)} for _ in range(1000)]})
DOCUMENT_BATCH = encoded({"documents": [{"id": str(id), "document": random_text(250_000)} for id in range(4)]})
NESTED = repeated(b'{"":0}', 250_000)
NESTED_BATCH = b'{"documents":[%s]}' % b",".join(b'{"id":"%d","document":%s}' % (id, NESTED) for id in range(4))
HOOKED_TASK = b'{"queue":"q","payload":{"$hooks":{},"a":%s}}' % repeated(b'{"":0}')
SMALL_PATCH = Request("PATCH", "/v1/documents/large/{}", b'{"a":1}', is_read=False)
LIST = Request("GET", "/v1/documents/large?limit=100")
LIST_CALL = call(f"{DOCUMENTS}/ListDocuments", proto_field(1, b"large"))
WATCH_CALL = call("/grpc.health.v1.Health/Watch", b"")
IMPORT = "/v1/inventory/import?dry_run=true"
LARGE_HEAD = {"x-large": "x" * 60_000}

FLOODS = [
    http1("body-too-large", 200, Request("POST", "/v1/tasks", bytes(MIB + 1)), "413", CLOSED),
    http1("body-stalls", 400, Request("POST", "/v1/tasks", bytes(MIB - 1), is_whole=False), STALLED, CLOSED),
    http1("gzip-too-large", 400, Request("POST", "/v1/tasks", gzip.compress(bytes(64 * MIB)), GZIP), "413"),
    http1("gzip-lists", 400, Request("PUT", "/v1/documents/a/{}", gzip.compress(repeated(b"[]")), GZIP), "413", "422"),
    http1("head-at-limit", 1000, Request("POST", "/v1/tasks", b"{", LARGE_HEAD, is_whole=False), STALLED),
    http1("head-too-large", 400, Request("GET", "/livez", headers={"x-large": "x" * MIB}), "431", CLOSED),
    http1("connections", 3000, Request("POST", "/v1/queues/empty/lease", b'{"worker":"w","wait":"2s"}'), "200", CLOSED),
    http1("json-objects", 100, Request("POST", "/v1/orders", b'{"items":%s}' % repeated(b'{"":0}')), "422"),
    http1("json-deep", 100, Request("PUT", "/v1/documents/a/{}", b"[" * (MIB // 2) + b"]" * (MIB // 2)), "413", "422"),
    http1("json-tasks", 100, Request("POST", "/v1/tasks/batch", b'{"tasks":%s}' % repeated(b'{"queue":"q"}')), "422"),
    http1("json-hooks", 30, Request("POST", "/v1/tasks", HOOKED_TASK), "413", "422"),
    http1("error-unread", 400, Request("POST", "/v1/tasks", b'{"%s":0}' % (b"x" * 10**6), is_read=False), "422"),
    http1("task-batches", 400, Request("POST", "/v1/tasks/batch", TASK_BATCH), "201"),
    http1("document-batches", 400, Request("PATCH", "/v1/documents/batch-{}", DOCUMENT_BATCH), "200"),
    http1("nested-batches", 100, Request("PATCH", "/v1/documents/nested-{}", NESTED_BATCH), "200"),
    http1("large-puts", 1000, Request("PUT", "/v1/documents/puts/{}", DOCUMENT), "201"),
    http1("small-patches", LARGE_DOCUMENTS, SMALL_PATCH, "200"),
    http1("one-patched", 1000, Request("PATCH", "/v1/documents/large/0", b'{"b":1}'), "200"),
    http1("reads-unread", 1000, Request("GET", "/v1/documents/large/1", is_read=False), "200"),
    http1("lists", 300, LIST, "200"),
    http1("lists-unread", 300, replace(LIST, is_read=False, headers={"accept-encoding": "gzip"}), "200"),
    http1("queries", 300, Request("GET", "/v1/documents/large?limit=100&eq.kind=large"), "200"),
    http1("task-lists", 300, Request("GET", "/v1/tasks?queue=large&limit=100"), "200"),
    http1("leases", 300, Request("POST", "/v1/queues/large/lease", b'{"worker":"w","max":100}', is_read=False), "200"),
    http1("description", 1000, Request("GET", "/openapi.json", is_read=False), "200"),
    http1("backups", 30, Request("POST", "/admin/v1/backup", is_read=False), "200", "409"),
    http1("imports", 4, Request("POST", IMPORT, stock_file(100_001, 1), CSV), "422"),
    http1("import-rows", 4, Request("POST", IMPORT, gzip.compress(stock_file(1000, 501)), CSV | GZIP), "422", "413"),
    http1("import-too-large", 30, Request("POST", IMPORT, gzip.compress(bytes(100 * MIB)), CSV | GZIP), "413"),
    http2("grpc-tasks", 32, 2, call(f"{TASKS}/EnqueueTasks", proto_field(1, b"") * 500_000)),
    http2("grpc-items", 32, 2, call("/quorate.v1.OrderService/PlaceOrder", proto_field(2, b"") * 500_000)),
    http2("grpc-at-limit", 16, 8, call(f"{TASKS}/EnqueueTasks", proto_field(1, b"") * 10_000)),
    http2("grpc-escapes", 8, 2, call(f"{TASKS}/EnqueueTask", proto_field(1, b"\1" * 10**6))),
    http2("grpc-too-large", 32, 2, call(f"{TASKS}/EnqueueTask", bytes(2 * MIB))),
    http2("grpc-lists", 10, 30, LIST_CALL, WITH_BODY),
    http2("grpc-lists-unread", 10, 30, replace(LIST_CALL, is_read=False), STALLED),
    http2("grpc-watches", 40, 250, replace(WATCH_CALL, is_read=False), STALLED),
    http2("streams", 200, 250, Request("POST", "/v1/tasks", is_whole=False), STALLED, WITH_BODY, CLOSED),
    http2("streams-unread", 200, 250, Request("GET", "/nowhere", is_read=False), STALLED, CLOSED),
    http2("stream-heads", 40, 200, Request("POST", "/v1/tasks", b"", LARGE_HEAD, False), STALLED, WITH_BODY, CLOSED),
]


async def store_large_data(port: int) -> None:
    task = encoded({"queue": "large", "payload": random_text(60_000)})
    requests = [
        Request("PUT", "/v1/collections/large", encoded({"indexes": [["kind"]]})),
        *(Request("PUT", f"/v1/documents/large/{number}", DOCUMENT) for number in range(LARGE_DOCUMENTS)),
        *[Request("POST", "/v1/tasks", task)] * LARGE_TASKS,
    ]
    for at in range(0, len(requests), 4):
        answers = await asyncio.gather(*(over_http1(port, request) for request in requests[at : at + 4]))
        if failed := {answer.status for answer in answers} - {"200", "201", "202"}:
            raise RuntimeError(f"{requests[at].method} {requests[at].path} got {failed}")
