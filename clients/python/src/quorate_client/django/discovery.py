"""Finds the tasks of a Django project for a worker."""

from __future__ import annotations

from ..app import Quorate
from ..current import framework


def find_app() -> Quorate:
    """An app with all tasks of the project. Each `tasks.py` may have a `Quorate` object of its own."""
    used = (app for app in framework.apps if app.functions or app.kinds)
    found: list[Quorate] = sorted(used, key=lambda app: min(app.functions or app.kinds))
    if not found:
        raise ValueError("the project has no tasks; declare them in the tasks.py of an app in INSTALLED_APPS")
    first, *others = found
    for other in others:
        if set(other.nodes) != set(first.nodes):
            raise ValueError("the tasks of the project are on several clusters; name one app as module:variable")
        _check_names(first, other)
        first.functions |= other.functions
        first.kinds |= other.kinds
        first.consumers |= other.consumers
        first.further_queues |= other.further_queues
        first.rates |= other.rates
        first.declared_schedules |= other.declared_schedules
    return first


def _check_names(first: Quorate, other: Quorate) -> None:
    """Raises `ValueError` if the two apps give one name to different things."""
    for name, task in other.functions.items():
        if task.origin is not None and name in first.functions:
            task.origin.check_replaces(first.functions[name].origin, f"the task `{name}`")
    for kind in other.kinds.values():
        kind.check_name(first.kinds)
    for name, schedule in other.declared_schedules.items():
        if first.declared_schedules.get(name, schedule) != schedule:
            raise ValueError(f"two apps have the schedule `{name}`; give one of the schedules another name=")


def __getattr__(name: str) -> Quorate:
    """`quorate_client.django.discovery:app` names the result of `find_app` for `quorate-worker`."""
    if name == "app":
        return find_app()
    raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
