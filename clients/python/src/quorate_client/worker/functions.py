"""Calls the function of a task, and turns its outcome into a report."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import time
import traceback
from collections.abc import Callable, Coroutine
from concurrent import futures
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import quorate_client

from ..errors import Retry
from ..http import encode
from ..running import RunningTask, running
from ..task import Task
from .leased import Leased

RESULT_BYTES_MAX = 64 * 1024
FRAMES_MAX = 5
"""Traceback lines of an error that go into `last_error`."""

INTERNAL = tuple(str(Path(file).parent) for file in (quorate_client.__file__, asyncio.__file__, futures.__file__))
"""Folders whose code does not help to understand an error."""


@dataclass(frozen=True)
class Succeeded:
    result: bytes


@dataclass(frozen=True)
class Failed:
    error: str
    retry: bool = True
    after: float | None = None
    """Pause before the next attempt; `None`: as the retry rules of the task say."""


async def run(
    functions: dict[str, Task[..., Any, Any]], leased: Leased, threads: futures.Executor
) -> Succeeded | Failed:
    """Runs one attempt, in an asyncio task of its own. Cancel that one to stop the attempt."""
    payload = leased.payload
    if not isinstance(payload, dict) or not isinstance(payload.get("task"), str):
        return Failed('the payload names no function; send {"task": "name", "args": […]}', retry=False)
    args, kwargs = payload.get("args") or [], payload.get("kwargs") or {}
    if not isinstance(args, list | tuple) or not isinstance(kwargs, dict):
        return Failed("in the payload, `args` must be a list and `kwargs` an object", retry=False)
    task = functions.get(payload["task"])
    if task is None:
        # A worker with newer code may have it.
        return Failed(f"the worker has no task `{payload['task']}`; it has {', '.join(sorted(functions)) or 'none'}")
    running.set(RunningTask(leased.id, task.name, leased.queue, leased.attempt))
    function = functools.partial(task.function, *args, **kwargs)
    try:
        result = await call(function, task, threads)
    except asyncio.CancelledError:
        if leased.is_given_back:
            raise
        return Failed("the function was cancelled from within")
    except Retry as retry:
        return Failed(str(retry), after=retry.after)
    except Exception as error:
        return Failed(describe(error), retry=isinstance(error, task.retry_for))
    return checked(task.name, result)


async def call(function: Callable[[], Any], task: Task[..., Any, Any], threads: futures.Executor) -> Any:
    if not task.is_async:
        context = contextvars.copy_context()
        return await asyncio.get_running_loop().run_in_executor(threads, context.run, guarded, function)
    if task.timeout is None:
        return await guarded_async(function)
    began = time.monotonic()
    try:
        return await asyncio.wait_for(guarded_async(function), task.timeout)
    except asyncio.TimeoutError as error:
        if time.monotonic() - began < task.timeout:
            raise  # It is the function's own.
        raise TimeoutError(f"the attempt took longer than {task.timeout} s") from error


def guarded(function: Callable[[], Any]) -> Any:
    """Replaces exceptions that would stop the worker, or that a future cannot carry."""
    try:
        return function()
    except (StopIteration, SystemExit) as error:
        raise RuntimeError(f"the function raised {type(error).__name__}") from error


async def guarded_async(function: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
    try:
        return await function()
    except SystemExit as error:
        raise RuntimeError("the function raised SystemExit") from error


def checked(name: str, result: Any) -> Succeeded | Failed:
    try:
        text = encode(result)
    except (TypeError, ValueError) as error:
        return Failed(f"`{name}` must return JSON (texts, numbers, lists …): {error}", retry=False)
    if len(text) > RESULT_BYTES_MAX:
        detail = f"`{name}` returned {len(text)} bytes of JSON; the limit is {RESULT_BYTES_MAX}"
        return Failed(f"{detail}. Store the result elsewhere, and return its key", retry=False)
    return Succeeded(text)


def describe(error: BaseException) -> str:
    """The error, and the last lines of code that led to it."""
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith(INTERNAL)]
    lines = traceback.format_list(frames[-FRAMES_MAX:])
    return "".join([*traceback.format_exception_only(type(error), error), *lines]).rstrip()
