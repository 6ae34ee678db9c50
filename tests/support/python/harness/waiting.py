"""Waits for a condition, with a deadline."""

import contextlib
import time
from collections.abc import Callable
from http.client import HTTPException
from typing import TypeVar

T = TypeVar("T")
Errors = tuple[type[Exception], ...]


def wait_until(
    reason: str, condition: Callable[[], T], seconds: float = 120, *, pause: float = 0.1, ignored: Errors = ()
) -> T:
    """Returns the first true result of `condition`."""
    deadline = time.monotonic() + seconds
    while True:
        with contextlib.suppress(*ignored):
            if found := condition():
                return found
        if time.monotonic() > deadline:
            raise TimeoutError(f"not within {seconds} s: {reason}")
        time.sleep(pause)


def retry_until(reason: str, condition: Callable[[], T], seconds: float = 60) -> T:
    """Also waits while a request or a command fails. The pause is short, because benchmarks measure such waits."""
    failures = (OSError, HTTPException, RuntimeError, ValueError)
    return wait_until(reason, condition, seconds, pause=0.01, ignored=failures)
