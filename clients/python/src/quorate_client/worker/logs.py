"""Sets up logging so that both the app's own set-up and the worker's lines work.

The lines of the logger `quorate.worker` go to the app's handlers. If none of those prints to the standard output or
error, the worker also writes them to the standard error. `--log-level` sets their level, unless the app has set one.
"""

from __future__ import annotations

import contextlib
import logging
import sys
from collections.abc import Iterator

_FORMATTER = logging.Formatter("%(asctime)s %(levelname)-7s %(message)s", "%Y-%m-%d %H:%M:%S")

log = logging.getLogger("quorate.worker")


@contextlib.contextmanager
def around_import(level: str) -> Iterator[None]:
    """The root logger has no handler during the import of the app, because `basicConfig` would then do nothing."""
    root, last_resort = logging.getLogger(), logging.lastResort
    if not root.handlers:
        root.setLevel(level.upper())
    # One line per request is too much.
    logging.getLogger("httpx").setLevel(logging.WARNING)
    logging.lastResort = _standard_error()
    try:
        yield
    finally:
        logging.lastResort = last_resort
    if not root.handlers:
        root.addHandler(_standard_error())
    _keep_worker_visible(level)


def _keep_worker_visible(level: str) -> None:
    """A level that the app has given to the worker's logger stays."""
    # `dictConfig` and `fileConfig` disable all loggers that they do not name.
    log.disabled = False
    if not log.level and not logging.getLogger("quorate").level:
        log.setLevel(level.upper())
    handler = _standard_error()
    handler.addFilter(lambda record: not _is_shown(record, handler))
    log.addHandler(handler)


def _is_shown(record: logging.LogRecord, own: logging.Handler) -> bool:
    """True if another handler writes the record to the standard output or error."""
    logger: logging.Logger | None = log
    while logger is not None:
        for handler in logger.handlers:
            is_standard = getattr(handler, "stream", None) in (sys.stdout, sys.stderr)
            if handler is not own and is_standard and record.levelno >= handler.level and handler.filter(record):
                return True
        logger = logger.parent if logger.propagate else None
    return False


def _standard_error() -> logging.Handler:
    handler = logging.StreamHandler()
    handler.setFormatter(_FORMATTER)
    return handler
