"""`ArgumentsHash`: the hash by which a replay compares arguments with the journal.

A deploy may have added a field with a default to a class, or removed a field. The journal has only the hash of the old
form. So after a difference, the forms that the arguments may have had are tried.
"""

from __future__ import annotations

import dataclasses
import itertools
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from ..values.models import is_model, without_marks
from .values import digest

FORMS_MAX = 1024
"""The number of earlier forms that are tried."""

_Shapes = dict[frozenset[str], list[str]]
"""For the fields of each class in the arguments: those that have their default in all its objects."""


class ArgumentsHash(str):
    _data: Any
    _values: Any

    @classmethod
    def of(cls, data: Any, values: Any) -> ArgumentsHash:
        """`data` is the JSON form of the objects in `values`."""
        hashed = cls(digest(data))
        hashed._data, hashed._values = data, values
        return hashed

    def was(self, earlier: str, recorded: Iterable[Any]) -> bool:
        """True if the same arguments had that hash with earlier classes. `recorded` is the run's JSON."""
        shapes: _Shapes = {}
        _find_shapes(self._values, shapes)
        return bool(shapes) and any(digest(form) == earlier for form in self._forms(shapes, recorded))

    def _forms(self, shapes: _Shapes, recorded: Iterable[Any]) -> Iterator[Any]:
        yield from (
            _changed(self._data, shapes, _without(new)) for new in itertools.islice(_additions(shapes), FORMS_MAX)
        )
        objects = [one for data in recorded for one in _objects(without_marks(data))]
        yield _changed(self._data, shapes, lambda fields, data: _as_recorded(data, shapes[fields], objects))


_Change = Callable[[frozenset[str], dict[str, Any]], dict[str, Any]]
_Fields = set[tuple[frozenset[str], str]]


def _additions(shapes: _Shapes) -> Iterator[_Fields]:
    """Sets of fields that deploys may have added. Most fields are added at the end of their class."""
    ends = [
        [{(fields, name) for name in names[at:]} for at in range(len(names), -1, -1)]
        for fields, names in shapes.items()
    ]
    yield from (set().union(*choice) for choice in itertools.islice(itertools.product(*ends), FORMS_MAX // 2))
    every = [(fields, name) for fields, names in shapes.items() for name in names]
    for count in range(1, len(every)):
        yield from map(set, itertools.combinations(every, count))


def _without(new: _Fields) -> _Change:
    return lambda fields, data: {name: item for name, item in data.items() if (fields, name) not in new}


def _as_recorded(data: dict[str, Any], defaults: list[str], objects: list[dict[str, Any]]) -> dict[str, Any]:
    """The recorded object that gives `data` when it is read today."""

    def gives_it(old: dict[str, Any]) -> bool:
        return not data.keys().isdisjoint(old) and all(
            old[name] == item if name in old else name in defaults for name, item in data.items()
        )

    return next(filter(gives_it, objects), data)


def _changed(data: Any, shapes: _Shapes, change: _Change) -> Any:
    if isinstance(data, list):
        return [_changed(item, shapes, change) for item in data]
    if not isinstance(data, dict):
        return data
    inner = {name: _changed(item, shapes, change) for name, item in data.items()}
    fields = max((fields for fields in shapes if fields <= data.keys()), key=len, default=None)
    return change(fields, inner) if fields else inner


def _objects(data: Any) -> Iterator[dict[str, Any]]:
    if isinstance(data, dict):
        yield data
    for item in data.values() if isinstance(data, dict) else data if isinstance(data, list) else ():
        yield from _objects(item)


def _find_shapes(value: Any, shapes: _Shapes) -> None:
    parts: Iterable[Any] = ()
    if is_model(value):
        fields = {name: one for name, one in type(value).model_fields.items() if not one.exclude}
        at_default = {name: _has_default(value, name, one) for name, one in fields.items()}
        aliases = {fields[name].serialization_alias or name: is_so for name, is_so in at_default.items()}
        for names in (at_default, aliases):
            _note(names, shapes)
        parts = dict(value).values()
    elif dataclasses.is_dataclass(type(value)):
        at_default = {one.name: _has_default(value, one.name, one) for one in dataclasses.fields(value)}
        _note(at_default, shapes)
        parts = [getattr(value, name, None) for name in at_default]
    elif isinstance(value, Mapping | list | tuple | deque | set | frozenset):
        parts = value.values() if isinstance(value, Mapping) else value
    for part in parts:
        _find_shapes(part, shapes)


def _note(at_default: dict[str, bool], shapes: _Shapes) -> None:
    fields = frozenset(at_default)
    shapes[fields] = [name for name in shapes.get(fields, list(at_default)) if at_default[name]]


def _has_default(value: Any, name: str, field: Any) -> bool:
    """Takes the field of a dataclass or of a model."""
    if (is_model(value) and name not in value.model_fields_set) or getattr(field, "init", None) is False:
        return True
    try:
        return bool(
            getattr(value, name) == (field.default_factory() if callable(field.default_factory) else field.default)
        )
    except (TypeError, ValueError):
        return False
