"""An outage changes no outcome, and a worker that is cut off stops its function before another one starts it."""

import asyncio
import contextlib
import signal
import urllib.parse
import uuid

import pytest

from conftest import one_node, wait_until
from quorate_client import Quorate
from quorate_client.worker import Worker

LEASE = 3.0


@contextlib.asynccontextmanager
async def serving(app):
    running = asyncio.create_task(Worker(app, lease=LEASE).run())
    try:
        yield
    finally:
        running.cancel()
        await asyncio.wait([running])
        await app.close()


async def outcome(app, result):
    await asyncio.wait_for(result.get(), 60)
    task = await app.tasks.get(result.id)
    return task["status"], task["attempts"]


@pytest.mark.parametrize("outage", ["restart", "freeze"])
async def test_an_outage_longer_than_the_lease_costs_no_task_an_attempt(tmp_path, outage):
    with one_node(tmp_path) as nodes:
        app, starts = Quorate(nodes.urls, timeout=2.0), asyncio.Queue()
        is_down, is_up, is_stopped = asyncio.Event(), asyncio.Event(), asyncio.Event()

        @app.task(retries=0)
        async def ends_meanwhile():
            starts.put_nowait("ends_meanwhile")
            await is_down.wait()

        @app.task(retries=0)
        async def has_no_successor():
            starts.put_nowait("has_no_successor")
            await is_up.wait()

        @app.task(retries=1)
        async def starts_again():
            starts.put_nowait("starts_again")
            try:
                await is_up.wait()
            finally:
                is_stopped.set()

        async with serving(app):
            results = [await task.delay() for task in (ends_meanwhile, has_no_successor, starts_again)]
            for _ in results:
                await asyncio.wait_for(starts.get(), 30)
            nodes.processes[0].send_signal(signal.SIGKILL if outage == "restart" else signal.SIGSTOP)
            is_down.set()
            await asyncio.wait_for(is_stopped.wait(), 30)
            await asyncio.sleep(LEASE)  # The outage outlasts every lease.
            if outage == "restart":
                await asyncio.to_thread(nodes.start_all)
            else:
                nodes.processes[0].send_signal(signal.SIGCONT)
            assert await asyncio.wait_for(starts.get(), 60) == "starts_again"
            is_up.set()
            app.caller.timeout = 60.0
            assert [await outcome(app, result) for result in results] == [("succeeded", 1)] * 3
            assert starts.empty()


async def test_a_worker_with_a_schedule_waits_for_its_cluster(tmp_path, caplog):
    with one_node(tmp_path) as nodes:
        app, has_run = Quorate(nodes.urls, timeout=0.5), asyncio.Event()

        @app.every("1s")
        async def tick():
            has_run.set()

        nodes.end_node(0)
        async with serving(app):
            await asyncio.to_thread(wait_until, lambda: "waits for the cluster" in caplog.text, "the worker warns")
            nodes.start_all()
            await asyncio.wait_for(has_run.wait(), 60)


async def test_a_worker_that_is_cut_off_stops_before_its_successor_starts(cluster):
    target, queue, is_cut = urllib.parse.urlsplit(cluster.urls[0]), f"cut-{uuid.uuid4().hex[:8]}", False
    events, connections = asyncio.Queue(), []

    async def copy(reader, writer):
        with contextlib.closing(writer), contextlib.suppress(OSError, asyncio.CancelledError):
            while data := await reader.read(65536):
                if not is_cut:
                    writer.write(data)

    async def cable(from_worker, to_worker):
        from_node, to_node = await asyncio.open_connection(target.hostname, target.port)
        connections.extend(map(asyncio.create_task, (copy(from_worker, to_node), copy(from_node, to_worker))))

    def declared(url, worker):
        app = Quorate(url)

        @app.task(name="report", queue=queue)
        async def report():
            events.put_nowait(f"{worker} starts")
            try:
                await asyncio.Future()
            finally:
                events.put_nowait(f"{worker} stops")

        return app

    async with await asyncio.start_server(cable, "127.0.0.1", 0) as server:
        first = declared(f"http://127.0.0.1:{server.sockets[0].getsockname()[1]}", "first")
        second = declared(cluster.urls[0], "second")
        async with serving(first):
            await second.functions["report"].delay()
            assert await asyncio.wait_for(events.get(), 30) == "first starts"
            is_cut = True
            async with serving(second):
                assert [await asyncio.wait_for(events.get(), 30) for _ in range(2)] == ["first stops", "second starts"]
        for connection in connections:
            connection.cancel()
