"""A run and an actor that hold a partial update. One client does the part `begin`, and another one `finish`."""

import subprocess
import sys
import time
import uuid

import pydantic

from quorate_client import Actor, Quorate

app = Quorate(timeout=60)


class Change(pydantic.BaseModel, extra="forbid"):
    id: str = pydantic.Field(default_factory=lambda: uuid.uuid4().hex)
    name: str | None = None
    mail: str | None = None


def describe(change: Change) -> list[str | None]:
    return [change.id, change.name, change.mail]


@app.workflow(name="update")
async def update(ctx, change: Change) -> list[list[str | None]]:
    before = await ctx.step(describe, change)
    await ctx.signal("approved")
    return [before, await ctx.step(describe, change)]


@app.actor(name="drafts")
class Drafts(Actor[list[Change]]):
    def initial(self) -> list[Change]:
        return []

    def propose(self, change: Change) -> None:
        self.state.append(change)

    def drafts(self) -> list[list[str | None]]:
        return [describe(change) for change in self.state]


def begin():
    change = Change(name="Grace")
    Drafts.ref("ada").call(Drafts.propose, change)
    run = update.start(change, key="ada")
    deadline = time.monotonic() + 60
    while len(run.journal()) < 2:
        assert time.monotonic() < deadline, "the run records its first step, and waits"
        time.sleep(0.05)


def finish():
    run = update.handle("ada")
    run.signal("approved")
    before, after = run.wait(60)
    assert before[1:] == ["Grace", None]
    assert before == after
    assert Drafts.ref("ada").call(Drafts.drafts) == [before]


if __name__ == "__main__":
    command = [sys.executable, "-m", "quorate_client.worker.cli", "partial_updates:app"]
    with subprocess.Popen(command) as worker:
        try:
            {"begin": begin, "finish": finish}[sys.argv[1]]()
        finally:
            # An orderly stop gives the leases back, so that the next worker need not wait for their end.
            worker.terminate()
