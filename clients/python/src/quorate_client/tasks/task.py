"""Functions that run as tasks, and their calls."""

from __future__ import annotations

import copy
import functools
import inspect
from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from typing import Any, Generic, ParamSpec, Protocol, TypeVar, cast

from typing_extensions import Unpack

from ..current import framework, tracing
from ..current.hooks import Hook, Hooks
from ..current.running import current_task
from ..errors import ApiError
from ..transport.http import conditions, encode
from ..values.codecs import plain
from ..values.models import Use
from ..values.parameters import Parameters
from .celery import celery_arguments
from .hooked import HOOKS, KEY_REUSED
from .limits import check_request
from .names import find
from .options import TaskOptions, check, new_task, resolve
from .origin import Origin
from .result import AsyncResult, ResultApp

P = ParamSpec("P")
R = TypeVar("R")
C = TypeVar("C")
F = TypeVar("F", bound=Callable[..., Any])

HOOKS_MAX = 8

OWN_RETRIES = "own_retries"
"""A member of the payload. It tells the worker that the call has chosen more retries than the function declares."""


class TaskApp(ResultApp, Hashable, Protocol):
    """The part of `Quorate` that a task needs."""

    hooks: Hooks

    def enqueue(self, signature: Signature[R]) -> AsyncResult[R]: ...


class Signature(Generic[R]):
    """A call of a task that was not sent yet."""

    def __init__(
        self,
        app: TaskApp,
        name: str,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        options: TaskOptions,
        parameters: Parameters | None = None,
    ) -> None:
        self.app: Any = app
        """The whole `Quorate` object."""
        self.name = name
        self.args = args
        self.kwargs = kwargs
        self.options = options
        self.parameters = parameters
        """Those of the function, if this program has it."""

    @property
    def queue(self) -> str:
        return self.options.get("queue", "default")

    def body(self) -> dict[str, Any]:
        """The task as `POST /v1/tasks` reads it."""
        if self.parameters is None:
            return new_task(self.name, plain(list(self.args)), plain(dict(self.kwargs)), self.options)
        return new_task(self.name, *self.parameters.dump(self.args, self.kwargs), self.options)

    def encode(self) -> bytes:
        """Raises `TypeError` if an argument would change on the way."""
        return self._encode({})

    def request(self, *, traced: bool) -> bytes:
        """Like `encode`, for a request that sends the task. It adds the hooks, and the trace if `traced` is true."""
        members = self.marks()
        if traced and (trace := tracing.current_context()):
            members["trace"] = trace
        if (function := self.app.functions.get(self.name)) and function.hook_names:
            members[HOOKS] = function.hook_names
        return self._encode(members)

    def marks(self) -> dict[str, Any]:
        """The members of the payload that tell the worker about the options of this call."""
        retries = self.options.get("retries")
        function = find(self.app.functions, self.name) if retries else None
        declared = function.options.get("retries") if function else None
        is_raised = retries is not None and declared is not None and retries > declared
        return {OWN_RETRIES: True} if is_raised else {}

    def with_use(self, use: Use) -> Signature[R]:
        """The same call, with another form of the models in its arguments."""
        parameters = self.parameters and self.parameters.with_use(use)
        return Signature(self.app, self.name, self.args, self.kwargs, self.options, parameters)

    def _encode(self, members: dict[str, Any]) -> bytes:
        try:
            body = self.body()
            body["payload"] |= members
            return encode(body)
        except (TypeError, ValueError, RecursionError) as error:
            raise TypeError(
                f"the arguments of `{self.name}` must be JSON, or what their annotations say: {error}"
            ) from error

    def delay(self) -> AsyncResult[R]:
        app: TaskApp = self.app
        return app.enqueue(self)


def encode_all(signatures: Iterable[Signature[Any]], *, traced: bool = False) -> list[bytes]:
    """The tasks of one request, which has one idempotency key."""
    signatures = list(signatures)
    if any(signature.options.get("idempotency_key") for signature in signatures):
        raise TypeError("tasks that are sent together have one idempotency key: enqueue_all(…, idempotency_key=…)")
    return [signature.request(traced=traced) for signature in signatures]


def send_or_defer(send: Callable[[], None], tasks: Sequence[bytes], *, on_commit: bool, has_codec: bool) -> None:
    """Calls `send` now, or after the open transaction. Then an invalid task raises now, which prevents the commit."""
    if on_commit and framework.current.is_in_transaction():
        for task in tasks:
            check_request(task, has_codec=has_codec)
    if not (on_commit and framework.current.after_commit(send)):
        send()


class Task(Generic[P, C, R]):
    """A function that can run as a task. Calling it runs it here and now."""

    def __init__(
        self,
        app: TaskApp,
        function: Callable[P, C],
        name: str,
        options: TaskOptions,
        *,
        retry_for: tuple[type[Exception], ...] = (Exception,),
        timeout: float | None = None,
        isolated: bool | None = None,
    ) -> None:
        check(options)
        functools.update_wrapper(self, function)
        self.is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        self.app: Any = app
        """The whole `Quorate` object."""
        self.function = function
        self.name = name
        self.options = options
        self.retry_for = retry_for
        self.timeout = timeout
        self.isolated = isolated
        self.rate: float | None = None
        """The rate that it declares for its queue, in tasks per second."""
        self.parameters = Parameters(function)
        self.hook_names: dict[str, list[str]] = {}
        """The tasks that follow its end, by its status."""
        self.origin: Origin | None = None
        """The decorator sets it."""

    @property
    def queue(self) -> str:
        return self.options.get("queue", "default")

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> C:
        return self.function(*args, **kwargs)

    def s(self, *args: P.args, **kwargs: P.kwargs) -> Signature[R]:
        """A call to send later, or together with others: `app.enqueue_all([…])`."""
        self.parameters.check(args, kwargs)
        return Signature(self.app, self.name, args, kwargs, self.options, self.parameters)

    def delay(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]:
        """Sends a task: `await task.delay(…)`, or `task.delay(…)` in code without an event loop.

        When it returns, the task is on the disks of a majority.
        """
        return self.s(*args, **kwargs).delay()

    def delay_on_commit(self, *args: P.args, **kwargs: P.kwargs) -> AsyncResult[R]:
        """Celery's name for what `delay` does with `quorate_client.django`: it sends after the open transaction."""
        if type(framework.current) is framework.Framework:
            raise RuntimeError('delay_on_commit needs "quorate_client.django" in INSTALLED_APPS')
        return self.with_options(on_commit=True).delay(*args, **kwargs)

    def with_options(self, **options: Unpack[TaskOptions]) -> Task[P, C, R]:
        """The same task with other options: `task.with_options(countdown=60).delay(…)`."""
        changed = copy.copy(self)
        changed.options = resolve(self.options, options)
        return changed

    def on_failure(self, hook: F) -> F:
        """Has `hook(task, error)` called when a task has failed for good, also if its worker has died.

        `task` is a `RunningTask` with the id and the arguments, and `error` is a `TaskFailedError`. The hook may leave
        out parameters. It runs as a task of its own in the same queue, so it is retried if it raises. A hook that
        is declared with `@app.task` keeps its options.

        The hook's task is named `NAME:on_failure`. A hook with parameters reads the ended task, and fails if that is
        deleted. Workers hand back a hook that the code does not have, like any unknown task.
        """
        return self._add_hook(hook, "on_failure", "failed")

    def on_success(self, hook: F) -> F:
        """Has `hook(task, result)` called when the cluster has stored the result. See `on_failure`."""
        return self._add_hook(hook, "on_success", "succeeded")

    def _add_hook(self, hook: F, label: str, status: str) -> F:
        names = self.hook_names.get(status, [])
        if len(names) == HOOKS_MAX:
            raise ValueError(f"the task `{self.name}` can have at most {HOOKS_MAX} {label} hooks")
        name = f"{self.name}:{label}" + (f":{len(names) + 1}" if names else "")
        end_hook: EndHook[...] = EndHook(self, hook, name, status)
        self.app.functions[name] = end_hook
        if isinstance(hook, Task):
            end_hook.adopt(hook)
        self.hook_names[status] = [*names, name]
        return hook

    def apply_async(
        self,
        *positional: Any,
        args: Sequence[Any] | None = None,
        kwargs: Mapping[str, Any] | None = None,
        **options: Unpack[TaskOptions],
    ) -> AsyncResult[R]:
        """Sends a task with options: `apply_async("ord_1", countdown=60)`.

        The forms of Celery work, too: `apply_async(["ord_1"], {"copy": True})` and `apply_async(args=["ord_1"])`.

        A list and a dict have Celery's meaning if the dict names parameters of the function and the values fit their
        annotations, or if no other meaning fits. Otherwise they are two arguments.
        An ambiguous call raises `TypeError`.
        """
        as_celery = celery_arguments(self.name, self.parameters, positional) if args is None and not kwargs else None
        given, named = as_celery or arguments(positional, args, kwargs)
        send = cast("Callable[..., AsyncResult[R]]", self.with_options(**options).delay)
        return send(*given, **named)


class EndHook(Task[P, Any, None]):
    """The task that calls a hook. Its payload has only the id of the task that has ended."""

    def __init__(self, of: Task[..., Any, Any], function: Callable[..., Any], name: str, status: str) -> None:
        function = function.function if isinstance(function, Task) else function
        super().__init__(of.app, function, name, {"queue": of.queue})
        self.of = of
        self.status = status
        self.takes = Hook(function, offered=2).count
        """The number of its parameters."""
        self.is_adopted = False

    def adopt(self, declared: Task[..., Any, Any]) -> None:
        """Takes the options and the hooks of a task with the same function.

        The cluster enqueues every hook with fixed options. So that task only sends another one, which has the options.
        """
        self.is_adopted = True
        self.retry_for = declared.retry_for
        self.timeout = declared.timeout
        self.isolated = declared.isolated
        self.hook_names = declared.hook_names
        if not declared.options:
            return
        sender: Task[..., Any, Any] = Task(self.app, self._send, self.name, self.options, isolated=False)
        sender.__module__ = self.__module__
        self.name += ":run"
        self.options = declared.options
        self.app.functions |= {sender.name: sender, self.name: self}

    async def _send(self, ended_id: str) -> None:
        """The id passes no codec, as in a hook that the cluster enqueues."""
        content = Signature[None](self.app, self.name, [ended_id], {}, self.options).request(traced=False)
        try:
            await self.app.caller.request("POST", "/v1/tasks", content=content, headers=conditions(current_task().id))
        except ApiError as error:
            # An earlier attempt has sent it, before a deploy changed its options.
            if error.code != KEY_REUSED:
                raise


def arguments(
    positional: tuple[Any, ...], args: Sequence[Any] | None, kwargs: Mapping[str, Any] | None
) -> tuple[Sequence[Any], Mapping[str, Any]]:
    """The arguments of a task in a call of `apply_async`."""
    if args is not None:
        if positional:
            raise TypeError("apply_async takes the task's arguments either one by one or in `args`, not both")
        return args, kwargs or {}
    match positional:
        case (tuple() as given,):
            return given, kwargs or {}
        case (tuple() as given, dict() as named) if kwargs is None:
            return given, named
        case (list() as given,):
            raise TypeError(
                "apply_async([…]) is ambiguous: write args=[…] if the list holds the arguments, "
                "or args=[[…]] if it is the only argument"
            )
    return positional, kwargs or {}
