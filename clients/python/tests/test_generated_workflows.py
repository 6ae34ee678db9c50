"""Generated workflows end as a model of their code says, wherever their worker dies.

`SEEDS=100-200 clients/python/test -k generated` tries other programs.
"""

import asyncio
import collections
import contextvars
import itertools
import json
import os
import random
from dataclasses import dataclass, field

import pydantic

from quorate_client import ChildFailedError, Fail, Quorate, StepFailedError, current_step, current_task
from quorate_client.testing.crashes import _CrashError, _CrashingHarness
from quorate_client.worker.runs.commits import Commits

SEEDS = range(*map(int, os.environ.get("SEEDS", "40-46").split("-")))
LEAVES = ("step", "flaky", "fail", "task", "sleep", "signal", "timeout", "undo", "undo", "patch", "burst", "model")
FAILED = "failed"


in_client = contextvars.ContextVar("in_client", default=False)


class Booking(pydantic.BaseModel, extra="forbid"):
    name: str
    seats: int = 1


class Unsteady:
    """A codec that takes many rounds of the event loop, and fails one in ten calls of the worker."""

    def __init__(self):
        self.chance, self.errors = random.Random(0), 0

    async def encode(self, value):
        return await self.slowly(json.dumps, value)

    async def decode(self, text):
        return await self.slowly(json.loads, text)

    async def slowly(self, convert, value):
        for _ in range(self.chance.randrange(10)):
            await asyncio.sleep(0)
        if not in_client.get() and self.chance.random() < 0.1:
            self.errors += 1
            raise ConnectionResetError
        return await asyncio.to_thread(convert, value)


def generate(seed):
    """A program is `[kind, name, parts]`."""
    chance, names = random.Random(seed), map(str, itertools.count())

    def node(depth):
        if depth == 0 or chance.random() < 0.35:
            return [chance.choice(LEAVES), next(names), []]
        kind = chance.choice(("sequence", "all", "race", "try", "child"))
        return [kind, next(names), [node(depth - 1) for _ in range(1 if kind in ("try", "child") else 2)]]

    parts = [["spawn", next(names), []]] if chance.random() < 0.3 else []
    parts += [["undo", next(names), []], node(2), node(2)]
    return ["sequence", next(names), [*parts, ["cancel", next(names), []]] if chance.random() < 0.3 else parts]


def kinds_in(node):
    return {node[0]}.union(*map(kinds_in, node[2]))


@dataclass
class Expected:
    """The outcome of a part of a program. Each race may have any winner."""

    value: object = None
    effects: set = field(default_factory=set)
    order: set = field(default_factory=set)
    """Pairs of an earlier and a later effect."""
    undone: set = field(default_factory=set)
    spawned: set = field(default_factory=set)

    def add(self, other, *, is_later):
        self.order |= other.order | (set(itertools.product(self.effects, other.effects)) if is_later else set())
        self.effects |= other.effects
        self.undone |= other.undone
        self.spawned |= other.spawned


def model(node, winners):
    kind, name, parts = node
    if kind == "child":
        return model_of_run(parts[0], winners)
    if not parts:
        effects = {name} if kind in ("step", "flaky", "fail", "task", "undo", "patch", "burst", "model") else set()
        expected = Expected(FAILED if kind in ("fail", "cancel") else name, effects)
        expected.undone |= {name} if kind == "undo" else set()
        expected.spawned |= {f"undo {name}"} if kind == "spawn" else set()
        return expected
    expected, values = Expected(), []
    for part in parts:
        of_part = model(part, winners)
        expected.add(of_part, is_later=kind == "sequence")
        values.append(of_part.value)
        if kind == "sequence" and of_part.value == FAILED:
            break
    if kind == "race":
        [winner] = winners[name]
        expected.effects.add(f"race {name} {winner}")
        expected.order |= {(effect, f"race {name} {winner}") for effect in model(parts[winner], winners).effects}
        values.append(winner)
    expected.value = values if FAILED not in values else "caught" if kind == "try" else FAILED
    return expected


def model_of_run(program, winners):
    expected = model(program, winners)
    if expected.value == FAILED:
        reverse = {(f"undo {b}", f"undo {a}") for a, b in expected.order if {a, b} <= expected.undone}
        expected.effects |= expected.spawned
        expected.add(Expected(effects={f"undo {name}" for name in expected.undone}, order=reverse), is_later=True)
    expected.effects |= expected.spawned
    expected.undone = set()
    return expected


def declare(app, effects):
    """`effects` gets the name and the idempotency key of each effect, by the key of the outermost run."""

    async def effect(root, name):
        effects[root].append((name, current_task().id))
        return name

    async def flaky(root, name):
        if current_step().attempt == 1:
            raise OSError("down")
        return await effect(root, name)

    async def fail(root, name):
        raise Fail(await effect(root, name))

    async def book(root, name) -> Booking:
        return Booking(name=await effect(root, name))

    async def cancel(root):
        await interpret.handle(root).cancel()

    task = app.task(effect)

    async def play(ctx, root, node):
        kind, name, parts = node
        named = ctx.options(name=f"{kind} {name}", backoff_min="1ms")
        match kind:
            case "step" | "flaky" | "fail" | "undo":
                if kind == "undo":
                    ctx.on_failure(effect, root, f"undo {name}")
                return await named.step({"flaky": flaky, "fail": fail}.get(kind, effect), root, name)
            case "patch" | "burst":
                # The waits of a burst end at the same time, before the run wakes up.
                waits = [ctx.options(name=f"wait {name} {n}").sleep("20ms") for n in range(2 if kind == "burst" else 0)]
                await asyncio.gather(*waits[:1])
                value = await named.step(effect, root, name) if await ctx.patched(name) else "old branch"
                await asyncio.gather(*waits)
                return value
            case "model":
                booking = await named.step(book, root, name)
                return booking.name if booking.model_fields_set == {"name"} else "other fields"
            case "task":
                return await named.call(task, root, name)
            case "child":
                return await named.call(interpret.with_options(key=f"{root}.{name}"), root, parts[0])
            case "spawn":
                named.call(interpret.with_options(key=f"{root}.{name}"), root, ["hang", name, []])
            case "hang" | "cancel":
                if kind == "hang":
                    ctx.on_failure(effect, root, f"undo {name}")
                else:
                    await named.step(cancel, root)
                await ctx.signal("never")
            case "sleep":
                await named.sleep("5ms")
            case "signal":
                sent = ctx.options(name=f"send {name}").send(interpret.handle(ctx.key).inbox(name), name)
                return (await asyncio.gather(sent, named.first("never", name)))[1][1]
            case "timeout":
                [error] = await asyncio.gather(named.signal("never", timeout="5ms"), return_exceptions=True)
                assert isinstance(error, TimeoutError)
            case "sequence":
                return [await play(ctx, root, part) for part in parts]
            case "try":
                try:
                    return [await play(ctx, root, parts[0])]
                except (StepFailedError, ChildFailedError):
                    return "caught"
            case "all" | "race":
                branches, winner = [asyncio.create_task(play(ctx, root, part)) for part in parts], []
                if kind == "race":
                    done, _ = await asyncio.wait(branches, return_when=asyncio.FIRST_COMPLETED)
                    winner = [branches.index(done.pop())]
                    await named.step(effect, root, f"race {name} {winner[0]}")
                await asyncio.gather(*branches, return_exceptions=True)
                return [branch.result() for branch in branches] + winner
        return name

    @app.workflow
    async def interpret(ctx, root, program):
        return await play(ctx, root, program)

    return interpret


class Crashing(Commits):
    """The key `seed-number-side` says at which commit of a run and its children the worker dies."""

    def __init__(self, app):
        super().__init__(app.caller)
        self.counts = collections.Counter()
        self.crashes = 0

    async def send(self, kind, commit):
        root = commit["id"].split(":")[2].split(".")[0]
        _, number, side = root.split("-")
        self.counts[root] += 1
        if self.counts[root] != int(number):
            return await super().send(kind, commit)
        self.crashes += 1
        if side == "after":
            await super().send(kind, commit)
        raise _CrashError


def check(key, program, info, effects):
    winners, keys, places = (collections.defaultdict(set) for _ in range(3))
    for place, (name, idempotency_key) in enumerate(effects):
        keys[name].add(idempotency_key)
        places[name].add(place)
        if name.startswith("race"):
            winners[name.split()[1]].add(int(name.split()[2]))
    where = f"run {key} of {program} is {info}, with {[name for name, _ in effects]}"
    assert all(len(one) == 1 for one in (*winners.values(), *keys.values())), where
    expected = model_of_run(program, winners)
    is_cancelled = program[2][-1][0] == "cancel" and model(["sequence", "", program[2][:-1]], winners).value != FAILED
    status = "cancelled" if is_cancelled else "failed" if expected.value == FAILED else "succeeded"
    result = info.get("result", FAILED)
    result = json.loads(result["data"]) if isinstance(result, dict) else result
    assert (info["status"], result, set(keys)) == (status, expected.value, expected.effects), where
    assert [(a, b) for a, b in expected.order if max(places[a]) > min(places[b])] == [], where
    assert key.split("-")[1] != "0" or len(effects) == len(keys), f"nothing repeats without a crash: {where}"


async def test_a_generated_workflow_ends_as_its_code_says_after_a_crash_at_any_commit():
    app, effects = Quorate("http://127.0.0.1:1", timeout=30, codec=Unsteady()), collections.defaultdict(list)
    interpret, commits = declare(app, effects), Crashing(app)
    programs = {seed: generate(seed) for seed in SEEDS}
    all_kinds = {*LEAVES, "sequence", "all", "race", "try", "child", "spawn", "cancel"}
    assert set().union(*map(kinds_in, programs.values())) == all_kinds

    async def run_all(env, keys, program):
        runs = [await interpret.start(key, program, key=key) for key in keys]
        await asyncio.gather(*[run.get(timeout=60) for run in runs], return_exceptions=True)
        await env.settle()
        for run in runs:
            check(run.key, program, await run.info(), effects[run.key])

    async with _CrashingHarness(app, commits) as env:
        in_client.set(True)
        for seed, program in programs.items():
            await run_all(env, [f"{seed}-0-none"], program)
            numbers = range(1, commits.counts[f"{seed}-0-none"] + 1)
            await run_all(env, [f"{seed}-{n}-{side}" for n in numbers for side in ("before", "after")], program)
    assert commits.crashes > 10 * len(SEEDS)
    assert app.caller.codec.errors > 0
