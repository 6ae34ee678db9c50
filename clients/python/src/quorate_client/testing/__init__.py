"""Runs the tasks of an app in a test: against a real node in memory, with a worker in the test's process.

```python
async def test_reminder(quorate_test):
    async with quorate_test(app) as env:
        result = await remind.apply_async("ord_1", countdown="3d")
        await env.advance("3d")
        assert await result.get() == "sent"
```

`quorate_test` is a fixture of pytest. Without pytest, `Harness(app)` does the same. A test without an event loop
writes `with` and leaves out each `await`. `crash_everywhere` and `replay` check workflows and actors.
"""

from .crashes import crash_everywhere
from .environment import BlockingEnvironment, Environment
from .harness import Harness
from .journals import ReplayError, replay

__all__ = ["BlockingEnvironment", "Environment", "Harness", "ReplayError", "crash_everywhere", "replay"]
