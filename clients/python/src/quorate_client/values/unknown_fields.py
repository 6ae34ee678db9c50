"""`UnknownFields` keeps the fields of a stored value that only another version of the code declares.

A field is unknown if the stored JSON has it, and the JSON of the loaded value does not. It stays with its object,
wherever that object moves. Python does not tell a changed copy from a new object. So an object counts as a copy if it
takes the place of one of its class that is gone. In a list or a set, it must also have the same first field.
"""

from __future__ import annotations

import dataclasses
import json
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from . import models
from .codecs import Codec, overlap

_Key = str | int


@dataclass(eq=False)
class _Node:
    """An object or an array in the JSON of a value."""

    value: Any
    """The Python object that it stands for. It is `None` if the JSON does not show which one that is."""
    data: Any
    children: dict[_Key, _Node]
    unknown: dict[_Key, Any] = dataclasses.field(default_factory=dict)
    """The fields by name, or the further items of a `NamedTuple` by index."""

    def walk(self) -> Iterator[_Node]:
        yield self
        for child in self.children.values():
            yield from child.walk()


class UnknownFields:
    def __init__(self, codec: Codec, root: _Node) -> None:
        self._codec = codec
        self._root = root
        self._nodes = {id(node.value): node for node in root.walk() if node.value is not None}

    @classmethod
    def find(cls, codec: Codec, value: Any, stored: Any) -> UnknownFields | None:
        """`value` is loaded from `stored`, and has not changed since. `None` if the code knows all fields."""
        data = codec.dump(value)
        if data == stored or not isinstance(data, dict | list):
            return None
        root = _tree(value, _copied(data))
        _note_unknown(root, stored)
        return cls(codec, root) if any(node.unknown for node in root.walk()) else None

    def dump(self, value: Any) -> Any:
        """The JSON of the changed value, with the unknown fields of the objects that it still has."""
        data = self._codec.dump(value)
        if not isinstance(data, dict | list):
            return data
        names = {name for node in self._root.walk() for name in node.unknown}
        merged = self._merged(value, data, names)
        if (read := self._reread(merged)) == data or read == (expected := self._reread(data)):
            return merged
        # A validator or an alias reads some of them, as after a rename. Their old values would undo the change.
        unread = {name for name in names if self._reread(self._merged(value, data, {name})) == expected}
        return self._merged(value, data, unread)

    def _reread(self, data: Any) -> Any:
        try:
            return self._codec.dump(self._codec.load(_copied(data)))
        except (TypeError, ValueError):
            return None

    def _merged(self, value: Any, data: Any, names: set[_Key]) -> Any:
        merged = _copied(data)
        root = _tree(value, merged)
        present = {id(node.value) for node in root.walk() if node.value is not None}
        for node, origin in list(self._origins(root, self._root, present)):
            kept = {name: item for name, item in origin.unknown.items() if name in names}
            if isinstance(node.data, list):
                node.data += kept.values()
            else:
                node.data |= {name: item for name, item in kept.items() if name not in node.data}
        return merged

    def _origins(self, node: _Node, replaced: _Node | None, present: set[int]) -> Iterator[tuple[_Node, _Node]]:
        """Pairs the nodes of the changed value with the loaded ones. `replaced` was in the place of `node`."""
        origin = self._nodes.get(id(node.value))
        if origin is None and replaced and id(replaced.value) not in present and _class(replaced) is _class(node):
            origin = replaced
        places: dict[_Key, _Node] = {}
        if origin is not None and type(origin.data) is type(node.data):
            yield node, origin
            places = origin.children
            if _class(node) is list:
                new = {at: item for at, item in node.children.items() if id(item.value) not in self._nodes}
                places = _copies(new, [item for item in places.values() if id(item.value) not in present])
        for key, child in node.children.items():
            yield from self._origins(child, places.get(key), present)


def missing_field(data: Any, stored: Any, path: str) -> str | None:
    """The path of a field that `stored` lacks. `data` is the JSON of the value that was loaded from `stored`."""
    data = models.without_root(data)
    stored = models.without_root(stored)
    if not isinstance(data, dict | list) or type(stored) is not type(data):
        return None
    members = _members(stored)
    for key, item in _members(data).items():
        if key not in members:
            return f"{path}.{key}"
        if missing := missing_field(item, members[key], f"{path}.{key}"):
            return missing
    return None


def _tree(value: Any, data: Any) -> _Node:
    data = models.without_root(data)
    while getattr(value, "__pydantic_root_model__", False):
        value = value.root
    parts = _parts(value, data)
    children = {
        key: _tree(parts.get(key), item) for key, item in _members(data).items() if isinstance(item, dict | list)
    }
    return _Node(value, data, children)


def _members(data: Any) -> dict[_Key, Any]:
    if isinstance(data, list):
        return dict(enumerate(data))
    return {name: item for name, item in data.items() if name != models.UNSET}


def _parts(value: Any, data: Any) -> dict[_Key, Any]:
    """The values inside of a value, by their key in its JSON."""
    if models.is_model(value):
        fields = type(value).model_fields
        aliases = {name: field.serialization_alias for name, field in fields.items()}
        return {aliases[name] if aliases.get(name) in data else name: part for name, part in value}
    if dataclasses.is_dataclass(type(value)):
        return {field.name: getattr(value, field.name, None) for field in dataclasses.fields(value)}
    if isinstance(value, Mapping | list | tuple | deque) and len(value) == len(data):
        return dict(zip(_members(data), value.values() if isinstance(value, Mapping) else value, strict=False))
    return {}


def _note_unknown(node: _Node, stored: Any) -> None:
    stored = models.without_root(stored)
    if type(stored) is not type(node.data) or stored == node.data:
        return
    known, members = _members(node.data), _members(stored)
    if isinstance(node.value, set | frozenset):
        members = {at: _most_similar(item, stored) for at, item in known.items()}
    # The text of a key of a `dict` may change without a change of the key.
    has_fields = _class(node) not in (list, dict) or (_class(node) is dict and known.keys() <= members.keys())
    if has_fields:
        node.unknown = {name: item for name, item in members.items() if name not in known}
    for key, child in node.children.items():
        _note_unknown(child, members.get(key))


def _most_similar(data: Any, candidates: list[Any]) -> Any:
    return max(candidates, key=lambda candidate: overlap(data, candidate), default=None)


def _class(node: _Node) -> type:
    """The class of a value with declared fields, or else `dict` or `list`."""
    kind = type(node.value)
    is_record = models.is_model(node.value) or dataclasses.is_dataclass(kind) or hasattr(kind, "_fields")
    return kind if is_record else type(node.data)


def _copies(new: dict[_Key, _Node], gone: list[_Node]) -> dict[_Key, _Node]:
    """For the new items of a list, the items that they are copies of. Equal items are paired first."""
    found: dict[_Key, _Node] = {}
    views: tuple[Callable[[Any], Any], ...] = (lambda data: data, lambda data: list(_members(data).values())[:1])
    for view in views:
        taken = set(found.values())
        left: dict[tuple[type, str], deque[_Node]] = {}
        for item in gone:
            if item not in taken:
                left.setdefault((_class(item), json.dumps(view(item.data))), deque()).append(item)
        for at, item in new.items():
            if at not in found and (same := left.get((_class(item), json.dumps(view(item.data))))):
                found[at] = same.popleft()
    return found


def _copied(data: Any) -> Any:
    """JSON may share its lists and dicts with the value, which a method changes."""
    return json.loads(json.dumps(data))
