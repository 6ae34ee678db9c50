"""Quorate in a Django project: add `"quorate_client.django"` to `INSTALLED_APPS`.

- Each installed app's `tasks.py` is imported, and the name of a task includes its module.
- A task that is sent inside a transaction is sent when that commits, and never if it is rolled back.
- Database connections are closed around each task, as around a request.
- `manage.py quorate_worker` runs the tasks.
- `TaskBackend` is a backend for `django.tasks`.

A project can have its own `Quorate` object, or use the one here: `from quorate_client.django import app`. That one gets
its arguments from the setting `QUORATE`, such as `{"nodes": ["http://n1:8080"], "token": "…"}`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from ..app import Quorate
from ..current import framework
from .default_app import default_app
from .integration import Django

if TYPE_CHECKING:
    from .backend import TaskBackend as TaskBackend

    app: Quorate


def install() -> None:
    """Django imports its apps before their models, so this comes before the first task is declared."""
    if not isinstance(framework.current, Django):
        framework.current = Django()


def __getattr__(name: str) -> Any:
    """Both are made on first use, because the settings may not be loaded when this module is imported."""
    if name == "app":
        return default_app()
    if name == "TaskBackend":
        from .backend import TaskBackend

        return TaskBackend
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
