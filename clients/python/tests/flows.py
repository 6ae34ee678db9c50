"""The workflows and actors that workers run in the tests. `KIND` names them, so that tests do not share them."""

import os
import time

from quorate_client import Actor, Quorate, current_step
from work import FOLDER, note

app = Quorate()
KIND = os.environ.get("KIND", "flow")


def act(action: str) -> int:
    """`gate…` waits for a file of this name. `crash` ends its process the first time."""
    note("acts", f"{action} {current_step().idempotency_key}")
    if action == "crash" and not (FOLDER / "crashed").exists():
        note("crashed", os.getpid())
        os._exit(7)
    while action.startswith("gate") and not (FOLDER / action).exists():
        time.sleep(0.01)
    return os.getpid()


def declare(app: Quorate, kind: str):
    @app.workflow(name=kind)
    async def play(ctx, actions: list[str]) -> list[int]:
        return [await ctx.step(act, action) for action in actions]

    @app.actor(name=f"{kind}-counter", retries=1)
    class Counter(Actor[int]):
        def initial(self):
            return 0

        def add(self) -> int:
            self.state += 1
            return self.state

        def crash(self) -> None:
            os._exit(7)

    return play, Counter


declare(app, KIND)
