"""The command `quorate-worker`."""

from __future__ import annotations

import argparse
import asyncio
import importlib
import logging
import os
import signal
import sys

from ..app import Quorate
from ..errors import QuorateError
from ..spans import seconds
from .processes import run_processes
from .worker import Worker

log = logging.getLogger("quorate.worker")


def arguments() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("quorate-worker", description="Runs the tasks of a program.")
    add = parser.add_argument
    add("app", help="module and variable of the Quorate object, for example shop.tasks:app")
    add("--concurrency", type=int, default=16, metavar="N", help="tasks that run at a time (16)")
    add("--processes", type=int, default=1, metavar="N", help="processes that each do this (1)")
    add("--queues", default="", metavar="A,B", help="queues to serve (all that the app's tasks name)")
    add("--name", help="name of this worker in the cluster (host name and process id)")
    add("--lease", type=duration, default="30s", help="time after which others get the tasks if this worker dies (30s)")
    add("--grace", type=duration, default="25s", help="time that running tasks get to finish after SIGTERM (25s)")
    add(
        "--log-level",
        default="info",
        choices=["debug", "info", "warning", "error"],
        help="debug logs every task (info)",
    )
    return parser


def duration(text: str) -> float:
    """Seconds, or a text such as `30s`."""
    try:
        return seconds(float(text) if text.replace(".", "", 1).isdecimal() else text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(str(error)) from error


def load(name: str) -> Quorate:
    """The app in a module: `package.module:variable`."""
    module, _, variable = name.partition(":")
    sys.path.insert(0, os.getcwd())
    app = getattr(importlib.import_module(module), variable or "app", None)
    if not isinstance(app, Quorate):
        raise SystemExit(
            f"error: `{name}` is no Quorate object; name one as module:variable, for example shop.tasks:app"
        )
    return app


async def run(worker: Worker) -> None:
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, worker.stop)
    try:
        await worker.run()
    finally:
        await worker.app.close()


def main() -> None:
    options = arguments().parse_args()
    logging.basicConfig(
        level=options.log_level.upper(), format="%(asctime)s %(levelname)-7s %(message)s", datefmt="%Y-%m-%d %H:%M:%S"
    )
    # One line per request is too much.
    logging.getLogger("httpx").setLevel(logging.WARNING)
    if options.processes > 1:
        command = [sys.executable, "-m", "quorate_client.worker.cli", *sys.argv[1:], "--processes=1"]
        raise SystemExit(asyncio.run(run_processes(command, options.processes)))
    queues = [queue.strip() for queue in options.queues.split(",") if queue.strip()]
    try:
        worker = Worker(
            load(options.app),
            queues=queues,
            concurrency=options.concurrency,
            name=options.name,
            lease=options.lease,
            grace=options.grace,
        )
        asyncio.run(run(worker))
    except (QuorateError, ValueError) as error:
        raise SystemExit(f"error: {error}") from error
    # Threads of tasks that did not end in time would keep the process alive.
    logging.shutdown()
    sys.stdout.flush()
    sys.stderr.flush()
    os._exit(0)


if __name__ == "__main__":
    main()
