"""The arguments of workflows, steps and messages as JSON."""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import functools
import hashlib
import json
import sys
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime
from typing import Any

from ..transport.http import encode
from ..values.parameters import Parameters
from ..values.scalars import SCALARS

VALUE_BYTES_MAX = 64 * 1024

LARGE_BYTES_MAX = 2 * 1024 * 1024
"""The limit for the input and the result of a run, and for the result of a step."""

_sorting = json.JSONEncoder(sort_keys=True)


def bound_parameters(function: Callable[..., Any]) -> Parameters:
    """The parameters after the first one, which is `ctx` or `self`."""
    return Parameters(functools.partial(function, None), "input")


def dump_call(name: str, parameters: Parameters, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    """`{args, kwargs?}` as a copy. Raises `TypeError` if the arguments do not fit, or would change on the way."""
    parameters.check(args, kwargs)
    try:
        given, named = parameters.dump(args, kwargs)
        call: dict[str, Any] = json.loads(encode({"args": given, "kwargs": named} if named else {"args": given}))
    except (TypeError, ValueError, RecursionError) as error:
        raise TypeError(f"the arguments of `{name}` must be JSON, or what their annotations say: {error}") from error
    return call


def limit_of(app: Any, bytes_max: int = VALUE_BYTES_MAX) -> int:
    """The limit for a plain value. With a codec, only the encoded value has one."""
    return bytes_max if app.caller.codec is None else sys.maxsize


def check_size(what: str, value: object, bytes_max: int = VALUE_BYTES_MAX) -> int:
    """Returns the size of the JSON. Raises `ValueError` above the limit."""
    size = len(encode(value))
    if size > bytes_max:
        raise ValueError(f"{what} has {size} bytes of JSON; the limit is {bytes_max}")
    return size


def time_of(text: str) -> datetime:
    if sys.version_info >= (3, 11) and text.endswith("Z"):
        return datetime.fromisoformat(text)
    time: datetime = SCALARS[datetime][1](text)
    return time


def as_data(value: Any) -> Any:
    """JSON for a hash, without regard to annotations. Raises `TypeError` for what no task could take as an argument.

    Journals keep these hashes, so the form must never change.
    """
    if isinstance(value, enum.Enum):
        return as_data(value.value)
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, dict):
        return {key if isinstance(key, str) else digest(as_data(key)): as_data(item) for key, item in value.items()}
    if isinstance(value, list | tuple | deque):
        return [as_data(item) for item in value]
    if isinstance(value, set | frozenset):
        return sorted(map(as_data, value), key=_sorting.encode)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: as_data(getattr(value, field.name, None)) for field in dataclasses.fields(value)}
    if hasattr(type(value), "model_validate_json"):
        return _model_as_data(value)
    for kind in type(value).__mro__:
        if kind in SCALARS:
            return SCALARS[kind][0](value)
    raise TypeError(f"{type(value).__name__} is no data")


def _model_as_data(model: Any) -> Any:
    """Pydantic's own JSON is the second choice, because it does not sort sets."""
    data = model.model_dump(mode="json")
    if isinstance(data, dict):
        for name, value in model.model_dump().items():
            with contextlib.suppress(TypeError):
                data[name] = as_data(value)
    return data


def digest(value: object) -> str:
    """A hash of JSON that does not depend on the order of keys."""
    return hashlib.blake2b(_sorting.encode(value).encode(), digest_size=8).hexdigest()
