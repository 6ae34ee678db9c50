"""A task that is leased just as its worker stops goes back to the queue, and loses no attempt."""

import asyncio
import contextlib
import urllib.parse
import uuid

import pytest

from conftest import wait_until
from quorate_client import Quorate
from quorate_client.worker import Worker


@pytest.fixture(autouse=True)
def long_waits(monkeypatch):
    """No request ends by itself during a test."""
    monkeypatch.setattr("quorate_client.worker.worker.WAIT", 60.0)


class Proxy:
    """Stands between a worker and a node. It keeps the answers to lease requests until `answers` is set."""

    def __init__(self, node, *, passes_end):
        self._node, self._passes_end = urllib.parse.urlsplit(node), passes_end
        self.asked, self.answered, self.answers, self.ended = (asyncio.Event() for _ in range(4))
        self.tasks = []

    async def serve(self, from_worker, to_worker):
        self.tasks.append(asyncio.current_task())
        from_node, to_node = await asyncio.open_connection(self._node.hostname, self._node.port)
        is_lease = False

        async def requests():
            nonlocal is_lease
            while sent := await from_worker.read(65536):
                if sent.startswith((b"GET ", b"PUT ", b"POST ")) and (is_lease := b"/lease " in sent):
                    self.asked.set()
                to_node.write(sent)
            if is_lease:
                self.ended.set()
            if self._passes_end:
                to_node.write_eof()

        self.tasks.append(asyncio.create_task(requests()))
        with contextlib.closing(to_worker), contextlib.closing(to_node), contextlib.suppress(asyncio.CancelledError):
            while answer := await from_node.read(65536):
                if is_lease:
                    self.answered.set()
                    await self.answers.wait()
                to_worker.write(answer)


@contextlib.asynccontextmanager
async def idle_worker(cluster, *, passes_end=True, user="", of_runs=False):
    """A worker that waits for a task or a workflow. An address with a `user` makes it use httpx."""
    proxy, name = Proxy(cluster.urls[0], passes_end=passes_end), f"last-{uuid.uuid4().hex[:8]}"
    async with await asyncio.start_server(proxy.serve, "127.0.0.1", 0) as server:
        own = Quorate(f"http://{user}127.0.0.1:{server.sockets[0].getsockname()[1]}")
        declare(own, name, of_runs=of_runs)
        worker = Worker(own, lease=600, grace=600)
        running = asyncio.create_task(worker.run())
        try:
            await asyncio.wait_for(proxy.asked.wait(), 30)
            yield name, worker, proxy
            await asyncio.wait_for(running, 30)
        finally:
            await own.close()
            for task in (running, *proxy.tasks):
                task.cancel()
            await asyncio.wait((running, *proxy.tasks))


def declare(app, name, *, of_runs=False):
    async def flow(_):
        return "done"

    return app.workflow(name=name)(flow) if of_runs else app.task(name=name, queue=name, retries=0)(lambda: None)


async def assert_is_back(app, sent):
    task = await app.tasks.get(sent.id)
    assert (task["status"], task["attempts"], task["version"]) == ("queued", 0, 3), "it was leased, and released"


async def test_an_answer_that_is_on_its_way_is_read(app, cluster):
    async with idle_worker(cluster) as (name, worker, proxy):
        sent = await declare(app, name).delay()
        await asyncio.wait_for(proxy.answered.wait(), 30)
        worker.stop()
        await asyncio.wait_for(proxy.ended.wait(), 30)
        proxy.answers.set()
    await assert_is_back(app, sent)


async def test_a_workflow_that_is_on_its_way_goes_to_the_next_worker(app, cluster):
    async with idle_worker(cluster, of_runs=True) as (name, worker, proxy):
        started = await declare(app, name, of_runs=True).start()
        await asyncio.wait_for(proxy.answered.wait(), 30)
        worker.stop()
        await asyncio.wait_for(proxy.ended.wait(), 30)
        proxy.answers.set()
    following = Worker(app)
    running = asyncio.create_task(following.run())
    try:
        assert await started.get(timeout=30) == "done"
    finally:
        following.stop()
        await running


async def test_a_node_that_does_not_learn_of_the_stop_may_still_answer(app, cluster):
    async with idle_worker(cluster, passes_end=False) as (name, worker, proxy):
        proxy.answers.set()
        worker.stop()
        await asyncio.wait_for(proxy.ended.wait(), 30)
        sent = await declare(app, name).delay()
    await assert_is_back(app, sent)


async def test_a_request_through_httpx_gets_its_answer(app, cluster):
    async with idle_worker(cluster, user="ada:secret@") as (name, worker, proxy):
        sent = await declare(app, name).delay()
        await asyncio.wait_for(proxy.answered.wait(), 30)
        worker.stop()
        await asyncio.to_thread(wait_until, lambda: worker._requests.ending, "the request is abandoned")
        proxy.answers.set()
    await assert_is_back(app, sent)


async def test_an_idle_worker_does_not_wait_for_an_answer(cluster):
    async with idle_worker(cluster) as (_, worker, proxy):
        worker.stop()
    assert not proxy.answered.is_set()


async def test_a_request_that_connects_just_as_it_is_ended_is_not_sent(app, monkeypatch):
    connecting, connected, sent = asyncio.Event(), asyncio.Event(), asyncio.Event()

    async def lease(poll):
        monkeypatch.setattr(poll, "end", connected.set)
        connecting.set()
        await connected.wait()
        sent.set()
        return []

    declare(app, "last-unsent")
    requests = Worker(app)._requests
    asking = asyncio.create_task(requests.ask(lease, timeout=0))
    await connecting.wait()
    asking.cancel()
    await asyncio.wait([asking])
    await asyncio.wait(requests.ending)
    assert connected.is_set()
    assert not sent.is_set()
