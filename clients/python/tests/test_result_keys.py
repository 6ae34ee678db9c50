"""A result whose keys would arrive as text is not stored. With an annotation, its keys arrive as they were."""

from typing import Any

import pytest

from quorate_client import Actor, Quorate, TaskFailedError

SHELVES = {"aisle": [{4: "mugs"}]}


def declare(annotation):
    app = Quorate("http://127.0.0.1:1")

    @app.task
    async def count() -> annotation:
        return SHELVES

    @app.workflow
    async def in_step(ctx) -> bool:
        return await ctx.step(count) == SHELVES

    @app.workflow
    async def as_result(ctx) -> annotation:
        return SHELVES

    @app.actor(retries=0)
    class Store(Actor[None]):
        def shelves(self) -> annotation:
            return SHELVES

    return app, count, in_step, as_result, Store


@pytest.mark.parametrize("annotation", [Any, dict[str, list[dict[str, str]]], set[str] | None])
async def test_a_result_whose_keys_would_change_is_not_stored(quorate_test, annotation):
    app, count, in_step, as_result, store = declare(annotation)
    async with quorate_test(app) as env:
        with pytest.raises(TaskFailedError, match="its result cannot be stored"):
            await (await count.delay()).get(timeout=10)
        runs = [await in_step.start(), await as_result.start(), store.ref("a")]
        await store.ref("a").send(store.shelves)
        await env.settle()
        assert [(await run.info())["status"] for run in runs] == ["blocked"] * 3


async def test_an_annotation_restores_the_keys_of_a_result(quorate_test):
    app, count, in_step, as_result, store = declare(dict[str, list[dict[int, str]]])
    async with quorate_test(app):
        assert await (await count.delay()).get(timeout=10) == SHELVES
        assert await (await in_step.start()).get(timeout=10) is True
        assert await (await as_result.start()).get(timeout=10) == SHELVES
        assert await store.ref("a").call(store.shelves) == SHELVES
