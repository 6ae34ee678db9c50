"""`Handle`: one run of a workflow, seen from outside."""

from __future__ import annotations

from typing import Any, Generic, TypeVar, cast

from ..durable.call_options import NO_OPTIONS
from ..durable.errors import WorkflowCancelledError, WorkflowFailedError
from ..durable.kinds import after_commit, at_once, either, either_write, path_of
from ..durable.large import read_journal, unpacked
from ..durable.receivers import Inbox
from ..durable.replies import reply_to
from ..durable.targets import op_for
from ..durable.turns import send_with_turn
from ..durable.types import Entry, WorkflowInfo
from ..tasks.result import last_state
from ..transport.client import Client
from ..transport.http import Caller, conditions, decode, encode, fresh_key, prefer, run_blocking
from ..types import Json
from ..values.codecs import plain
from ..values.either import Either
from ..values.envelopes import sealed
from ..values.parameters import Parameters
from ..values.spans import Span, time_left
from .output import Output

R = TypeVar("R")


class Handle(Generic[R]):
    """In asynchronous code, await its methods. In code without an event loop they block."""

    def __init__(self, app: Client, kind: str, key: str, parameters: Parameters) -> None:
        self.kind = kind
        self.key = key
        self._app = app
        self._parameters = parameters
        self._path = path_of("workflows", kind, key)

    def get(self, timeout: float | None = None) -> Either[R]:
        """Waits for the end of the run, and returns its result. A blocked run has not ended.

        Raises `WorkflowFailedError`, `WorkflowCancelledError`, or `TimeoutError` after `timeout` seconds.
        """
        return either(self._app, lambda caller: self._result(caller, timeout))

    def wait(self, timeout: float | None = None) -> R:
        """`get` with the right type for code without an event loop."""
        return run_blocking(self._result(self._app.sync.caller, timeout))

    def info(self) -> Either[WorkflowInfo]:
        """The status, the progress, and the open waits."""
        return either(self._app, lambda caller: caller.read(WorkflowInfo, self._path))

    def journal(self) -> Either[list[Entry]]:
        """All entries. The first one also has `run`, with the input and the version that `replay` needs."""
        return either(self._app, self._journal)

    def output(self, after: str | None = None, *, events: bool = False) -> Output:
        """The values that the steps emit, from the first one or after a cursor: `async for item in run.output()`.

        With `events` it also has the items `retry`, `progress`, `reset`, `truncated` and `end`.
        """
        return Output(self._app, self.kind, f"{self._path}/output", after, events=events)

    def signal(self, name: str, data: Json = None, *, idempotency_key: str | None = None) -> Either[None]:
        """Sends a signal. The run keeps it until a wait takes it. Raises `ConflictError` if the run has ended."""
        if not idempotency_key and send_with_turn(
            self._app, lambda: [op_for(self.inbox(name), (data,), {}, NO_OPTIONS, self._app).op]
        ):
            return at_once(None)
        path, text, headers = (
            path_of("workflows", self.kind, self.key, "signals", name),
            encode(plain(data)),
            conditions(idempotency_key),
        )

        async def post(caller: Caller) -> None:
            content = encode(await sealed(caller.codec, decode(text)))
            await caller.request("POST", path, content=content, headers=headers, queue=self.kind)

        return after_commit(self._app, post, None)

    def ask(
        self, name: str, data: Json = None, *, timeout: Span | None = None, idempotency_key: str | None = None
    ) -> Either[Any]:
        """Sends a question, and waits for its reply. By default `timeout` is that of the app.

        Raises `Reject` for a rejection, and `ConflictError` if the run ends first. After `TimeoutError` the question
        stays with the run; another call with the same `idempotency_key` waits for it again.

        It also raises `ConflictError` if the run restarts after it has read the question. A run keeps its latest 32 KiB
        of replies, even across a restart.
        """
        path, text = path_of("workflows", self.kind, self.key, "calls", name), encode(plain(data))
        limit = self._app.caller.timeout if timeout is None else time_left(timeout)

        async def ask(caller: Caller) -> Any:
            content, key = encode(await sealed(caller.codec, decode(text))), idempotency_key or fresh_key()

            async def post(wait: int) -> Any:
                headers = conditions(key) | prefer(wait)
                return await caller.request("POST", path, content=content, headers=headers, wait=wait, queue=self.kind)

            late = f"{self.kind}/{self.key} has not answered `{name}`"
            return await reply_to(caller, post, key=key, kind=self.kind, path=self._path, timeout=limit, late=late)

        return either(self._app, ask)

    def inbox(self, name: str) -> Inbox:
        """A target for signals from a workflow or an actor: `ctx.send(fulfil.handle(key).inbox("picked"), data)`."""
        return Inbox(self.kind, self.key, name)

    def cancel(self, force: bool = False) -> Either[None]:
        """Has the workflow meet `Cancelled`. If it has gone on after that, a later call ends its function.

        With `force` the run ends at once, and no `on_failure` function runs.
        """
        return self._change("POST", "/cancel", {"force": force})

    def resume(self) -> Either[None]:
        """Lets a blocked run go on."""
        return self._change("POST", "/resume")

    def delete(self) -> Either[None]:
        """Erases a run that has ended. Its key is then free."""
        return self._change("DELETE", "")

    def _change(self, method: str, action: str, body: dict[str, Any] | None = None) -> Either[None]:
        async def write(caller: Caller) -> None:
            await caller.write(object, method, self._path + action, body)

        return either_write(self._app, write)

    async def _result(self, caller: Caller, timeout: float | None) -> R:
        info: WorkflowInfo = await last_state(caller, self._path, f"{self.kind}/{self.key}", timeout, queue=self.kind)
        if info["status"] == "failed":
            raise WorkflowFailedError(info)
        if info["status"] == "cancelled":
            raise WorkflowCancelledError(info)
        return cast(R, self._parameters.load_result(await unpacked(caller, info.get("result"))))

    async def _journal(self, caller: Caller) -> list[Entry]:
        entries = await read_journal(caller, self.kind, self.key, [])
        if entries:
            info = await caller.read(WorkflowInfo, self._path)
            entries[0]["run"] = {"key": self.key, "input": info.get("input"), "code_version": info["code_version"]}
        return entries

    def __repr__(self) -> str:
        return f"<Handle {self.kind}/{self.key}>"
