"""Runs the code blocks of the manual that show Celery's chain, group and chord as workflows."""

import re
from pathlib import Path

import pytest

import quorate_client
from quorate_client import Fail, Quorate, Retry, WorkflowFailedError, current_task

[GUIDE] = (Path(__file__).parents[3] / "docs").rglob("celery.md")


def blocks():
    section = GUIDE.read_text().split("## Chain, group and chord\n")[1].split("\n#")[0]
    return re.findall(r"```python\n(.*?)```", section, re.DOTALL)


async def test_chain_group_and_chord_give_celerys_results(quorate_test):
    app = Quorate("http://127.0.0.1:1")
    guide = {"__name__": "guide", "app": app}
    assert len(blocks()) == 4
    for block in blocks():
        exec(block, guide)

    async with quorate_test(app):
        chain, group, chord = guide["chain"], guide["group"], guide["chord"]
        assert await (await chain.start(2)).get(timeout=60) == 16
        assert await (await group.start(10)).get(timeout=60) == [0, 2, 4, 6, 8, 10, 12, 14, 16, 18]
        assert await (await chord.start(10)).get(timeout=60) == 90
        with pytest.raises(WorkflowFailedError, match="ChildFailedError"):
            await (await chain.start("two")).get(timeout=60)


@pytest.mark.parametrize("name", ["group", "chord"])
async def test_a_failed_task_of_a_group_stops_no_other_one(quorate_test, name):
    app = Quorate("http://127.0.0.1:1")
    guide = {"__name__": "guide", "app": app}
    for block in blocks():
        exec(block, guide)

    @app.task(name="uneven", retries=1, backoff_min="1m", backoff_max="1m")
    async def add(x: int, y: int) -> int:
        if x == 0:
            raise Fail("a bad page")
        if current_task().attempt == 1:
            raise Retry
        return x + y

    guide["add"] = add
    async with quorate_test(app) as env:
        run = await guide[name].start(4)
        await env.advance("1h")
        with pytest.raises(WorkflowFailedError, match="a bad page"):
            await run.get(timeout=60)
        assert sorted(task["status"] for task in (await app.tasks.list())["data"]) == ["failed", *["succeeded"] * 3]


async def test_the_manuals_hook_takes_both_kinds_of_arguments(quorate_test):
    app, tickets = Quorate("http://127.0.0.1:1"), []

    @app.task(retries=0)
    def send_receipt(order_id):
        raise OSError("down")

    [block] = re.findall(r"```python\n(@send_receipt.on_failure.*?)```", GUIDE.with_name("python.md").read_text(), re.S)
    names = {"send_receipt": send_receipt, "open_ticket": lambda order_id, text: tickets.append(order_id)}
    exec(block, vars(quorate_client) | names)
    async with quorate_test(app) as env:
        await app.enqueue_all([send_receipt.s("ord_1"), send_receipt.s(order_id="ord_2")])
        await env.settle()
    assert sorted(tickets) == ["ord_1", "ord_2"]
