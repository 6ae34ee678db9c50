"""Two releases of one app. `RELEASE` chooses the release of a worker. Each piece of work leaves a note."""

import os
import types
from dataclasses import dataclass, field

from quorate_client import Actor, Quorate, current_task
from work import note


def declare(app: Quorate, release: int):
    is_new = release == 2

    @dataclass
    class Line:
        number: int
        if is_new:
            gift: bool = False

    @dataclass
    class Books:
        lines: list[Line] = field(default_factory=list)
        if is_new:
            credits: list[int] = field(default_factory=list)

    @app.task
    async def charge(number: int) -> None:
        note("done", f"charge {number}")

    if is_new:

        @app.task
        async def refund(number: int) -> None:
            note("done", f"refund {number}")

    @app.every("* * * * * *")
    @app.task(queue="ticks", priority=release)
    async def tick() -> None:
        note("ticks", current_task().id)

    async def act(action: str, number: int) -> None:
        note("done", f"{action} {number}")

    @app.workflow(version=release)
    async def fulfil(ctx, number: int) -> int:
        await ctx.step(act, "pack", number)
        await ctx.signal("paid")
        if is_new and ctx.version >= 2:
            await ctx.step(act, "insure", number)
        await ctx.step(act, "ship", number)
        return ctx.version

    @app.actor
    class Account(Actor[Books]):
        def initial(self) -> Books:
            return Books()

        if is_new:

            def book(self, number: int, gift: bool = False) -> None:
                self.state.lines.insert(0, Line(number, gift))
                self.send(charge, -number)

            def credit(self, number: int) -> None:
                self.state.credits.append(number)

        else:

            def book(self, number: int) -> None:
                self.state.lines.insert(0, Line(number))
                self.send(charge, -number)

    return types.SimpleNamespace(
        is_new=is_new, charge=charge, refund=refund if is_new else None, fulfil=fulfil, Account=Account
    )


app = Quorate()
declare(app, int(os.environ.get("RELEASE", "1")))
