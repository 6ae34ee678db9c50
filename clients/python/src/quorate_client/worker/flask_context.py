"""Gives each attempt a Flask app context of its own, if the program has pushed one.

Attempts inherit the context of the import. Flask-SQLAlchemy has one session for each context, so they would commit and
roll back each other's rows.

If the app keeps objects that its import has loaded, an isolated process keeps their session, and rolls it back after
each attempt.
"""

from __future__ import annotations

import contextlib
import logging
import sys
import threading
from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any

from ..tasks.result import has_loop

log = logging.getLogger("quorate.worker")


def own_app_context() -> AbstractContextManager[None]:
    """Enter it in the thread or the asyncio task of the function."""
    # Before Flask 2.2, which has brought this name, sessions belonged to threads.
    current = getattr(sys.modules.get("flask.globals"), "app_ctx", None)
    if not current:
        return contextlib.nullcontext()
    is_alone = threading.current_thread() is threading.main_thread() and not has_loop()
    if is_alone and (session := _session_with_objects(current.app)):
        return _rolled_back(session)
    return _pushed(current)


def _session_with_objects(web: Any) -> Any:
    """The session of the import, if the program keeps objects from it. They would not work with another session."""
    registry = getattr(getattr(web.extensions.get("sqlalchemy"), "session", None), "registry", None)
    return registry() if registry is not None and registry.has() and registry().identity_map else None


@contextlib.contextmanager
def _rolled_back(session: Any) -> Iterator[None]:
    """The process runs one attempt at a time. The next one must not commit the rest of this one."""
    try:
        yield
    finally:
        try:
            session.rollback()
        except Exception:
            log.exception("the session of Flask-SQLAlchemy cannot be rolled back")


@contextlib.contextmanager
def _pushed(current: Any) -> Iterator[None]:
    """`current` is Flask's proxy for the top context. The attempt sees the values that the import has put into `g`."""
    inherited = dict(vars(current.g))
    context = current.app.app_context()
    vars(context.g).update(inherited)
    context.push()
    error = None
    try:
        yield
    except BaseException as raised:
        error = raised
        raise
    finally:
        # A teardown function must not close a connection that later attempts inherit, too.
        for name, value in inherited.items():
            if getattr(context.g, name, None) is value:
                vars(context.g).pop(name, None)
        _pop(current, context, error)


def _pop(current: Any, context: Any, error: BaseException | None) -> None:
    """Also pops the contexts that the function has left. An error is only logged, because the work is done."""
    try:
        while current and (top := current._get_current_object()) is not context:
            top.pop(error)
        context.pop(error)
    except Exception:
        log.exception("the teardown of Flask's app context failed")
