"""Keeps the module paths of releases, such as `quorate_client.http`. An old path gives the same module as the new one.

Type checkers find the old paths in `quorate_client-stubs`, beside this package.
"""

import sys
from types import ModuleType

from ..api import collection, erasures, feed, resources, shop
from ..current import framework, hooks, running, tracing
from ..tasks import enqueue, names, options, result, schedule, task
from ..transport import batches, direct, http, retries, wire
from ..values import codecs, keys, parameters, scalars, spans
from . import runs

__all__ = [
    "batches",
    "codecs",
    "collection",
    "direct",
    "enqueue",
    "erasures",
    "feed",
    "framework",
    "hooks",
    "http",
    "keys",
    "names",
    "options",
    "parameters",
    "resources",
    "result",
    "retries",
    "running",
    "runs",
    "scalars",
    "schedule",
    "shop",
    "spans",
    "task",
    "tracing",
    "wire",
]


def _keep(path: str, module: ModuleType) -> None:
    sys.modules[path] = module
    # Journals and `last_error` have the full name of an exception, and programs compare those texts.
    for member in vars(module).values():
        if type(member) is type and issubclass(member, BaseException) and member.__module__ == module.__name__:
            member.__module__ = path


for _name in __all__:
    _keep(f"quorate_client.{_name}", globals()[_name])
for _name in runs.__all__:
    _keep(f"quorate_client.runs.{_name}", getattr(runs, _name))
