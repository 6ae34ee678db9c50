"""An open load: orders leave at a fixed rate, whether or not the earlier ones were answered. No request is repeated.

The orders are those of `quorate bench --workload checkout`, and need its stock."""

import asyncio
import re
import secrets
import time
from collections import Counter, deque

SKUS = 1000
# The orders that are due leave together at this interval, in seconds.
TICK = 0.005
# An order that finds this many others in progress counts as failed.
IN_PROGRESS_MAX = 8000
# Longer than the wait that each order asks for, in seconds.
ANSWER_MAX = 40
LENGTH = re.compile(rb"\r\ncontent-length: (\d+)")
CODE = re.compile(rb'"code":"([^"]*)"')
BODY = (
    b'{"customer_id":"cus_paced_%03d","items":[{"sku":"bench-%06d","quantity":1,"unit_price":1999}],'
    b'"currency":"USD","payment_method":"pm_card_ok"}'
)
HEAD = (
    b"POST /v1/orders HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-type: application/json\r\nprefer: wait=30\r\n"
    b"idempotency-key: paced-%b-%d\r\ncontent-length: %d\r\n\r\n"
)


class Load:
    """Sends `rate` orders per second to these ports of 127.0.0.1 in turn. Times are those of `time.monotonic`."""

    def __init__(self, ports: list[int], rate: float) -> None:
        self.rate, self.sent, self.is_stopped = rate, 0, False
        self.idle: dict[int, deque[Connection]] = {port: deque() for port in ports}
        self.confirmed_at: list[float] = []
        self.failures: Counter[str] = Counter()

    def in_progress(self) -> int:
        return self.sent - len(self.confirmed_at) - self.failures.total()

    async def run(self) -> None:
        """Sends orders until `is_stopped` is set, and then waits for their answers."""
        began, ports = time.monotonic(), list(self.idle)
        # With the keys of an earlier load, the cluster would only repeat its answers.
        prefix = secrets.token_hex(4).encode()
        async with asyncio.TaskGroup() as connecting:
            while not self.is_stopped:
                for number in range(self.sent, int((time.monotonic() - began) * self.rate)):
                    self.sent += 1
                    port, body = ports[number % len(ports)], BODY % (number % 256, number % SKUS)
                    request = HEAD % (prefix, number, len(body)) + body
                    if self.in_progress() > IN_PROGRESS_MAX:
                        self.failures["not sent, because too many were in progress"] += 1
                    elif self.idle[port]:
                        self.idle[port].popleft().send(request)
                    else:
                        connecting.create_task(self.connect(port, request))
                await asyncio.sleep(TICK)
        deadline = time.monotonic() + ANSWER_MAX
        while self.in_progress() and time.monotonic() < deadline:
            await asyncio.sleep(TICK)
        if unanswered := self.in_progress():
            self.failures["no answer"] += unanswered

    async def connect(self, port: int, request: bytes) -> None:
        opening = asyncio.get_running_loop().create_connection(lambda: Connection(self, port), "127.0.0.1", port)
        try:
            _, connection = await asyncio.wait_for(opening, ANSWER_MAX)
        except OSError as error:
            self.failures[f"no connection: {error!r}"] += 1
        else:
            connection.send(request)


class Connection(asyncio.Protocol):
    """Has one request in progress at most. It parses only as much of an answer as it needs, to leave the cores free."""

    def __init__(self, load: Load, port: int) -> None:
        self.load, self.idle = load, load.idle[port]
        self.received, self.is_waiting = b"", False

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self.transport = transport

    def send(self, request: bytes) -> None:
        self.is_waiting = True
        self.transport.write(request)

    def data_received(self, data: bytes) -> None:
        self.received += data
        head, _, body = self.received.partition(b"\r\n\r\n")
        length = LENGTH.search(head)
        if not length or len(body) < int(length[1]):
            return
        self.received, self.is_waiting = b"", False
        if head.startswith(b"HTTP/1.1 201") and b'"status":"confirmed"' in body:
            self.load.confirmed_at.append(time.monotonic())
        else:
            code = CODE.search(body)
            self.load.failures[f"{head[9:12].decode()} {code[1].decode() if code else 'not confirmed'}"] += 1
        if b"\r\nconnection: close" not in head:
            self.idle.append(self)

    def connection_lost(self, exc: Exception | None) -> None:
        if self.is_waiting:
            self.load.failures["connection lost"] += 1
        elif self in self.idle:
            self.idle.remove(self)
