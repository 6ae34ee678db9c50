"""Converts models of pydantic 2 to JSON and back, with all that a program can observe of them.

Pydantic's JSON does not say which fields were set. So unset fields are either left out, or the member `$unset` lists
their paths. The second form also keeps the value of a `default_factory`, and of a default that a deploy changes.

A task's argument leaves unset fields out, if the model can be rebuilt without them. Results, the input of a workflow,
and the messages and state of an actor normally have the second form. `$unset` is removed before pydantic sees the JSON,
so `extra="forbid"` works. A `RootModel` that needs `$unset` has its own JSON in `$root`.

A subclass of the annotated model is refused, and so is a model with a changed private attribute. If the JSON of a
union's member looks like another member, other forms are tried, which may leave out unset fields or make them arrive as
set. If no form tells the members apart, the value is refused.
"""

from __future__ import annotations

import contextlib
import dataclasses
import enum
import json
from collections import deque
from collections.abc import Iterator, Mapping
from typing import Any, Literal, get_args, get_origin

Use = Literal["argument", "input", "result", "state", "hashed", "short", "unmarked"]
"""The `argument` of a task leaves out what it can. The `input` of a run and a `result` are kept for long, so they have
all fields. A result that would change in a detail still passes, because its work is done. The `state` of an actor is
like a result. Journals have hashes of the form `hashed`, so it must never change.

`short` and `unmarked` have no `$unset`, so unset fields may arrive as set. Only a union uses them, as its last choice.
"""

UNSET = "$unset"
_ROOT = "$root"
"""Has the JSON of a model that is no object with fields, beside `$unset`."""

_SURPLUS = ("extra_forbidden", "unexpected_keyword_argument")
"""Pydantic's errors for a field that a class does not declare."""

_Path = list[str | int]


def is_model(value: object) -> bool:
    return hasattr(type(value), "model_validate_json")


def dump(kind: Any, value: Any, use: Use) -> Any:
    """Raises `TypeError` if the model would change on the way."""
    data = _exact_form(kind, value, use)
    if use == "short" and _is_marked(data):
        return _without_defaults(kind, data)
    if use == "unmarked" and _is_marked(data):
        return _unmarked(data)
    return data


def load(kind: Any, data: Any, use: Use = "result") -> Any:
    if not _is_marked(data):
        return _validated(kind, data, use)
    value = _validated(kind, _unmarked(data), use)
    unset = {tuple(path) for path in data[UNSET]}
    for path, model in _models(value, []):
        model.model_fields_set.difference_update([name for name in model.model_fields_set if (*path, name) in unset])
    return value


def without_marks(data: Any) -> Any:
    """The JSON of any value without `$unset`. Journals have hashes of it."""
    if isinstance(data, list):
        return [without_marks(item) for item in data]
    if not isinstance(data, dict):
        return data
    return _unmarked(data) if UNSET in data else {name: without_marks(item) for name, item in data.items()}


def without_root(data: Any) -> Any:
    """The JSON of a model's value, if `$root` wraps it."""
    return data.get(_ROOT, data) if _is_marked(data) else data


def unstable_field(one: Any, other: Any, place: str) -> str | None:
    """The place at which two values differ that were read from the same JSON."""
    if one is other:
        return None
    ours, theirs = _parts(one), _parts(other)
    if not ours or ours.keys() != theirs.keys():
        return place if _has_value(one) and one != other and repr(one) != repr(other) else None
    return next(
        filter(None, (unstable_field(part, theirs[step], f"{place}.{step}") for step, part in ours.items())), None
    )


def _validated(kind: Any, data: Any, use: Use) -> Any:
    """A state may have the fields of another version of the code, also with `extra="forbid"`."""
    text = json.dumps(data)
    try:
        return kind.model_validate_json(text)
    except ValueError as error:
        if use == "state" and any(one["type"] in _SURPLUS for one in getattr(error, "errors", list)()):
            # Before 2.12, pydantic lacks this option, and raises `TypeError`.
            with contextlib.suppress(TypeError):
                value = kind.model_validate_json(text, extra="ignore")
                # The option would also hide the extras that an inner model allows.
                if all(model.model_config.get("extra") != "allow" for _, model in _models(value, [])):
                    return value
        raise


def _exact_form(kind: Any, value: Any, use: Use) -> Any:
    reason, similar = None, []
    for data in _forms(value, use):
        try:
            arrived = load(kind, data)
        except ValueError as error:
            reason = reason or f"`{_invalid_field(kind, error)}` is not valid"
            continue
        if (difference := _difference(value, arrived, kind.__name__)) is None:
            return data
        reason = f"`{difference}` would change"
        similar += [data] if use in ("result", "state") and dict(arrived) == dict(value) else []
    if similar:
        return similar[0]
    raise TypeError(f"this {type(value).__name__} differs from the {kind.__name__} that its JSON gives: {reason}")


def _invalid_field(kind: Any, error: Any) -> str:
    path = error.errors()[0]["loc"] if hasattr(error, "errors") else ()
    return ".".join(map(str, (kind.__name__, *path)))


def _without_defaults(kind: Any, marked: dict[str, Any]) -> Any:
    """Leaves out the unset fields that have their default. Others, such as a random id, become set."""
    value = load(kind, marked)
    for _, model in _models(value, []):
        for name, field in type(model).model_fields.items():
            item = getattr(model, name)
            is_default = item in ([], {}, set()) if field.default_factory else item == field.default
            # A union needs the tag to select its member.
            is_tag = get_origin(field.annotation) is Literal and len(get_args(field.annotation)) == 1
            if is_tag or not is_default:
                model.model_fields_set.add(name)
    with contextlib.suppress(TypeError):
        if not _is_marked(data := _exact_form(kind, value, "argument")):
            return data
    return _unmarked(marked)


def _is_marked(data: Any) -> bool:
    return isinstance(data, dict) and UNSET in data


def _unmarked(data: dict[str, Any]) -> Any:
    return data[_ROOT] if _ROOT in data else {name: item for name, item in data.items() if name != UNSET}


def _forms(value: Any, use: Use) -> Iterator[Any]:
    """The JSON that may stand for a model, the preferred form first."""
    models = _models(value, [])
    unset = [
        [*path, name] for path, one in models for name in type(one).model_fields if name not in one.model_fields_set
    ]
    for omits in (use == "argument", use != "argument") if unset else (False,):
        for by_alias in (True, False):
            data = _json_of(value, by_alias=by_alias, exclude_unset=omits, round_trip=True)
            if omits or not unset:
                yield data
            else:
                has_fields = isinstance(data, dict) and not value.__pydantic_root_model__
                yield (data if has_fields else {_ROOT: data}) | {UNSET: unset}


def _json_of(model: Any, **options: bool) -> Any:
    """Pydantic's own error does not name the field."""
    try:
        return json.loads(model.model_dump_json(**options))
    except ValueError:
        for name in dict(model):
            try:
                model.model_dump_json(include={name}, **options)
            except ValueError as error:
                raise TypeError(f"`{type(model).__name__}.{name}` has no JSON: {error}") from error
        raise


def _parts(value: Any) -> dict[Any, Any]:
    """The values inside of a value, by their step in a path."""
    if is_model(value):
        return dict(value)
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping):
        return dict(enumerate(value.values()))
    return dict(enumerate(value)) if isinstance(value, list | tuple | deque) else {}


def _models(value: Any, path: _Path) -> Iterator[tuple[_Path, Any]]:
    if is_model(value):
        yield path, value
    for step, part in _parts(value).items():
        if not isinstance(part, str | int | float | None):
            yield from _models(part, [*path, step])


def _difference(sent: Any, arrived: Any, place: str) -> str | None:
    """The place of a difference. `==` alone ignores which fields are set, and takes an enum for its value."""
    is_record = is_model(sent) or dataclasses.is_dataclass(type(sent))
    if (is_record or isinstance(sent, enum.Enum)) and type(sent) is not type(arrived):
        return place
    ours, theirs = _parts(sent), _parts(arrived)
    if ours.keys() != theirs.keys():
        return place
    if is_model(sent):
        if changed := (sent.model_fields_set ^ arrived.model_fields_set) | _changed_private(sent, arrived):
            return f"{place}.{min(changed)}"
    elif ours and not is_record:
        has_other_keys = isinstance(sent, Mapping) and isinstance(arrived, Mapping) and list(sent) != list(arrived)
        if has_other_keys or not isinstance(sent, type(arrived)):
            return place
    elif not is_record and sent != arrived:
        return place
    names = sent if isinstance(sent, Mapping) and not is_record else ours
    inner = (_difference(ours[step], theirs[step], f"{place}.{name}") for step, name in zip(ours, names, strict=True))
    return next(filter(None, inner), None)


def _changed_private(sent: Any, arrived: Any) -> set[str]:
    """An object without a value of its own, such as a lock, counts as equal to a new one."""
    ours, theirs = sent.__pydantic_private__ or {}, arrived.__pydantic_private__ or {}

    def is_kept(one: Any, other: Any) -> bool:
        return bool(one == other) if _has_value(one) else type(one) is type(other)

    shared = ours.keys() & theirs.keys()
    return (ours.keys() ^ theirs.keys()) | {name for name in shared if not is_kept(ours[name], theirs[name])}


def _has_value(value: Any) -> bool:
    return isinstance(value, enum.Enum) or any("__eq__" in vars(base) for base in type(value).__mro__[:-1])
