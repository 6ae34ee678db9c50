"""Calls the function of a task, and turns its outcome into a report."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import math
import time
from collections.abc import Awaitable, Callable, Coroutine
from concurrent import futures
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import Any

from ..current import framework, tracing
from ..current.hooks import Hooks
from ..current.running import RunningTask, UnknownTaskError, running, scheduled_time
from ..durable.errors import NOT_STORED, Fail
from ..errors import NotFoundError, QuorateError, Retry
from ..tasks.names import find
from ..tasks.task import EndHook, Task
from ..transport.http import decode, encode
from ..values.envelopes import CodecError, ValueCodec, opened_call, sealed
from .codec_retries import RetryingCodec
from .flask_context import own_app_context
from .hook_arguments import hook_arguments
from .leased import Leased
from .threads import in_thread
from .tracebacks import describe, members

RESULT_BYTES_MAX = 64 * 1024


@dataclass(frozen=True)
class Succeeded:
    result: bytes


@dataclass(frozen=True)
class Failed:
    error: str
    retry: bool = True
    after: float | None = None
    """Pause before the next attempt; `None`: as the retry rules of the task say."""


@dataclass(frozen=True)
class HandedBack:
    """This worker cannot start the task. The attempt does not count."""

    reason: str


Outcome = Succeeded | Failed | HandedBack


async def run(
    functions: dict[str, Task[..., Any, Any]],
    leased: Leased,
    threads: futures.Executor,
    around_call: Callable[[], AbstractContextManager[None]] = contextlib.nullcontext,
) -> Outcome:
    """Runs one attempt, in an asyncio task of its own. Cancel that one to stop the attempt.

    `around_call` surrounds the part to which the timeout applies.
    """
    payload = leased.payload
    if not leased.names_a_function:
        return Failed('the payload names no function; send {"task": "name", "args": […]}', retry=False)
    args, kwargs = payload.get("args") or [], payload.get("kwargs") or {}
    if not isinstance(args, list | tuple) or not isinstance(kwargs, dict):
        return Failed("in the payload, `args` must be a list and `kwargs` an object", retry=False)
    task = find(functions, leased.name)
    if task is None:
        return Failed(f"the worker has no task `{leased.name}`; it has {', '.join(sorted(functions)) or 'none'}")
    codec = None if task.app.caller.codec is None else RetryingCodec(task.app.caller.codec, leased.attempts_left)
    try:
        if isinstance(task, EndHook):
            args = await hook_arguments(task, codec, *args)
        else:
            given = await opened_call(codec, {"args": args, "kwargs": kwargs})
            args, kwargs = task.parameters.load(given["args"], given["kwargs"])
    except (CodecError, QuorateError) as error:
        return Failed(describe(error), retry=not isinstance(error, NotFoundError))
    except TypeError as error:
        return Failed(f"an argument of `{task.name}` does not fit its annotation: {error}", retry=False)
    trace, scheduled_for = _trace_of(payload), scheduled_time(leased.scheduled_for)
    current = RunningTask(leased.id, task.name, leased.queue, leased.attempt, args, kwargs, trace, scheduled_for)
    running.set(current)
    try:
        with around_call(), tracing.span_of(current):
            result = await call(functools.partial(task.function, *args, **kwargs), task, threads)
    except asyncio.CancelledError:
        if leased.is_given_back:
            raise
        return Failed("the function was cancelled from within")
    except UnknownTaskError as unknown:
        return HandedBack(str(unknown))
    except Retry as retry:
        cause = retry.__cause__ or retry.__context__
        return Failed(f"{retry}\nCaused by {describe(cause)}" if cause else str(retry), after=retry.after)
    except Exception as error:
        return Failed(describe(error), retry=is_retried(error, task.retry_for))
    if isinstance(task, EndHook):
        return Succeeded(b"null")
    if codec is not None:
        return await _sealed_result(task, result, codec)
    return checked(task.name, result, task.parameters.dump_result)


async def _sealed_result(task: Task[..., Any, Any], result: Any, codec: ValueCodec) -> Succeeded | Failed:
    """The limit applies to the encoded result."""
    outcome = checked(task.name, result, task.parameters.dump_result, bytes_max=math.inf)
    if isinstance(outcome, Failed):
        return outcome
    try:
        return checked(task.name, await sealed(codec, decode(outcome.result)))
    except CodecError as error:
        return Failed(f"{NOT_STORED}: {describe(error)}", retry=False)


def _trace_of(payload: dict[str, Any]) -> dict[str, str]:
    trace = payload.get("trace")
    return {name: value for name, value in trace.items() if isinstance(value, str)} if isinstance(trace, dict) else {}


def is_retried(error: BaseException, kinds: tuple[type[Exception], ...]) -> bool:
    """The same rule holds for tasks and for steps."""
    if _has_fail(error):
        return False
    return isinstance(error, (Retry, *kinds)) or any(is_retried(member, kinds) for member in members(error))


def _has_fail(error: BaseException) -> bool:
    return isinstance(error, Fail) or any(map(_has_fail, members(error)))


async def call(function: Callable[[], Any], task: Task[..., Any, Any], threads: futures.Executor) -> Any:
    """Calls the function between the hooks, for at most the task's timeout."""
    hooks = framework.current.hooks.around(task.app.hooks)
    attempt = _call_async(function, hooks) if task.is_async else _call_in_thread(function, hooks, threads)
    if task.timeout is None:
        return await attempt
    began = time.monotonic()
    try:
        return await asyncio.wait_for(attempt, task.timeout)
    except asyncio.TimeoutError as error:
        if time.monotonic() - began < task.timeout:
            raise  # It is the function's own.
        # The cause is the cancellation, which shows where the function waited.
        raise TimeoutError(too_long(task)) from error.__cause__


def needs_loop(task: Task[..., Any, Any]) -> bool:
    """True if an attempt waits for I/O before or after its function. That time does not count towards its timeout."""
    return task.app.caller.codec is not None or isinstance(task, EndHook)


def too_long(task: Task[..., Any, Any]) -> str:
    return f"the attempt took longer than {task.timeout} s"


async def _call_async(function: Callable[[], Any], hooks: Hooks) -> Any:
    # Every framework has hooks.
    if not hooks.before and not hooks.after:
        with own_app_context():
            return await guarded_async(function)

    async def begun() -> Any:
        await hooks.begin_async()
        return await function()

    return await guarded_async(functools.partial(_finish, begun(), hooks))


async def _call_in_thread(function: Callable[[], Any], hooks: Hooks, threads: futures.Executor) -> Any:
    def hooked() -> Any:
        with own_app_context():
            try:
                hooks.begin()
                result = function()
            except BaseException as error:
                hooks.end(error)
                raise
            if not inspect.iscoroutine(result):
                hooks.end(None)
            return result

    result = await in_thread(functools.partial(guarded, hooked), threads)
    if not inspect.iscoroutine(result):
        return result
    # A plain decorator around an `async def` function returns its coroutine. After `Inline`, it needs an event loop.
    await asyncio.sleep(0)
    return await guarded_async(functools.partial(_finish, result, hooks))


async def _finish(started: Awaitable[Any], hooks: Hooks) -> Any:
    async with framework.current.async_attempt():
        with own_app_context():
            try:
                result = await started
            except BaseException as error:
                await hooks.end_async(error)
                raise
            await hooks.end_async(None)
            return result


def guarded(function: Callable[[], Any]) -> Any:
    """Replaces exceptions that would stop the worker, or that a coroutine cannot carry."""
    try:
        return function()
    except BaseException as error:
        if isinstance(error, Exception) and not isinstance(error, StopIteration):
            raise
        raise RuntimeError(f"the function raised {type(error).__name__}") from error


async def guarded_async(function: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
    try:
        return await function()
    except (Exception, asyncio.CancelledError):
        raise
    except BaseException as error:
        raise RuntimeError(f"the function raised {type(error).__name__}") from error


def checked(
    name: str, result: Any, dump: Callable[[Any], Any] = lambda result: result, bytes_max: float = RESULT_BYTES_MAX
) -> Succeeded | Failed:
    """Never asks for another attempt, because the work is done."""
    try:
        text = encode(dump(result))
    except Exception as error:
        detail = f"`{name}` must return JSON, or a value that its return annotation restores"
        return Failed(f"{NOT_STORED}: {detail}: {error}", retry=False)
    if len(text) > bytes_max:
        detail = f"`{name}` returned {len(text)} bytes of JSON; the limit is {bytes_max}"
        return Failed(f"{NOT_STORED}: {detail}. Store the result elsewhere, and return its key", retry=False)
    return Succeeded(text)
