"""A child process: runs the functions that its supervisor sends, and holds no lease.

Its event loop runs `async def` functions. A plain function that has the process to itself runs in the main thread
while the loop pauses, so that a signal can interrupt it, also in a system call. Its attempt needs no asyncio task
unless it has a timeout, a span or a codec.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import fcntl
import functools
import logging
import os
import signal
import socket
import sys
import threading
import time
import traceback
from collections.abc import Callable, Coroutine, Iterator
from concurrent import futures
from typing import Any, NamedTuple, NoReturn

from ..app import Quorate
from ..current import tracing
from ..tasks.names import find
from ..values import codec_loop
from . import channel, functions, interpreter, signals
from .channel import Frames, Status, frame
from .functions import Failed, HandedBack, Outcome
from .leased import Leased
from .runs.executor import Executor
from .threads import Inline, Interrupted, Watched
from .tracebacks import describe

log = logging.getLogger("quorate.worker")

LINGER_SECONDS = 1.0
"""Time that asyncio tasks in the background get when the process ends, such as a `delay()` that nobody awaits."""


class Descriptors(NamedTuple):
    """The files that a child gets from its supervisor."""

    channel: int
    status: int
    lifeline: int
    """A pipe that nobody writes to. It closes when the supervisor ends, in whatever way."""


def main(
    load: Callable[[], Quorate],
    descriptors: Descriptors,
    threads_max: int,
    finish: Callable[[], None] = interpreter.run_exit_handlers,
) -> NoReturn:
    """Serves until the supervisor closes the channel. Never returns: a fork must not unwind its parent's stack."""
    code = 1
    try:
        # In its own session, the process does not get the terminal's Ctrl-C, and can be killed with all that it starts.
        os.setsid()
        for descriptor in descriptors:
            os.set_inheritable(descriptor, False)
        _end_with_supervisor(descriptors.lifeline)
        Child(load(), descriptors, threads_max).serve()
        finish()
        code = 0
    except BaseException:
        traceback.print_exc()
    finally:
        interpreter.exit_now(code)


def _end_with_supervisor(lifeline: int) -> None:
    def watch() -> None:
        os.read(lifeline, 1)
        os.killpg(0, signal.SIGKILL)

    if sys.platform == "linux":
        # The kernel kills the process group when the pipe closes, also while a function holds the interpreter's lock.
        fcntl.fcntl(lifeline, fcntl.F_SETOWN, -os.getpid())
        fcntl.fcntl(lifeline, fcntl.F_SETSIG, signal.SIGKILL)
        fcntl.fcntl(lifeline, fcntl.F_SETFL, os.O_ASYNC)
    else:
        threading.Thread(target=watch, name="lifeline", daemon=True).start()


class MainThread(futures.Executor):
    """Runs one function between two runs of the event loop."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._job: tuple[Callable[[], Any], futures.Future[Any]] | None = None
        self._is_running = False

    def submit(self, function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> futures.Future[Any]:
        self._job = functools.partial(function, *args, **kwargs), futures.Future()
        self._loop.stop()
        return self._job[1]

    def run_submitted(self) -> None:
        job, self._job = self._job, None
        if job is None or not job[1].set_running_or_notify_cancel():
            return
        try:
            outcome = self.call(job[0])
        except RuntimeError as interrupted:
            outcome = None, interrupted
        job[1].set_result(outcome)

    def call(self, function: Callable[[], Any]) -> Any:
        """Runs a function now, so that a signal can interrupt it."""
        interpreter.renew_default_loop()
        try:
            try:
                self._is_running = True
                return function()
            finally:
                self._is_running = False
        except Interrupted as interrupted:
            raise RuntimeError(interrupted) from None

    def interrupt(self, *_: object) -> None:
        """A signal handler."""
        if self._is_running:
            self._is_running = False
            raise Interrupted


class Child:
    def __init__(self, app: Quorate, descriptors: Descriptors, threads_max: int) -> None:
        self._app = app
        self._socket = socket.socket(fileno=descriptors.channel)
        self._socket.setblocking(True)
        self._status = Status(descriptors.status)
        self._frames = Frames()
        self._pid = os.getpid()
        self._loop = asyncio.new_event_loop()
        self._main_thread = MainThread(self._loop)
        self._threads = futures.ThreadPoolExecutor(threads_max, thread_name_prefix="task")
        self._executor = Executor(app)
        self._attempts: dict[int, Leased] = {}
        self._inline = Inline(self._main_thread.call)
        self._next_inline: int | None = None
        """The number of the attempt that runs when the event loop pauses."""
        self._is_closed = False

    def serve(self) -> None:
        signals.reset_in_forks()
        signal.signal(signal.SIGUSR1, self._main_thread.interrupt)
        for number in (signal.SIGTERM, signal.SIGINT):
            signal.signal(number, self._note_signal)
        self._loop.add_reader(self._socket, self._receive)
        self._beat()
        self._socket.sendall(frame(channel.READY))
        while not self._is_closed:
            # These two leave the loop if a function's own asyncio task raises them. Whoever awaits that task gets them.
            with contextlib.suppress(SystemExit, KeyboardInterrupt):
                self._loop.run_forever()
            if self._next_inline is not None:
                self._run_inline(self._next_inline)
            self._main_thread.run_submitted()
            self._exit_if_forked()
        if left := asyncio.all_tasks(self._loop):
            self._loop.run_until_complete(asyncio.wait(left, timeout=LINGER_SECONDS))
        self._executor.close()
        self._threads.shutdown(wait=False)
        self._loop.close()

    def _note_signal(self, number: int, _: object) -> None:
        """systemd sends SIGTERM to all processes at once. The supervisor knows if tasks get their grace period."""
        self._status.note_signal(number)

    def _exit_if_forked(self) -> None:
        """A function has called `os.fork`, and the copy has left it. Only the original reports."""
        if os.getpid() != self._pid:
            interpreter.flush()
            os._exit(0)

    def _beat(self) -> None:
        self._status.beat()
        self._loop.call_later(channel.BEAT_SECONDS, self._beat)

    def _receive(self) -> None:
        received = b""
        with contextlib.suppress(ConnectionError):
            received = self._socket.recv(channel.RECEIVE_BYTES)
        if not received:
            self._is_closed = True
            self._loop.remove_reader(self._socket)
            self._loop.stop()
        for kind, number, *details in self._frames.feed(received):
            if kind == channel.RUN:
                self._start(number, *details)
            elif kind == channel.DRAIN:
                self._executor.drain()
            elif number == self._next_inline:
                self._next_inline = None
                self._report(number, None)
            elif (task := self._attempts.get(number)) and task.run:
                task.is_given_back = True
                task.run.cancel()

    def _start(self, number: int, start_by: float, is_alone: bool, *fields: Any) -> None:
        task_id, queue, payload, attempt, attempts_max, scheduled_for = fields
        task = Leased(task_id, queue, payload, attempt, "", 0.0, attempts_max=attempts_max, scheduled_for=scheduled_for)
        self._attempts[number] = task
        function = find(self._app.functions, task.name) if is_alone and not task.is_run else None
        if function is not None and not function.is_async and function.app.caller.codec is not None:
            # This loop pauses while the function runs, so it cannot serve the function's own calls of the codec.
            codec_loop.use_lasting_loop(function.app.caller.codec)
        is_plain = function is not None and not function.is_async and not functions.needs_loop(function)
        if function and is_plain and function.timeout is None and not tracing.is_on():
            self._next_inline = number
            self._loop.stop()
        else:
            self._schedule(number, self._run(number, task, start_by, is_alone))

    def _schedule(self, number: int, attempt: Coroutine[Any, Any, None]) -> None:
        run = self._attempts[number].run = self._loop.create_task(attempt)
        run.add_done_callback(functools.partial(self._ended, number))

    def _run_inline(self, number: int) -> None:
        """The attempt suspends only if the function returns a coroutine. Then an asyncio task continues it."""

        async def run() -> None:
            self._report(number, await functions.run(self._app.functions, self._attempts[number], self._inline))

        self._next_inline = None
        self._status.accept(number)
        attempt, context = run(), contextvars.copy_context()
        try:
            context.run(attempt.send, None)
        except StopIteration:
            return
        context.run(self._schedule, number, attempt)

    async def _run(self, number: int, task: Leased, start_by: float, is_alone: bool) -> None:
        # In this order: after `start_by`, the supervisor gives a task that is not accepted to another process.
        self._status.accept(number)
        if time.monotonic() > start_by:
            return self._report(number, None)
        if task.is_run:
            return self._report(number, await self._executor.run(task))
        threads = Watched(self._main_thread if is_alone else self._threads)
        try:
            outcome = await functions.run(
                self._app.functions, task, threads, functools.partial(self._timed, number, task)
            )
        finally:
            await threads.free()
        self._report(number, outcome)

    @contextlib.contextmanager
    def _timed(self, number: int, task: Leased) -> Iterator[None]:
        """Keeps the time of a codec out of the supervisor's timer."""
        function = find(self._app.functions, task.name)
        if function is None or function.timeout is None or not functions.needs_loop(function):
            yield
            return
        self._socket.sendall(frame(channel.TIMER, number, True))
        yield
        self._socket.sendall(frame(channel.TIMER, number, False))

    def _ended(self, number: int, run: asyncio.Task[None]) -> None:
        if number in self._attempts:
            error = None if run.cancelled() else run.exception()
            self._report(number, Failed(describe(error) if error else "the function was stopped"))

    def _report(self, number: int, outcome: Outcome | None) -> None:
        """Sends at once, because the next function may block or crash."""
        self._exit_if_forked()
        del self._attempts[number]
        interpreter.flush()
        if isinstance(outcome, Failed):
            after = None if outcome.after is None else float(outcome.after)
            self._socket.sendall(frame(channel.ENDED, number, (outcome.error, outcome.retry, after)))
        elif isinstance(outcome, HandedBack):
            self._socket.sendall(frame(channel.ENDED, number, outcome.reason))
        else:
            self._socket.sendall(frame(channel.ENDED, number, outcome and outcome.result))
