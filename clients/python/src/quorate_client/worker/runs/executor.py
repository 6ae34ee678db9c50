"""`Executor` executes the leased runs of one process."""

from __future__ import annotations

import hashlib
import logging
from concurrent import futures

from ...actors.actor_class import ActorDef
from ...app import Quorate
from ...current import tracing
from ...current.running import RunningTask, running
from ...errors import QuorateError
from ...values.envelopes import CodecError
from ...workflows.definition import WorkflowDef
from ..functions import Failed, Succeeded
from ..leased import Leased
from ..tracebacks import describe
from .cache import RunCache
from .commits import Commits, Lease, LeaseLostError
from .execution import Execution
from .turn import Turn

log = logging.getLogger("quorate.worker")

THREADS_MAX = 1024
"""Threads for steps and methods. They start only when all others are busy."""


class Executor:
    def __init__(self, app: Quorate, *, replays: bool = False) -> None:
        """With `replays`, a workflow's function starts again after each step, as it would after a crash."""
        self.commits = Commits(app.caller)
        self._app = app
        self._replays = replays
        self._cache = RunCache()
        self._active: set[Execution | Turn] = set()
        self._is_draining = False
        # Not those of tasks: a step may wait for a task or an actor, and one that hangs keeps its thread.
        self._threads = futures.ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="run")

    def drain(self) -> None:
        """Running steps and messages are finished and recorded. Then their runs go to other workers."""
        self._is_draining = True
        for active in self._active:
            active.drain()

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def run(self, run: Leased) -> Succeeded | Failed:
        """Executes one lease, in an asyncio task of its own. After `Failed`, the supervisor has to end the lease."""
        active = self._prepare(run)
        self._active.add(active)
        if self._is_draining:
            active.drain()
        try:
            await self._traced(run, active)
        except LeaseLostError as error:
            log.warning("%s is given up: %s", run.id, error)
        except (QuorateError, CodecError) as error:
            return Failed(describe(error))
        finally:
            self._active.remove(active)
        return Succeeded(b"")

    def _prepare(self, run: Leased) -> Execution | Turn:
        kind = self._app.kinds[run.queue]
        if isinstance(kind, ActorDef):
            return Turn(kind, run, Lease(self.commits, run, kind.version), self._threads, self._cache)
        assert isinstance(kind, WorkflowDef)
        lease = Lease(self.commits, run, run.payload["code_version"] or kind.version)
        return Execution(kind, run, lease, self._threads, replays=self._replays, cache=self._cache)

    @staticmethod
    async def _traced(run: Leased, active: Execution | Turn) -> None:
        """Each lease of a workflow is a span. An actor's messages belong to the traces of their callers."""
        if isinstance(active, Turn):
            return await active.run()
        current = RunningTask(run.id, run.queue, run.queue, run.attempt, trace={"traceparent": _traceparent(run)})
        running.set(current)
        with tracing.span_of(current):
            await active.run()


def refusal(app: Quorate, run: Leased) -> str | None:
    """The reason why the code of this app cannot execute a run."""
    kind = app.kinds[run.queue]
    if isinstance(kind, ActorDef) != run.id.startswith("a:"):
        return f"`{kind.name}` is {'an actor' if isinstance(kind, ActorDef) else 'a workflow'} in this worker"
    if (version := run.payload["code_version"] or 0) > kind.version:
        return f"it has version {version} of `{kind.name}`, and this worker has {kind.version}"
    return None


def attempts_max(app: Quorate, run: Leased) -> int | None:
    """The number of interrupted attempts that block an actor. Only a second one shows which message is at fault."""
    kind = app.kinds[run.queue]
    return max(kind.retries + 1, 2) if isinstance(kind, ActorDef) else None


def _traceparent(run: Leased) -> str:
    """A run that was started outside of a trace has one of its own."""
    if given := run.payload.get("traceparent"):
        return str(given)
    ids = hashlib.blake2b(f"{run.id} {run.payload['instance']}".encode(), digest_size=24).hexdigest()
    return f"00-{ids[:32]}-{ids[32:]}-01"
