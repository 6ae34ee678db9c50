"""`Quorate`: the tasks and schedules of a program, and its connection to a cluster."""

from __future__ import annotations

import asyncio
import itertools
import ssl
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from datetime import timedelta
from functools import cached_property
from typing import Any, Concatenate, Literal, ParamSpec, Protocol, TypeVar, cast, overload

from typing_extensions import Unpack

from .actors.actor import Actor
from .actors.actor_class import ActorDef
from .api.feed import Include
from .api.modes import Awaits, call_either, marked_async
from .blocking import Blocking, Resources
from .consumer import Consumer, Handler, Start
from .current import framework
from .current.hooks import Hook, Hooks
from .current.running import refuse_in_workflow
from .durable import turns
from .durable.kinds import Kind
from .tasks import limits
from .tasks.enqueue import enqueue, enqueue_all
from .tasks.names import default_name, find
from .tasks.options import TaskOptions, check, new_task, resolve
from .tasks.origin import Origin
from .tasks.result import AsyncResult
from .tasks.schedule import Schedule
from .tasks.sender import Sender
from .tasks.task import EndHook, Signature, Task, encode_all, send_or_defer
from .transport.http import AsyncIO, BlockingIO, Caller, run_blocking
from .transport.retries import Nodes
from .transport.settings import token_of, urls_of
from .transport.trust import trust_for
from .values.either import Either
from .values.envelopes import BlockingCodec, ValueCodec
from .values.keys import resource_name
from .values.spans import Span, per_second, seconds
from .workflows.context import Workflow
from .workflows.definition import WorkflowDecorator, WorkflowDef
from .workflows.scheduled import starter_of

P = ParamSpec("P")
R = TypeVar("R")
C = TypeVar("C")
A = TypeVar("A", bound=Actor[Any])
F = TypeVar("F", bound=Callable[..., Any])


class TaskDecorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class ScheduleDecorator(Protocol):
    @overload
    def __call__(self, function: WorkflowDef[P, R], /) -> WorkflowDef[P, R]: ...
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Task[P, R, R]: ...


class Quorate(Resources[Awaits]):
    """A cluster, and the tasks that run on it.

    `nodes` are one or more addresses. Requests go to one of them, and to the next one when it fails. By default they
    come from the environment: `QUORATE_URL`, separated by commas, or else http://127.0.0.1:8080. `timeout` limits a
    request with all its retries. `verify` is that of httpx: by default, it trusts the authority in the file
    `QUORATE_CA_FILE`, or else the public ones. `codec` encodes the values of tasks, workflows and actors.
    """

    def __init__(
        self,
        nodes: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        timeout: float = 30.0,
        verify: ssl.SSLContext | bool = True,
        codec: ValueCodec | None = None,
    ) -> None:
        self.nodes = urls_of(nodes)
        self.token = token_of(token)
        self._verify = trust_for(self.nodes, verify)
        self.caller = Caller(Nodes(self.nodes), AsyncIO(verify=self._verify), token=self.token, timeout=timeout)
        self.caller.codec = codec
        super().__init__(self.caller, Awaits(self))
        self.consumers: dict[str, Consumer] = {}
        self.kinds: dict[str, Kind] = {}
        """The workflows and actors, by the name of each lane."""
        self.functions: dict[str, Task[..., Any, Any]] = {}
        """The functions that run as tasks, by name."""
        self.rates: dict[str, float] = {}
        """The queues with a rate, in tasks per second."""
        self.declared_schedules: dict[str, Schedule] = {}
        self.further_queues: set[str] = set()
        """Queues that workers serve, although no task or schedule names them."""
        self.hooks = Hooks()
        self._sender = Sender(self)
        framework.apps.add(self)

    @cached_property
    def sync(self) -> Blocking:
        """The same calls for code without an event loop: `app.sync.orders.get("ord_1")`."""
        io = BlockingIO(verify=self._verify)
        caller = Caller(Nodes(self.nodes), io, token=self.token, timeout=self.caller.timeout)
        caller.codec = None if self.caller.codec is None else BlockingCodec(self.caller.codec)
        return Blocking(self, caller)

    async def close(self) -> None:
        """Closes the connections of this event loop."""
        await self.caller.io.close()

    # Declaring tasks

    @overload
    def task(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Task[P, Coroutine[Any, Any, R], R]: ...
    @overload
    def task(self, function: Callable[P, R], /) -> Task[P, R, R]: ...
    @overload
    def task(
        self,
        *,
        name: str | None = None,
        rate: str | float | None = None,
        retry_for: tuple[type[Exception], ...] = (Exception,),
        timeout: Span | None = None,
        isolated: bool | None = None,
        **options: Unpack[TaskOptions],
    ) -> TaskDecorator: ...
    def task(  # type: ignore[misc] # mypy does not compare Unpack[…] of an overload with **options
        self,
        function: Callable[..., Any] | None = None,
        /,
        *,
        name: str | None = None,
        rate: str | float | None = None,
        retry_for: tuple[type[Exception], ...] = (Exception,),
        timeout: Span | None = None,
        isolated: bool | None = None,
        **options: Any,
    ) -> Any:
        """Makes a function a task: `@app.task` or `@app.task(queue="mail", retries=5)`.

        `name` identifies it in the cluster; by default it is the function's. `rate` limits how many tasks of the queue
        start, such as `"20/s"`; without `queue`, the task then has a queue of its own. Only exceptions in `retry_for`
        are tried again. `timeout` limits one attempt. With `isolated=True` each attempt has a process to itself, and
        with `False` it shares the memory of other tasks. By default `quorate-worker` chooses.

        Raises `ValueError` for a value that the cluster would refuse, and if another function has the name.

        A program that sends the task by name, and does not declare it, must name the queue and the other options
        itself. If it names no `retries`, the task gets the queue's number of attempts, and the worker lowers that
        number to the function's `retries`.
        """

        def declare(function: Callable[..., Any]) -> Task[..., Any, Any]:
            chosen = name or default_name(function)
            origin = Origin(function, (options, rate, retry_for, timeout, isolated))
            if (other := self.functions.get(chosen)) is not None:
                origin.check_replaces(other.origin, f"the task `{chosen}`")
            own = cast(TaskOptions, options if rate is None else {"queue": resource_name(chosen), **options})
            with limits.naming(chosen):
                check(own)
                limits.check_fields(new_task(chosen, (), {}, own))
                limit = None if timeout is None else seconds(timeout)
                task: Task[..., Any, Any] = Task(
                    self, function, chosen, own, retry_for=_error_classes(retry_for), timeout=limit, isolated=isolated
                )
                if rate is not None:
                    task.rate = per_second(rate)
                    self._limit(task.queue, task.rate)
            task.origin = origin
            if other is not None and other.function is function:
                task.hook_names = other.hook_names
            self.functions[chosen] = task
            # `@app.task` may stand above `@other.on_failure`.
            for hook in list(self.functions.values()):
                if isinstance(hook, EndHook) and hook.function is function and not hook.is_adopted:
                    hook.adopt(task)
            return task

        return declare if function is None else declare(function)

    def before_task(self, hook: F) -> F:
        """Has `hook(task)` called before each attempt, in the thread of the function. If it raises, the attempt fails.

        `task` is the `RunningTask`. A hook may be `async def`, and may leave out parameters that it does not need.
        """
        self.hooks.before.append(Hook(hook, offered=1))
        return hook

    def after_task(self, hook: F) -> F:
        """Has `hook(task, error)` called after each attempt; `error` is `None` after a success.

        Errors of the hook are only logged. It is not called if the process of the task dies.
        """
        self.hooks.after.append(Hook(hook, offered=2))
        return hook

    def _limit(self, queue: str, rate: float) -> None:
        limits.check_rate(rate)
        if self.rates.setdefault(queue, rate) != rate:
            raise ValueError(f"the queue `{queue}` has two different rates; a rate applies to all tasks of a queue")

    def every(
        self,
        schedule: str | timedelta,
        *,
        timezone: str | None = None,
        missed: Literal["skip", "once", "all"] | None = None,
        name: str | None = None,
        rate: str | float | None = None,
        retry_for: tuple[type[Exception], ...] | None = None,
        timeout: Span | None = None,
        isolated: bool | None = None,
        **options: Unpack[TaskOptions],
    ) -> ScheduleDecorator:
        """Runs a function without arguments again and again: `@app.every("15m")`, `@app.every("0 3 * * *")`.

        The second form is a cron expression, in UTC or in `timezone`. `missed` says what happens to the times at which
        no node was up; by default they get one task. Workers register the schedule when they start. Further schedules
        of a function get `.2`, `.3` and so on. Above `@app.workflow`, it starts one run at each time. With
        `unique_key`, it skips a time while the last task or run is open. The other options are those of `task`.

        For a workflow, the schedule creates the task `NAME:start` in the queue `NAME`. That task gets the options,
        starts the run, and returns the key of the new or open run.
        """
        given = {"rate": rate, "retry_for": retry_for, "timeout": timeout, "isolated": isolated}
        of_function: dict[str, Any] = {option: value for option, value in given.items() if value is not None}

        def declare(function: Any) -> Any:
            if isinstance(function, WorkflowDef):
                if rate is not None:
                    raise TypeError(f"the schedule of the workflow `{function.name}` cannot have `rate`")
                starter = self.task(name=f"{function.name}:start", queue=function.name, **of_function)
                task: Task[..., Any, Any] = starter(starter_of(function))
                declaration: Any = function
            elif isinstance(function, Task):
                if of_function:
                    raise TypeError(f"`{min(of_function)}` of the task `{function.name}` belongs into its @app.task")
                task = declaration = function
            else:
                task = declaration = self.task(name=name, **of_function, **options)(function)
            with limits.naming(task.name):
                signature = task.with_options(**options).s()
                declared = Schedule.of(schedule, signature, timezone=timezone, missed=missed)
            first = name or declaration.name
            declared.check_timezone(first)
            declared.check_shares_name(self.declared_schedules.get(resource_name(first), declared), first)
            names = (resource_name(f"{first}.{number}" if number > 1 else first) for number in itertools.count(1))
            free = next(one for one in names if self.declared_schedules.get(one, declared) == declared)
            self.declared_schedules[free] = declared
            return declaration

        return declare

    def consumer(
        self,
        name: str,
        *,
        types: Sequence[str] = (),
        start: Start = "snapshot",
        include: Sequence[Include] = ("state",),
        limit: int = 100,
        queue: str | None = None,
        timeout: Span | None = None,
        on_reset: Callable[[], Any] | None = None,
    ) -> Callable[[Handler], Handler]:
        """Has workers give each page of the feed to a function: `@app.consumer("search", types=["document"])`.

        The function gets a list of up to `limit` changes of one part. If it raises, it gets them again, and that part
        waits. `name` identifies the cursors; a new name begins at `start`. `timeout` limits the work on one part, which
        starts pages for up to 5 s. If changes are lost, as after a restore, the consumer stops, unless it has
        `on_reset`. That function deletes the consumer's copy of the data, and a snapshot follows.
        """

        def declare(function: Handler) -> Handler:
            origin = Origin(function)
            if (other := self.consumers.get(name)) is not None:
                origin.check_replaces(other.task.origin, f"the consumer `{name}`")
                other.task.origin = None
            self.consumers[name] = Consumer(
                self,
                name,
                function,
                types=types,
                start=start,
                include=include,
                limit=limit,
                queue=queue,
                timeout=timeout,
                on_reset=on_reset,
            )
            self.consumers[name].task.origin = origin
            return function

        return declare

    def declared_queues(self) -> set[str]:
        """The queues that the tasks and schedules of this app name."""
        scheduled = {schedule.queue for schedule in self.declared_schedules.values()}
        return {task.queue for task in self.functions.values()} | scheduled | self.further_queues

    # Declaring workflows and actors

    @overload
    def workflow(
        self, function: Callable[Concatenate[Workflow, P], Coroutine[Any, Any, R]], /
    ) -> WorkflowDef[P, R]: ...
    @overload
    def workflow(
        self, *, name: str | None = None, version: int = 1, deadline: Span | None = None, lanes: int = 1
    ) -> WorkflowDecorator: ...
    def workflow(  # type: ignore[misc] # as for `task`
        self,
        function: Any = None,
        /,
        *,
        name: str | None = None,
        version: int = 1,
        deadline: Span | None = None,
        lanes: int = 1,
    ) -> Any:
        """Makes an `async def` function a workflow. Its first parameter is the `Workflow`.

        A run keeps the `version` with which it began, and is cancelled after `deadline`. `lanes` spreads the keys over
        so many shards; a worker refuses another number while runs exist.

        `deadline` applies only to the runs that Python starts. With `lanes=4`, the cluster has the kinds `NAME.0` to
        `NAME.3`.
        """

        def declare(function: Any) -> WorkflowDef[..., Any]:
            kind = name or resource_name(default_name(function))
            definition = WorkflowDef(self, function, kind, version=version, deadline=deadline, lanes=lanes)
            definition.declare(function)
            return definition

        return declare if function is None else declare(function)

    @overload
    def actor(self, cls: type[A], /) -> type[A]: ...
    @overload
    def actor(
        self,
        *,
        name: str | None = None,
        version: int = 1,
        expires: Span | None = None,
        retries: int = 9,
        lanes: int = 1,
    ) -> Callable[[type[A]], type[A]]: ...
    def actor(  # type: ignore[misc] # as for `task`
        self,
        cls: Any = None,
        /,
        *,
        name: str | None = None,
        version: int = 1,
        expires: Span | None = None,
        retries: int = 9,
        lanes: int = 1,
    ) -> Any:
        """Declares a subclass of `Actor`.

        The state of an earlier `version` passes through `upgrade`. An actor is deleted when it has had no message for
        `expires`. A message that still raises after `retries` blocks its actor. `lanes` is as for workflows.

        A crash of the process is a failed attempt, too, but the method then runs at least twice, whatever `retries` is.
        """

        def declare(cls: type[A]) -> type[A]:
            if not (isinstance(cls, type) and issubclass(cls, Actor)):
                raise TypeError(f"@app.actor needs a subclass of Actor, not {cls!r}")
            kind = name or resource_name(default_name(cls))
            definition = ActorDef(
                self, cls, Actor, kind, version=version, expires=expires, retries=retries, lanes=lanes
            )
            definition.declare(cls)
            cls._definition = definition
            return cls

        return declare if cls is None else declare(cls)

    # Sending tasks

    def enqueue(self, signature: Signature[R]) -> AsyncResult[R]:
        """What `delay()` does: sends a task, and blocks until it is durable unless there is an event loop."""
        refuse_in_workflow()
        if turns.enqueue_with_turn(self, [signature], signature.options.get("idempotency_key")):
            return AsyncResult(self, None, parameters=signature.parameters)
        key, parameters = signature.options.get("idempotency_key"), signature.parameters
        # A repeated call must have the same body as the first one, but it has another trace context.
        task = signature.request(traced=not key)
        if (loop := asyncio._get_running_loop()) is None:
            result: AsyncResult[R] = AsyncResult(self, None, parameters=parameters)

            def send() -> None:
                result._id = run_blocking(enqueue(self.sync.caller, task, key, queue=signature.queue))["id"]

            on_commit = signature.options.get("on_commit", True)
            send_or_defer(send, [task], on_commit=on_commit, has_codec=self.caller.codec is not None)
            return result
        return AsyncResult(self, None, self._sender.send(loop, signature.queue, task, key), parameters=parameters)

    @marked_async
    def enqueue_all(
        self, signatures: Iterable[Signature[R]], *, idempotency_key: str | None = None
    ) -> Either[list[AsyncResult[R]]]:
        """Sends many tasks with few requests."""
        calls = list(signatures)

        async def send(caller: Caller) -> list[AsyncResult[R]]:
            if caller is not self.caller:
                return self.sync.enqueue_all(calls, idempotency_key=idempotency_key)
            if turns.enqueue_with_turn(self, calls, idempotency_key):
                return [AsyncResult(self, None, parameters=call.parameters) for call in calls]
            sent = await enqueue_all(caller, encode_all(calls, traced=not idempotency_key), idempotency_key)
            pairs = zip(calls, sent, strict=True)
            return [AsyncResult(self, task["id"], parameters=call.parameters) for call, task in pairs]

        return cast("Either[list[AsyncResult[R]]]", call_either(self, send))

    def send_task(
        self,
        name: str,
        args: Sequence[Any] = (),
        kwargs: Mapping[str, Any] | None = None,
        **options: Unpack[TaskOptions],
    ) -> AsyncResult[Any]:
        """Sends a task by its name. If this program declares it, its options apply as in `apply_async`."""
        known = find(self.functions, name) or find(self._of_project(), name)
        options = resolve(known.options if known else {}, options)
        return self.enqueue(Signature(self, name, args, kwargs or {}, options, known.parameters if known else None))

    def _of_project(self) -> dict[str, Task[..., Any, Any]]:
        """In a Django project, each `tasks.py` may have a `Quorate` object of its own."""
        apps = [app for app in framework.apps if framework.current.qualifies_names and app.nodes == self.nodes]
        return {name: task for app in apps for name, task in app.functions.items()}

    def result(self, task_id: str) -> AsyncResult[Any]:
        """The result of a task whose id is known."""
        return AsyncResult(self, task_id)


def _error_classes(retry_for: Any) -> tuple[type[Exception], ...]:
    """Takes one class, too, as `except` does."""
    classes = (retry_for,) if isinstance(retry_for, type) else tuple(retry_for)
    if not all(isinstance(one, type) and issubclass(one, BaseException) for one in classes):
        raise TypeError(f"`retry_for` takes classes of exceptions, not {retry_for!r}")
    return classes
