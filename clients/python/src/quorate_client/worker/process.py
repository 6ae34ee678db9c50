"""`Process`: one child process, as its supervisor sees it."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import signal
import socket
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from ..tasks.task import Task
from . import channel
from .channel import Frames, Status, frame, shared_file
from .child import Descriptors
from .functions import Failed, HandedBack, Outcome, Succeeded, needs_loop, too_long
from .launch import Launcher
from .leased import Leased

log = logging.getLogger("quorate.worker")

STOP_SECONDS = 2.0
"""Time that a function gets to clean up after a timeout or a cancellation. Then its process is killed."""

EXIT_SECONDS = 10.0
"""Time that a process gets for its exit handlers."""

BLOCKED_SECONDS = 1.0
"""A shared process whose event loop stands still for so long gets no tasks, and loses those that it has not started."""


@dataclass(frozen=True)
class NotStarted:
    """The function did not start, and never will in this process."""


@dataclass(frozen=True)
class Suspect:
    """The process died while it ran several tasks. Any of them may be the cause."""

    reason: str


Ending = Outcome | NotStarted | Suspect


@dataclass(eq=False)
class Attempt:
    task: Leased
    function: Task[..., Any, Any] | None
    ending: asyncio.Future[Ending]
    stays: bool
    """True if it waits for a blocked event loop, because it needs the memory of this process."""
    number: int = 0
    """0 until it is sent."""
    start_by: float = float("inf")
    timer: asyncio.TimerHandle | None = None
    is_late: bool = False
    is_stopping: bool = False
    has_ended: bool = False


class Process:
    """Every attempt that it gets has exactly one ending, whatever the process does."""

    def __init__(self, launcher: Launcher, tasks_max: int | None, changed: Callable[[Process], None]) -> None:
        """`changed` is called when the process is ready, and when it or an attempt has ended."""
        self.pid = 0
        self.is_shared: bool | None = None
        """`None` until its first task."""
        self.has_codec_thread = False
        """True if it is isolated, and runs the plain functions of an app with a codec."""
        self.attempts: list[Attempt] = []
        self.is_retired = False
        """True if it gets no further task, and ends after its last one."""
        self.is_ready = False
        self.has_ended = False
        self._loop = asyncio.get_running_loop()
        self._tasks_left = float("inf") if tasks_max is None else tasks_max
        self._changed = changed
        self._hung: set[Leased] = set()
        """The tasks whose functions did not stop."""
        self._end_of_process = asyncio.Event()
        self._is_draining = False
        self._kill_reason: str | None = None
        self._blocked_for = 0.0
        self._sent = 0
        self._frames = Frames()
        self._unsent = bytearray()
        self._files = contextlib.ExitStack()
        self._loop.call_soon(self._start, launcher)

    @property
    def is_blocked(self) -> bool:
        return bool(self.is_shared) and self.is_ready and self._status.silence > BLOCKED_SECONDS

    async def run(self, task: Leased, function: Task[..., Any, Any] | None, *, stays: bool) -> Ending:
        """A cancellation stops the function, and waits for that."""
        attempt = Attempt(task, function, self._loop.create_future(), stays)
        self.attempts.append(attempt)
        self._tasks_left -= 1
        self.is_retired |= self._tasks_left <= 0
        if self.is_ready:
            self._send_attempt(attempt)
        try:
            return await attempt.ending
        except asyncio.CancelledError:
            if not attempt.has_ended:
                # The cancellation has ended the first future.
                attempt.ending = self._loop.create_future()
                self._stop(attempt)
                await attempt.ending
            await self.until_stopped(task)
            raise

    def is_hung(self, task: Leased) -> bool:
        """True if the function of an attempt that has ended still runs."""
        return task in self._hung and not self.has_ended

    async def until_stopped(self, task: Leased) -> None:
        if self.is_hung(task):
            await self._end_of_process.wait()

    def retire(self) -> None:
        self.is_retired = True
        if self.attempts or self.has_ended:
            return
        if self._hung or not self.is_ready:
            self.kill("was killed, because a function did not stop")
        else:
            with contextlib.suppress(OSError):
                self._socket.shutdown(socket.SHUT_WR)
            self._loop.call_later(EXIT_SECONDS, self.kill, "did not end")

    def drain(self) -> None:
        if not self.has_ended:
            self._is_draining = True
            if self.is_ready:
                self._send(frame(channel.DRAIN, 0))

    def kill(self, reason: str) -> None:
        self.is_retired = True
        self._kill_reason = self._kill_reason or reason
        self._signal(signal.SIGKILL)

    def check(self, elapsed: float, *, blocked_max: float, is_stopping: bool) -> None:
        """Looks at the shared status. Call it regularly."""
        if not self.is_ready:
            return
        if self._status.signal and not is_stopping:
            self.kill(f"was ended by {signal.Signals(self._status.signal).name}")
        # In this order: a task that is accepted after this time does not start.
        now, accepted = time.monotonic(), self._status.accepted
        for attempt in [one for one in self.attempts if one.number > accepted and one.start_by < now]:
            self._end(attempt, NotStarted())
        # The event loop of a retired process stands still while its exit handlers run.
        if not self.is_blocked or (self.is_retired and not self.attempts):
            self._blocked_for = 0.0
            return
        if not self._blocked_for and (names := sorted({attempt.task.name for attempt in self.attempts})):
            log.warning("the event loop of process %s is blocked; it runs %s", self.pid, ", ".join(names))
        self._blocked_for += elapsed
        # A single task blocks only itself.
        if self._blocked_for > blocked_max and (len(self.attempts) != 1 or self._hung):
            self.kill(f"was killed, because its event loop was blocked for {blocked_max:.0f} s")

    def exited(self, wait_status: int) -> None:
        """The supervisor has reaped the process."""
        self._signal(signal.SIGKILL, group=True)
        self.has_ended = True
        while self._receive():
            pass
        code = os.waitstatus_to_exitcode(wait_status)
        reason = f"process {self.pid} {self._kill_reason or _fate(code)}"
        if self.attempts or not self.is_retired:
            log.warning("%s", reason)
        self._close(reason)

    # Starting and ending

    def _start(self, launcher: Launcher) -> None:
        if self.is_retired and not self.attempts:
            return self._close("it is not needed")
        try:
            with contextlib.ExitStack() as theirs:
                self._socket, other = socket.socketpair()
                self._files.enter_context(self._socket).setblocking(False)
                theirs.enter_context(other)
                lifeline, ours = os.pipe()
                theirs.callback(os.close, lifeline)
                self._files.callback(os.close, ours)
                status = shared_file()
                theirs.callback(os.close, status)
                os.ftruncate(status, Status.BYTES)
                self._status = self._files.enter_context(contextlib.closing(Status(status)))
                self.pid = launcher.start(Descriptors(other.fileno(), status, lifeline))
        except OSError as error:
            log.warning("no process can be started: %s", error)
            return self._close(str(error))
        self._loop.add_reader(self._socket, self._receive)
        self._files.callback(self._loop.remove_reader, self._socket)
        self._files.callback(self._loop.remove_writer, self._socket)

    def _close(self, reason: str) -> None:
        was_ready, accepted = self.is_ready, self._status.accepted if self.is_ready else 0
        self.has_ended, self.is_retired, self.is_ready = True, True, False
        self._files.close()
        self._end_of_process.set()
        is_only_cause = sum(attempt.number <= accepted for attempt in self.attempts) + bool(self._hung) == 1
        for attempt in list(self.attempts):
            if not was_ready:
                self._end(attempt, HandedBack(f"the worker cannot start a process: {reason}"))
            elif attempt.number > accepted:
                self._end(attempt, NotStarted())
            else:
                self._end(attempt, Failed(f"its {reason}") if is_only_cause or attempt.is_late else Suspect(reason))
        self._changed(self)

    def _signal(self, number: int, *, group: bool = False) -> None:
        if self.pid and not self.has_ended:
            with contextlib.suppress(ProcessLookupError, PermissionError):
                (os.killpg if group else os.kill)(self.pid, number)

    # Attempts

    def _send_attempt(self, attempt: Attempt) -> None:
        self._sent += 1
        attempt.number = self._sent
        if self.is_shared and not attempt.stays:
            attempt.start_by = time.monotonic() + BLOCKED_SECONDS
        task = attempt.task
        fields = task.id, task.queue, task.payload, task.attempt, task.attempts_max, task.scheduled_for
        self._send(frame(channel.RUN, attempt.number, attempt.start_by, not self.is_shared, *fields))
        if attempt.function is not None and not needs_loop(attempt.function):
            self._set_timer(attempt, is_on=True)

    def _set_timer(self, attempt: Attempt, *, is_on: bool) -> None:
        if attempt.is_stopping:
            return
        if attempt.timer:
            attempt.timer.cancel()
        if is_on and attempt.function is not None and attempt.function.timeout is not None:
            attempt.timer = self._loop.call_later(attempt.function.timeout, self._time_out, attempt)

    def _time_out(self, attempt: Attempt) -> None:
        attempt.is_late = True
        self._stop(attempt)

    def _stop(self, attempt: Attempt) -> None:
        if attempt.has_ended or attempt.is_stopping:
            return
        attempt.is_stopping = True
        if not attempt.number:
            return self._end(attempt, NotStarted())
        # The event loop of the child has its own timer for a timeout.
        if not attempt.is_late:
            self._send(frame(channel.STOP, attempt.number))
        if not self.is_shared and not (attempt.function and attempt.function.is_async):
            # The function may leave anything half done, such as a program that it has started.
            self.is_retired = True
            self._signal(signal.SIGUSR1)
        if attempt.timer:
            attempt.timer.cancel()
        attempt.timer = self._loop.call_later(STOP_SECONDS, self._give_up, attempt)

    def _give_up(self, attempt: Attempt) -> None:
        self._hung.add(attempt.task)
        self.is_retired = True
        self._end(attempt, Failed("the function did not stop"))

    def _end(self, attempt: Attempt, ending: Ending) -> None:
        if attempt.is_late and attempt.function is not None and isinstance(ending, Failed):
            ending = _timed_out(attempt.function, ending)
        self.attempts.remove(attempt)
        if attempt.timer:
            attempt.timer.cancel()
        attempt.has_ended = True
        if not attempt.ending.done():
            attempt.ending.set_result(ending)
        if self.is_retired:
            self.retire()
        self._changed(self)

    # The channel

    def _send(self, message: bytes) -> None:
        was_empty = not self._unsent
        self._unsent += message
        if was_empty and self.is_shared:
            # The messages of one round of the event loop share a system call.
            self._loop.call_soon(self._flush)
        elif was_empty:
            self._flush()

    def _flush(self, is_writer: bool = False) -> None:
        if self.has_ended:
            return
        try:
            del self._unsent[: self._socket.send(self._unsent)]
        except BlockingIOError:
            pass
        except OSError:
            self._unsent.clear()
        if self._unsent:
            self._loop.add_writer(self._socket, self._flush, True)
        elif is_writer:
            self._loop.remove_writer(self._socket)

    def _receive(self) -> bool:
        """False if there was nothing to read."""
        try:
            received = self._socket.recv(channel.RECEIVE_BYTES)
        except BlockingIOError:
            return False
        except OSError:
            received = b""
        if not received:
            # A process without its channel is of no use. One that is dying keeps its own exit status.
            self._loop.remove_reader(self._socket)
            self._loop.call_later(STOP_SECONDS, self.kill, "closed its connection to the worker")
        for kind, *details in self._frames.feed(received):
            if kind == channel.READY:
                self.is_ready = True
                if self._is_draining:
                    self.drain()
                for attempt in self.attempts:
                    self._send_attempt(attempt)
                self._changed(self)
                continue
            named = next((one for one in self.attempts if one.number == details[0]), None)
            if named is not None and kind == channel.TIMER:
                self._set_timer(named, is_on=details[1])
            elif named is not None:
                self._end(named, _ending(details[1]))
        return bool(received)


def _ending(outcome: Any) -> Ending:
    if outcome is None:
        return NotStarted()
    if isinstance(outcome, str):
        return HandedBack(outcome)
    return Succeeded(outcome) if isinstance(outcome, bytes) else Failed(*outcome)


def _timed_out(function: Task[..., Any, Any], failed: Failed) -> Failed:
    """Keeps the lines of code from the error that the interruption has caused."""
    lines = [line for line in failed.error.splitlines() if line.startswith("  ")]
    error = "\n".join([f"TimeoutError: {too_long(function)}", *lines])
    return Failed(error, retry=issubclass(TimeoutError, function.retry_for))


def _fate(code: int) -> str:
    if code >= 0:
        return f"exited with code {code}"
    name = next((known.name for known in signal.Signals if known == -code), f"signal {-code}")
    return f"was killed by {name}" + (", perhaps for its memory" if -code == signal.SIGKILL else "")
