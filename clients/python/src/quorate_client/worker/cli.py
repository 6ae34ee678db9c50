"""The command `quorate-worker`. Its process is the supervisor: it holds the leases, and runs no function."""

from __future__ import annotations

import argparse
import asyncio
import functools
import logging
import signal
import sys
from collections.abc import Callable
from typing import NoReturn

from ..errors import DeclarationError, QuorateError
from ..values.spans import seconds
from . import interpreter, logs
from .launch import Launcher
from .loading import load
from .pool import BLOCKED_MIN, ISOLATED_MAX, Limits, Pool, SecondImportError
from .worker import Worker

log = logging.getLogger("quorate.worker")


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("quorate-worker", description="Runs the tasks of a program.")
    parser.add_argument("app", help="module and variable of the Quorate object, for example shop.tasks:app")
    add_options(parser)
    return parser


def add_options(parser: argparse.ArgumentParser) -> None:
    add = parser.add_argument
    add("--concurrency", type=count, default=16, metavar="N", help="tasks at a time, for each of --processes (16)")
    add(
        "--processes",
        type=lambda text: max(count(text, least=0), 1),
        default=1,
        metavar="N",
        help="processes that async functions share (1)",
    )
    add(
        "--max-isolated",
        type=lambda text: count(text, least=0),
        default=ISOLATED_MAX,
        metavar="N",
        help=f"most tasks that each have a process to themselves; further ones share processes ({ISOLATED_MAX})",
    )
    add("--max-tasks-per-process", type=count, metavar="N", help="replace a process after so many tasks (never)")
    add("--queues", default="", metavar="A,B", help="queues, workflows and actors to serve (all of the app)")
    add("--name", help="name of this worker in the cluster (host name and process id)")
    add("--lease", type=duration, default="30s", help="time after which others get the tasks if this worker dies (30s)")
    add("--grace", type=duration, default="25s", help="time that running tasks get to finish after SIGTERM (25s)")
    add(
        "--log-level",
        default="info",
        choices=["debug", "info", "warning", "error"],
        help="debug logs every task (info)",
    )


def count(text: str, least: int = 1) -> int:
    if not text.isdecimal() or int(text) < least:
        raise argparse.ArgumentTypeError(f"`{text}` is no whole number of at least {least}")
    return int(text)


def duration(text: str) -> float:
    """Seconds, or a text such as `30s`."""
    try:
        return seconds(float(text) if text.replace(".", "", 1).isdecimal() else text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


async def run(worker: Worker, stop: Callable[[], None] | None = None) -> None:
    """Runs a worker until SIGTERM or SIGINT, which call `stop` if it is given."""
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop or worker.stop)
    try:
        await worker.run()
    finally:
        await worker.app.close()


def supervise(options: argparse.Namespace) -> NoReturn:
    """Runs a worker with child processes, and ends this process."""
    try:
        with logs.around_import(options.log_level), interpreter.own_exit_handlers() as exiting:
            app = load(options.app)
        places = options.concurrency * options.processes
        launcher = Launcher(app, options.app, log_level=options.log_level, threads_max=places, exiting=exiting)
        blocked = max(options.lease, BLOCKED_MIN)
        pool = Pool(
            app, launcher, Limits(options.processes, options.max_isolated, options.max_tasks_per_process, blocked)
        )
        new_worker = functools.partial(
            Worker,
            app,
            queues=[queue.strip() for queue in options.queues.split(",") if queue.strip()],
            concurrency=places,
            name=options.name,
            lease=options.lease,
            grace=options.grace,
        )
        if not _run_with_pool(new_worker(runner=pool), pool):
            log.warning(
                "a second process cannot import the app, so all tasks run in this one, and a crash ends them all"
            )
            asyncio.run(run(new_worker()))
    except DeclarationError as error:
        sys.stderr.write(f"error: {error}\n")
        raise SystemExit(2) from error
    except (QuorateError, ValueError) as error:
        raise SystemExit(f"error: {error}") from error
    interpreter.run_exit_handlers()
    interpreter.exit_now(0)


def _run_with_pool(worker: Worker, pool: Pool) -> bool:
    """False if the pool cannot start. The worker has then leased nothing."""

    def stop() -> None:
        pool.is_stopping = True
        worker.stop()

    # The app may have chosen another kind of loop for its functions. This one is known to survive forks.
    loop = asyncio.SelectorEventLoop()
    try:
        loop.run_until_complete(run(worker, stop))
    except SecondImportError:
        return pool.is_stopping
    finally:
        loop.close()
    return True


def main() -> None:
    supervise(arguments().parse_args())


if __name__ == "__main__":
    main()
