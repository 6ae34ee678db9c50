"""Lists the names that a program reaches from the packages of the Python client, such as `Quorate.orders.place`."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import griffe

from names import Names

PACKAGES = ["quorate_client", "quorate_client.testing", "quorate_client.django"]


def reachable(client: Path) -> Names:
    """Each package and class with its members, and each function with its parameters."""
    modules = griffe.load("quorate_client", search_paths=[client], allow_inspection=False).modules_collection
    found: Names = {}
    for package in PACKAGES:
        found |= names_below(package, modules[package], ())
    return found


def names_below(path: str, thing: Any, classes: tuple[str, ...]) -> Iterator[tuple[str, set[str]]]:
    if thing.is_function:
        yield path, {parameter.name for parameter in thing.parameters} - {"self", "cls"}
    elif thing.is_attribute:
        # An exported class is listed under its own name.
        exported = {name for package in PACKAGES for name in thing.modules_collection[package].exports or []}
        for kind in classes_in(thing):
            if kind.name not in exported and kind.path not in classes:
                yield from names_below(path, kind, classes)
    else:
        members = {name: member for name, member in thing.all_members.items() if is_offered(member)}
        constructor = thing.all_members.get("__init__") if thing.is_class else None
        arguments = {parameter.name for parameter in constructor.parameters} - {"self"} if constructor else set()
        yield path, {*members, *arguments}
        for name, member in members.items():
            yield from names_below(f"{path}.{name}", member, (*classes, thing.canonical_path))


def is_offered(member: Any) -> bool:
    if member.parent.is_module:
        return bool(member.is_public and not member.is_module)
    return not member.name.startswith("_")


def classes_in(attribute: Any) -> Iterator[Any]:
    """The first class of the client in the annotation or in the value of an attribute."""
    expression = attribute.annotation or attribute.value
    for part in expression.iterate(flat=True) if isinstance(expression, griffe.Expr) else ():
        if isinstance(part, griffe.ExprName) and part.canonical_path.startswith("quorate_client."):
            try:
                found = attribute.modules_collection[part.canonical_path]
            except KeyError:
                continue  # a parameter of `__init__`
            if found.is_class:
                yield found
                return
