"""Turns a task, a workflow, a method or an inbox with its arguments into the op that starts or sends it."""

from __future__ import annotations

import copy
import functools
import json
import logging
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from ..tasks.task import Signature, Task
from ..transport.http import fresh_key
from ..values.codecs import plain
from ..values.models import without_marks
from ..values.parameters import Parameters
from ..values.spans import span_text
from .call_options import Options
from .hashes import ArgumentsHash
from .receivers import ActorMethod, Inbox
from .startable import Startable
from .values import LARGE_BYTES_MAX, VALUE_BYTES_MAX, check_size, digest, limit_of

log = logging.getLogger("quorate.worker")


class Target(NamedTuple):
    label: str
    """The default name in a journal."""
    op: dict[str, Any]
    hash: str
    parameters: Parameters | None = None


def op_for(target: object, args: Sequence[Any], kwargs: Mapping[str, Any], options: Options, app: Any = None) -> Target:
    """Raises `TypeError` if the arguments do not fit, and `ValueError` if they are too large. `app` is the sender."""
    if isinstance(target, Task):
        return _task(target, args, kwargs, options)
    if isinstance(target, Startable):
        return _workflow(target, args, kwargs, options)
    if isinstance(target, ActorMethod):
        to = {"actor": {"kind": target.kind, "key": target.key}, **target.method.message(args, kwargs)}
        hashed = ArgumentsHash.of(without_marks(to | target.method.dump(args, kwargs, "hashed")), (args, kwargs))
        return Target(target.method.task.name, {"op": "send", "to": to}, hashed)
    if isinstance(target, Inbox):
        if kwargs or len(args) > 1:
            raise TypeError("a signal has one value as its data")
        data = copy.deepcopy(plain(args[0])) if args else None
        check_size(f"the signal `{target.name}`", data, limit_of(app) if app else VALUE_BYTES_MAX)
        to = {"workflow": {"kind": target.kind, "key": target.key}, "signal": target.name, "data": data}
        return Target(f"send:{target.name}", {"op": "send", "to": to}, digest(to))
    raise TypeError(f"{target!r} is no task, workflow, `ref.method(…)` or `handle.inbox(…)`; a function is a step")


def task_op(signature: Signature[Any]) -> dict[str, Any]:
    """Raises `TypeError` or `ValueError`, as `op_for` does."""
    body = json.loads(signature.request(traced=True))
    check_size(f"the call of `{signature.name}`", body["payload"], limit_of(signature.app))
    return {"op": "child", "task": body}


def _task(task: Task[..., Any, Any], args: Sequence[Any], kwargs: Mapping[str, Any], options: Options) -> Target:
    if options.retry_for is not None:
        _warn_once(f"ctx.options(retry_for=…) does not apply to the child `{task.name}`; use @app.task(retry_for=…)")
    signature = task.with_options(**options.of_task()).s(*args, **kwargs)
    op = task_op(signature)
    if options.timeout is not None:
        op["task"]["deadline"] = span_text(options.timeout)
    payload = json.loads(signature.with_use("hashed").encode())["payload"]
    hashed = ArgumentsHash.of(without_marks(payload), (args, kwargs))
    return Target(task.name, op, hashed, task.parameters)


def _workflow(
    workflow: Startable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any], options: Options
) -> Target:
    if workflow.options.get("signal"):
        raise TypeError("a child cannot start with a signal; send it afterwards, to `handle.inbox(…)`")
    if workflow.options.get("reuse"):
        raise TypeError("`reuse` needs a request of its own; start the workflow in a step or a task")
    if options.of_task() or options.retry_for is not None:
        _warn_once(f"the retries of ctx.options(…) do not apply to the child `{workflow.name}`; set them on its steps")
    if options.timeout is not None:
        workflow = workflow.with_options(deadline=options.timeout)
    key, data = workflow.options.get("key"), workflow.dump_input(args, kwargs)
    check_size(f"the call of `{workflow.name}`", data, limit_of(workflow.app, LARGE_BYTES_MAX))
    whole = without_marks(workflow.dump_input(args, kwargs, "hashed"))
    hashed = ArgumentsHash.of([workflow.name, key, whole], (args, kwargs))
    # The cluster makes up a key, but the lane depends on it.
    if key is None and len(workflow.lanes) > 1:
        key = fresh_key()
    names = {"kind": workflow.name} if key is None else {"kind": workflow.lane_of(key), "key": key}
    body = {**names, "input": data, **workflow.settings()}
    return Target(workflow.name, {"op": "child", "workflow": body}, hashed, workflow.parameters)


@functools.lru_cache(maxsize=1024)
def _warn_once(text: str) -> None:
    """Each replay passes the same place again."""
    log.warning(text)
