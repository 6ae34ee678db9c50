"""The promises of actors, on a real node whose clock the tests move."""

import asyncio
from dataclasses import dataclass, field
from datetime import timedelta
from decimal import Decimal

import httpx
import pytest

from quorate_client import Actor, ApiError, NotFoundError, Quorate, Reject


@pytest.fixture
def app():
    """Nothing listens at its address."""
    return Quorate("http://127.0.0.1:1", timeout=10)


@dataclass
class Books:
    total: Decimal = Decimal(0)
    lines: list[int] = field(default_factory=list)


async def test_messages_take_effect_once_and_in_order_and_a_rejected_one_not_at_all(quorate_test, app):
    receipts = []

    @app.task
    async def receipt(number: int):
        receipts.append(number)

    @app.actor(lanes=2)
    class Account(Actor[Books]):
        def initial(self):
            return Books()

        def book(self, number: int, amount: Decimal) -> Decimal:
            self.state.total += amount
            self.state.lines.append(number)
            self.send(receipt, number)
            if amount < 0:
                self.schedule("never", "1s", self.book, 99, Decimal(1))
                raise Reject("the amount is negative")
            return self.state.total

    async with quorate_test(app) as env:
        account = Account.ref("alice")
        totals = await asyncio.gather(*[account.call(Account.book, number, Decimal("0.5")) for number in range(20)])
        with pytest.raises(Reject, match=r"^the amount is negative$"):
            await account.call(Account.book, 20, Decimal(-1))
        for _ in range(2):
            await account.with_options(idempotency_key="once").send(Account.book, 21, Decimal(1))
        await env.advance("1h")
        env.worker.stop()
        books = await account.state()
        assert [totals[number] for number in books.lines[:20]] == [Decimal("0.5") * count for count in range(1, 21)]
        assert (books.total, sorted(receipts)) == (11, [*range(20), 21])


async def test_an_error_keeps_earlier_messages_and_blocks_the_actor_with_its_inbox(quorate_test, app):
    ids = []

    @app.actor(retries=2)
    class Log(Actor[list[str]]):
        def initial(self):
            return []

        async def add(self, text):
            self.state.append(text * 200_000 if text == "large" else text)
            if text == "bad":
                ids.append(self.message_id)
                raise OSError("down")
            if text == "timers":
                for number in range(65):
                    self.schedule(str(number), "1h", self.add, "tick")
            if text == "wait":
                await Log.ref("other").call(Log.add, "deadlock")

    async with quorate_test(app) as env:
        log = Log.ref("a")
        await app.queues.configure("Log", paused=True)
        for text in ("one", "bad", "two", "timers", "large", "wait", "three"):
            await log.send(Log.add, text)
        await app.queues.configure("Log", paused=False)
        for error, waiting in (("OSError: down", 6), ("64", 4), ("131072", 3), ("cannot wait for an actor", 2)):
            await env.advance("1m")
            info = await log.info()
            assert (info["status"], info["waiting"], error in info["last_error"]) == ("blocked", waiting, True), info
            await log.resume(skip=True)
        await env.settle()
        assert (await log.state(), ids) == (["one", "two", "three"], [ids[0]] * 3)


async def test_timers_are_replaced_removed_and_end_with_the_state(quorate_test, app):
    reminded = []

    @app.task
    async def remind(key: str, text: str):
        reminded.append((key, text))

    @app.actor(expires="30d")
    class Cart(Actor[int]):
        def initial(self):
            return 0

        def add(self, text) -> int:
            self.state += 1
            self.schedule("reminder", "1h", self.remind, text)
            return self.state

        def remind(self, text):
            self.send(remind, self.key, text)

        def pay(self):
            self.unschedule("reminder")

        def clear(self):
            self.delete()

    async with quorate_test(app) as env:
        for key in ("idle", "paid", "cleared", "erased"):
            for text in ("first", "second"):
                await Cart.ref(key).call(Cart.add, text)
        await Cart.ref("paid").call(Cart.pay)
        await Cart.ref("cleared").call(Cart.clear)
        await Cart.ref("erased").delete()
        await env.advance("29d")
        assert (reminded, await Cart.ref("idle").state()) == ([("idle", "second")], 2)
        assert await Cart.ref("cleared").call(Cart.add, "again") == 1
        await env.advance("2d")
        with pytest.raises(NotFoundError):
            await Cart.ref("idle").state()


async def test_plain_steps_that_wait_for_an_actor_leave_it_a_thread(quorate_test, app):
    @app.actor
    class Echo(Actor[None]):
        def echo(self, number):
            return number

    def ask(number):
        return Echo.ref("a").call(Echo.echo, number)

    @app.workflow
    async def fan_out(ctx):
        return await asyncio.gather(*[ctx.step(ask, number) for number in range(40)])

    async with quorate_test(app, concurrency=2):
        assert await (await fan_out.start()).get(timeout=10) == list(range(40))


async def test_actors_and_workflows_send_to_each_other_in_order(quorate_test, app):
    @app.task
    async def double(number: int) -> int:
        return number * 2

    @app.actor
    class Sink(Actor[list]):
        def initial(self):
            return []

        def take(self, value):
            self.state.append(value)

    @app.actor
    class Source(Actor[None]):
        def count(self, last: int):
            for number in range(last):
                self.send(Sink.ref("sink").method(Sink.take), number)
            self.send(double, last, notify=self.ended)

        def ended(self, end):
            self.send(flow.handle("flow").inbox("doubled"), [end["status"], end["value"]])

    @app.workflow
    async def flow(ctx):
        await ctx.send(Source.ref("source").method(Source.count), 20)
        return await ctx.signal("doubled")

    async with quorate_test(app) as env:
        assert await (await flow.start(key="flow")).get(timeout=10) == ["succeeded", 40]
        await env.settle()
        assert await Sink.ref("sink").state() == list(range(20))


def test_a_state_is_upgraded_and_a_wrong_call_is_rejected(quorate_test, app):
    @app.actor(name="counter")
    class Old(Actor[int]):
        def initial(self):
            return 0

        def add(self, by: int):
            self.state += by

        def _secret(self): ...

    with quorate_test(app) as env:
        Old.ref("a").call(Old.add, 2)
        for method, args in (("_secret", []), ("delete", [])):
            url = f"{env.url}/v1/actors/counter/a/calls/{method}"
            problem = httpx.post(url, json={"args": args}, headers={"prefer": "wait=10"}, timeout=15).json()
            assert (problem["code"], "does not fit" in problem["error"]) == ("actor-rejected", True)
        with pytest.raises(TypeError, match="takes no messages"):
            Old.ref("a").call(Old._secret)
        app.kinds.clear()

        @app.actor(name="counter", version=2)
        class New(Actor[dict]):
            def upgrade(self, state, version):
                self.schedule("upgraded", self.now + timedelta(days=1), self.add, 0)
                return {"sum": state, "from": version}

            def add(self, by: int):
                self.state["sum"] += by

        assert New.ref("a").state() == {"sum": 2, "from": 1}
        for _ in range(2):
            New.ref("a").call(New.add, 1)
        info = New.ref("a").info()
        assert (info["state"], len(info["timers"])) == ({"sum": 4, "from": 1}, 1)


async def test_a_call_times_out_and_its_reply_is_forgotten_but_it_takes_effect(quorate_test, app):
    @app.actor
    class Flag(Actor[bool]):
        def set(self):
            self.state = True

    async with quorate_test(app) as env:
        await app.queues.configure("Flag", paused=True)
        with pytest.raises(TimeoutError, match="has not answered `set`"):
            await Flag.ref("a", timeout=0.1).call(Flag.set)
        await app.queues.configure("Flag", paused=False)
        await env.advance("11m")
        assert await Flag.ref("a").state() is True
        with pytest.raises(ApiError, match="reply-forgotten"):
            await app.caller.read(dict, "/v1/actors/Flag/a/replies/1")
