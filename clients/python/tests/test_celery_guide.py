"""Runs the code blocks of the manual that show Celery's chain, group and chord as workflows."""

import re
from pathlib import Path

import pytest

from quorate_client import Quorate, WorkflowFailedError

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
