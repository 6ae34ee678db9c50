"""Describes an exception for `last_error`: the error first, then its causes and the members of groups."""

from __future__ import annotations

import asyncio
import builtins
import textwrap
import traceback
from collections.abc import Iterator, Sequence
from concurrent import futures
from pathlib import Path

FRAMES_MAX = 5
"""Traceback lines of an error that go into `last_error`."""

ERRORS_MAX = 20
"""Causes and members that are described."""

MESSAGE_CHARS_MAX = 1000
"""The length of a message that has causes after it. Nodes keep 8 KiB of all of them."""

INTERNAL = (
    str(Path(__file__).parents[1]),
    *(str(Path(module.__file__ or "?").parent) for module in (asyncio, futures)),
)
"""Folders whose code does not help to understand an error."""


def describe(error: BaseException) -> str:
    """The error, the last lines of code that led to it, and the same for the errors behind it."""
    return "\n".join(_lines(error, "", set()))


def members(error: BaseException) -> Sequence[BaseException]:
    """The errors in an `ExceptionGroup`, or in its backport for Python 3.10."""
    is_group = isinstance(error, getattr(builtins, "BaseExceptionGroup", ())) or any(
        kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__
    )
    return getattr(error, "exceptions", ()) if is_group else ()


def _lines(error: BaseException, label: str, seen: set[int]) -> Iterator[str]:
    if id(error) in seen or len(seen) >= ERRORS_MAX:
        return
    seen.add(id(error))
    cause = error.__cause__
    context = None if cause is not None or error.__suppress_context__ else error.__context__
    message = "".join(traceback.format_exception_only(type(error), error)).rstrip()
    is_only = not label and cause is None and context is None and not members(error)
    yield label + (message if is_only or len(message) <= MESSAGE_CHARS_MAX else f"{message[:MESSAGE_CHARS_MAX]} …")
    frames = [frame for frame in traceback.extract_tb(error.__traceback__) if not frame.filename.startswith(INTERNAL)]
    yield from (line.rstrip() for line in traceback.format_list(frames[-FRAMES_MAX:]))
    for number, member in enumerate(members(error), 1):
        yield from (textwrap.indent(line, "  ") for line in _lines(member, f"Error {number}: ", seen))
    if cause is not None:
        yield from _lines(cause, "Caused by ", seen)
    if context is not None:
        yield from _lines(context, "While handling ", seen)
