"""Gives each attempt a Flask app context of its own, if the program has pushed one.

Attempts inherit the context of the import. Flask-SQLAlchemy has one session for each context, so they would commit and
roll back each other's rows.
"""

from __future__ import annotations

import contextlib
import logging
import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager
from typing import Any

log = logging.getLogger("quorate.worker")


def own_app_context() -> AbstractContextManager[None]:
    """Enter it in the thread or the asyncio task of the function."""
    # Before Flask 2.2, which has brought this name, sessions belonged to threads.
    current = getattr(sys.modules.get("flask.globals"), "app_ctx", None)
    return _pushed(current) if current else contextlib.nullcontext()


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
