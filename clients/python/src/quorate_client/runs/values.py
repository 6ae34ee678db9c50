"""The arguments of workflows, steps and messages as JSON."""

from __future__ import annotations

import functools
import hashlib
import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ..http import encode
from ..parameters import Parameters

VALUE_BYTES_MAX = 64 * 1024

_sorting = json.JSONEncoder(sort_keys=True)


def bound_parameters(function: Callable[..., Any]) -> Parameters:
    """The parameters after the first one, which is `ctx` or `self`."""
    return Parameters(functools.partial(function, None))


def dump_call(name: str, parameters: Parameters, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
    """`{args, kwargs?}` as a copy. Raises `TypeError` if the arguments do not fit, or would change on the way."""
    parameters.check(args, kwargs)
    try:
        given, named = parameters.dump(args, kwargs)
        call: dict[str, Any] = json.loads(encode({"args": given, "kwargs": named} if named else {"args": given}))
    except (TypeError, ValueError, RecursionError) as error:
        raise TypeError(f"the arguments of `{name}` must be JSON, or what their annotations say: {error}") from error
    return call


def check_size(what: str, value: object, bytes_max: int = VALUE_BYTES_MAX) -> int:
    """Returns the size of the JSON. Raises `ValueError` above the limit."""
    size = len(encode(value))
    if size > bytes_max:
        raise ValueError(f"{what} has {size} bytes of JSON; the limit is {bytes_max}")
    return size


def digest(value: object) -> str:
    """A hash of JSON that does not depend on the order of keys."""
    return hashlib.blake2b(_sorting.encode(value).encode(), digest_size=8).hexdigest()
