"""`Turn`: one lease of an actor. It runs the methods for the next messages, and commits once."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import hashlib
import json
import logging
import time
from collections.abc import Iterator
from concurrent import futures
from dataclasses import dataclass, field
from typing import Any

from ...actors.actor import Actor, Effects
from ...actors.actor_class import ActorDef, StateError, in_turn
from ...current import tracing
from ...current.running import RunningTask, running
from ...durable.errors import Reject
from ...durable.large import unpacked
from ...durable.receivers import Method
from ...durable.turns import Outbox, outbox
from ...durable.values import check_size, limit_of, time_of
from ...transport.http import encode
from ...values.envelopes import CodecError, ValueCodec, each, opened, opened_call, sealed, tag_of
from ...values.spans import span_text
from .. import functions
from ..leased import Leased
from ..tracebacks import describe
from .cache import RunCache
from .commits import OPS_BYTES_MAX, OPS_MAX, Lease, RefusedError, shortened
from .packing import sealed_op
from .protocol import HAND_BACK_SECONDS

log = logging.getLogger("quorate.worker")

STATE_BYTES_MAX = 128 * 1024

REPLIES_BYTES_MAX = 64 * 1024
"""A turn ends at this size of its replies. The cluster keeps 128 KiB of them, and callers must still find theirs."""

TURN_SECONDS = 0.1
"""A turn takes no further message after this time, so that slow methods do not hold back the replies before them."""

UNKNOWN_SECONDS = 600.0
"""A message waits this long for a worker that knows it. Then its actor is blocked, so an operator can skip it."""

UNKNOWN_PAUSE_MAX_SECONDS = 10.0

_KNOWN_STATE = b"known state"
"""The cache has the digest of the last state without unknown fields. A search for them costs a second conversion."""


class UnknownMessageError(Exception):
    """This code lacks the method, or the arguments do not fit it. Another version of the code may know the message."""


@dataclass
class Handled:
    """One message that has run."""

    message: dict[str, Any]
    reply: dict[str, Any]
    state: bytes | None
    """The state after it. `None` while no message of the turn has succeeded."""
    effects: Effects = field(default_factory=Effects)


class Turn:
    def __init__(
        self, definition: ActorDef, run: Leased, lease: Lease, threads: futures.Executor, cache: RunCache | None = None
    ) -> None:
        self._definition = definition
        self._run = run
        self._lease = lease
        self._threads = threads
        self._now = time_of(run.payload["now"])
        self._cache = cache or RunCache()
        self._caller = self._cache.caller_for(run, definition.app.caller)
        self._stored = b""
        self._is_draining = False
        self._has_wrong_state = False

    def drain(self) -> None:
        self._is_draining = True

    async def run(self) -> None:
        self._stored = encode(await opened(self._caller.codec, self._run.payload["state"]))
        in_turn.set(True)
        try:
            handled, error = await self._handle_all()
        except UnknownMessageError as unknown:
            await self._lease.commit([], self._wait_for_other_code(str(unknown)))
            return
        while True:
            try:
                return await self._commit(handled, error)
            except RefusedError as refused:
                if not handled:
                    raise RuntimeError(f"the cluster has refused the commit: {refused}") from refused
                # Later turns find the message that is at fault. It is then the first one.
                error = f"the cluster has refused the turn: {refused}" if len(handled) == 1 else None
                handled = handled[: len(handled) // 2]

    async def _handle_all(self) -> tuple[list[Handled], str | None]:
        """Returns the messages that have run, and the error of the next one. Raises if the first one is unknown."""
        handled: list[Handled] = []
        # A message that ends its process takes the whole turn along. So after a failure, each one has its own turn.
        messages = self._run.payload["messages"][: 1 if self._run.attempt > 1 else None]
        if self._caller.codec is not None and len(messages) > 1:
            # This fills the cache. A message that cannot be decoded fails when it is handled.
            with contextlib.suppress(CodecError, TypeError):
                await each(opened_call, self._caller.codec, messages)
        end, ops, ops_bytes, replies_bytes = time.monotonic() + TURN_SECONDS, 0, 0, 0
        for message in messages:
            try:
                one = await self._handle(message, handled[-1].state if handled else None)
            except UnknownMessageError:
                if not handled:
                    raise
                break
            except (Exception, asyncio.CancelledError) as error:
                if self._run.is_given_back:
                    raise
                self._has_wrong_state = isinstance(error, StateError)
                return handled, describe(error)
            handled.append(one)
            ops += len(one.effects.ops)
            ops_bytes += len(encode(one.effects.ops))
            replies_bytes += len(encode(one.reply))
            is_full = ops > OPS_MAX / 2 or ops_bytes > OPS_BYTES_MAX / 2 or replies_bytes > REPLIES_BYTES_MAX
            if is_full or one.effects.deletes or self._is_draining or time.monotonic() > end:
                break
        return handled, None

    async def _handle(self, message: dict[str, Any], state: bytes | None) -> Handled:
        definition, run = self._definition, self._run
        try:
            method, args, kwargs = self._read(await self._opened(message))
            version = run.payload["code_version"] if state is None else definition.version
            key, stored = run.id.split(":", 2)[2], json.loads(state or self._stored)
            actor: Actor[Any] = definition.instance(key, stored, version, now=self._now, message_id=message["id"])
            is_known = self._cache.get(run, _KNOWN_STATE) == self._digest(state or self._stored)
            unknown = None if is_known else definition.unknown_fields(actor.state, stored, version)
            trace = {"traceparent": message["traceparent"]} if message.get("traceparent") else {}
            current = RunningTask(message["id"], method.task.name, run.queue, run.attempt, args, kwargs, trace)
            running.set(current)
            with tracing.span_of(current), _sending_with(actor, definition):
                call = functools.partial(method.task.function, actor, *args, **kwargs)
                result = await functions.call(call, method.task, self._threads)
        except Reject as reject:
            return Handled(message, {"number": message["number"], "error": shortened(str(reject))}, state)
        result = json.loads(encode(method.parameters.dump_result(result)))
        check_size(f"the reply of `{method.task.name}`", result, limit_of(definition.app))
        changed = encode((unknown or definition.codec).dump(actor.state))
        if len(changed) > limit_of(definition.app, STATE_BYTES_MAX):
            raise ValueError(f"the state has {len(changed)} bytes of JSON; the limit is {STATE_BYTES_MAX}")
        if unknown is None:
            self._cache.put(run, _KNOWN_STATE, self._digest(changed))
        return Handled(message, {"number": message["number"], "result": result}, changed, actor._effects)

    def _digest(self, state: bytes) -> bytes:
        """Includes the class, because another one may not know all fields of the same state."""
        return hashlib.sha256(b"%d " % id(self._definition) + state).digest()

    async def _opened(self, message: dict[str, Any]) -> dict[str, Any]:
        match message.get("args"):
            case [{"id": _, "status": "succeeded", "value": value} as end] if tag_of(value):
                return message | {"args": [end | {"value": await unpacked(self._caller, value)}]}
        return await opened_call(self._caller.codec, message)

    def _read(self, message: dict[str, Any]) -> tuple[Method, list[Any], dict[str, Any]]:
        """Rejects only a message that no version of the code could take."""
        methods, name = self._definition.methods, message["method"]
        args, kwargs = message.get("args") or [], message.get("kwargs") or {}
        try:
            if name not in methods:
                raise TypeError(f"there is no such method, only {', '.join(methods)}")
            methods[name].parameters.check(args, kwargs)
            return methods[name], *methods[name].parameters.load(args, kwargs)
        except TypeError as error:
            reason = f"the message `{name}` does not fit `{self._definition.name}`: {error}"
            if self._definition.may_take(name):
                raise UnknownMessageError(reason) from error
            log.warning("%s rejects a message: %s", self._run.id, reason)
            raise Reject(reason) from error

    def _wait_for_other_code(self, reason: str) -> Any:
        """The `then` for an unknown first message. The cluster counts no releases, so this process keeps the time."""
        run, now = self._run, self._now.timestamp()
        name = f"unknown since {run.payload['messages'][0]['id']}".encode()
        since = self._cache.get(run, name)
        if not since:
            log.warning("%s waits for a worker with other code: %s", run.id, reason)
            self._cache.put(run, name, b"%f" % now)
        waited = now - float(since or now)
        if waited < UNKNOWN_SECONDS:
            pause = min(max(waited / 10, HAND_BACK_SECONDS), UNKNOWN_PAUSE_MAX_SECONDS)
            return {"release": {"delay": span_text(pause)}}
        # After `resume`, the message waits again.
        self._cache.put(run, name, b"")
        log.warning("%s is blocked: %s", run.id, reason)
        return {"block": shortened(reason)}

    async def _commit(self, handled: list[Handled], error: str | None) -> None:
        then: Any = "delete" if handled and handled[-1].effects.deletes else "park"
        if error is not None:
            log.warning("%s failed in attempt %s: %s", self._run.id, self._run.attempt, error)
            then = {"retry": {"error": shortened(error), "attempts_max": self._definition.retries + 1}}
            then = {"block": shortened(error)} if self._has_wrong_state else then
        sends = await each(sealed_op, self._caller.codec, [op for one in handled for op in one.effects.ops])
        ops = [await self._turn(handled), *sends] if handled else []
        # A commit has one trace for its sends.
        traced = (one.message for one in handled if one.effects.ops and one.message.get("traceparent"))
        trace = next(({"traceparent": message["traceparent"]} for message in traced), {})
        await self._lease.commit(ops, then, **trace)

    async def _turn(self, handled: list[Handled]) -> dict[str, Any]:
        last, definition = handled[-1], self._definition
        replies = await each(_sealed_reply, self._caller.codec, [one.reply for one in handled])
        turn = {"op": "turn", "through": last.message["number"], "replies": replies}
        is_stored = last.state == self._stored and self._run.payload["code_version"] == definition.version
        if last.state is not None and not is_stored:
            turn["state"] = await sealed(self._caller.codec, json.loads(last.state))
        if definition.expires is not None:
            turn["expires"] = definition.expires
        return turn


async def _sealed_reply(codec: ValueCodec | None, reply: dict[str, Any]) -> dict[str, Any]:
    return reply | {"result": await sealed(codec, reply["result"])} if "result" in reply else reply


@contextlib.contextmanager
def _sending_with(actor: Actor[Any], definition: ActorDef) -> Iterator[None]:
    """Has `delay()` and its like add to the effects of the message."""
    sends = Outbox(definition.app.nodes, actor._effects.ops)
    token = outbox.set(sends)
    try:
        yield
    finally:
        sends.is_open = False
        outbox.reset(token)
