"""The plugin that pytest finds when this package is installed."""

from __future__ import annotations

import pytest

from .harness import Harness


@pytest.fixture
def quorate_test() -> type[Harness]:
    """`async with quorate_test(app) as env`, or `with`: runs the app's tasks against a new node in memory."""
    return Harness
