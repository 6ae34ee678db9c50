"""Lists the facts about Rust items that programs can rely on. signatures.py explains and compares them."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Any

from rust_names import UNSTABLE_TRAITS, Crates, Item
from rust_types import Scope, angled, foreign_name
from signatures import Signatures

TYPES = ("struct", "enum", "trait")
# These crates are not published.
EXAMPLES = {"booking"}
# A type without a public path is known by its crate and its name. When these change, add the new and the recorded ones.
RENAMED = {"quorate_work::_::HumanDuration": "quorate_work::_::Span"}


def describe(crates: Crates, released: Signatures) -> Signatures:
    """Describes all public items. A type keeps the name that it has in `released`, wherever it has moved."""
    return dict(Description(crates, released).facts)


class Description:
    def __init__(self, crates: Crates, released: Signatures) -> None:
        self.crates = crates
        self.released = released
        self.pathless: dict[Item, str] = {}
        self.facts: Signatures = defaultdict(set)
        paths = [(path, self.renamed(item)) for path, item in crates.paths() if item.crate not in EXAMPLES]
        self.names = type_names(paths, released)
        for path, item in paths:
            if self.names.get(item, path) == path:
                self.add(path, item, Scope(crates, item.crate, self.name_of))
            else:
                self.facts[path].add(f"is {self.names[item]}")
        for item, name in self.used_pathless():
            self.add_pathless(name, item)
        # The types of their fields are listed only by name.
        for _, name in self.used_pathless():
            self.facts.setdefault(name, set())

    def used_pathless(self) -> list[tuple[Item, str]]:
        used = {word for facts in self.facts.values() for fact in facts for word in re.findall(r"\w+::_::\w+", fact)}
        return [(item, name) for item, name in self.pathless.items() if name in used]

    def name_of(self, item: Item) -> str:
        path, name = self.names.get(item), f"{item.crate}::_::{item.name}"
        if RENAMED.get(name) in self.released:
            name = RENAMED[name]
        if path and (path in self.released or name not in self.released):
            return path
        self.pathless[item] = name
        return name

    def add_pathless(self, name: str, item: Item) -> None:
        """Adds the fields and traits of a type that programs get from a public item, and cannot import."""
        scope = Scope(self.crates, item.crate, self.name_of).declaring(item.inner["generics"]["params"], "T")
        facts = self.facts[name]
        if item.kind == "struct":
            facts.update(fact for fact in self.fields(item, scope) if fact.startswith("has "))
        blocks = self.crates.items(item.crate, item.inner.get("impls", []))
        self.add_impls(name, name, [block for block in blocks if block.kind == "impl" and block.inner["trait"]])

    def renamed(self, item: Item) -> Item:
        """Follows an alias such as `type Old<T> = New<T>`, if it can do all that the type itself can."""
        if item.kind != "type_alias":
            return item
        target = self.renamed(self.crates.named_by(item.crate, item.inner["type"]))
        # The alias of a tuple struct or a unit struct is no constructor.
        if target.kind not in TYPES or (target.kind == "struct" and constructor(target) in ("tuple", "unit")):
            return item
        own, theirs = item.inner["generics"]["params"], target.inner["generics"]["params"]
        scope = Scope(self.crates, item.crate, lambda _: "")
        passes_on = scope.type(item.inner["type"]) == angled([parameter["name"] for parameter in own])
        has_defaults = [bool(scope.default(parameter)) for parameter in own]
        scope = replace(scope, crate=target.crate)
        return target if passes_on and has_defaults == [bool(scope.default(one)) for one in theirs] else item

    def add(self, path: str, item: Item, scope: Scope, demand: str = "needs") -> None:
        """Adds an item and its members. `demand` is the first word for its bounds."""
        if item.kind in ("module", "macro"):
            return
        facts, inner = self.facts[path], item.inner
        if inner and (generics := inner.get("generics")):
            scope = scope.declaring(generics["params"], "F" if item.kind in ("function", "assoc_type") else "T")
            facts.update(demands(demand, scope.conditions(generics)), parameters(scope, item))
        match item.kind:
            case "function":
                facts.update(function(scope, inner, demand))
            case "constant" | "assoc_const":
                facts.add("const " + scope.type(inner["type"]).replace("&'static ", "&"))
            case "static":
                facts.add(f"static {'mut ' * inner['is_mutable']}{scope.type(inner['type'])}")
            case "type_alias":
                facts.add(f"is {scope.type(inner['type'])}")
            case "assoc_type":
                facts.update(f"exactly {bound}" for bound in scope.bounds(inner["bounds"]))
            case "foreign":
                facts.add(f"is {foreign_name(item.name)}")
            case "variant":
                facts.update(self.fields(item, scope))
            case "struct" | "enum":
                self.add_type(path, item, scope)
            case "trait":
                self.add_trait(path, item, scope)
            case _:
                raise ValueError(f"{path} is an unknown kind of item: {item.kind}")

    def add_type(self, path: str, item: Item, scope: Scope) -> None:
        own = path + angled([scope.parameter(parameter["name"]) for parameter in item.inner["generics"]["params"]])
        scope = scope.binding({"Self": own})
        facts = self.facts[path]
        facts.add(item.kind)
        if item.kind == "struct":
            facts.update(self.fields(item, scope))
        elif "non_exhaustive" not in item.attributes:
            facts.add("exhaustive")
        for variant in self.crates.items(item.crate, item.inner.get("variants", [])):
            facts.add(f"has {variant.name}")
            self.add(f"{path}::{variant.name}", variant, scope)
        self.add_impls(path, own, self.crates.items(item.crate, item.inner["impls"]))

    def fields(self, item: Item, scope: Scope) -> Iterator[str]:
        yield from (f"has {field.name}: {scope.type(field.inner)}" for field in self.crates.fields(item))
        if style := constructor(item):
            yield from ("exhaustive", style)
        if discriminant := item.inner.get("discriminant"):
            yield f"= {discriminant['value']}"

    def add_trait(self, path: str, item: Item, scope: Scope) -> None:
        facts = self.facts[path]
        facts.update(["trait"], (f"exactly Self: {bound}" for bound in scope.bounds(item.inner["bounds"])))
        if item.inner["is_dyn_compatible"]:
            facts.add("dyn compatible")
        if item.inner["is_unsafe"]:
            facts.add("exactly unsafe")
        for member in self.crates.items(item.crate, item.inner["items"]):
            self.add(f"{path}::{member.name}", member, scope, "exactly")
            if not member.inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]]:
                facts.add(f"needs {member.name}")
        self.add_impls(path, path, self.crates.items(item.crate, item.inner["implementations"]))

    def add_impls(self, path: str, own: str, blocks: list[Item]) -> None:
        for block in blocks:
            if block.kind != "impl" or block.inner["blanket_impl"] or block.inner["is_negative"]:
                continue
            scope = Scope(self.crates, block.crate, self.name_of).declaring(block.inner["generics"]["params"], "T")
            subject = scope.type(block.inner["for"])
            scope = scope.binding({"Self": subject})
            if block.inner["trait"]:
                self.add_trait_impl(path, block, scope, "" if subject == own else f" for {subject}")
                continue
            for member in self.crates.items(block.crate, block.inner["items"]):
                name = f"{path if subject == own else subject}::{member.name}"
                self.add(name, member, scope)
                self.facts[name].update(demands("needs", scope.conditions(block.inner["generics"])))

    def add_trait_impl(self, path: str, block: Item, scope: Scope, subject: str) -> None:
        trait = scope.path(block.inner["trait"])
        header = f"impl {trait}{subject}"
        # Programs name neither a type without a path nor the helper of a macro, such as `utoipa::__dev::Tags`.
        if trait.rpartition("::")[2] in UNSTABLE_TRAITS or "::_" in header:
            return
        if trait == "ops::Drop":
            # A program cannot move a field out of such a type.
            if any(fact.startswith("has ") for fact in self.facts[path]):
                self.facts[path].add("needs Drop")
            return
        generics, members = block.inner["generics"], self.crates.items(block.crate, block.inner["items"])
        types = [f"{one.name} = {scope.type(one.inner['type'])}" for one in members if one.kind == "assoc_type"]
        if types or any("type" in parameter["kind"] for parameter in generics["params"]):
            self.facts[f"{path}: {header}"].update(types, demands("needs", scope.conditions(generics)))
        else:
            self.facts[path].add(header)


def type_names(paths: list[tuple[str, Item]], released: Signatures) -> dict[Item, str]:
    """Chooses one path for each type: that of the release, or else the shortest one in its own crate."""

    def rank(pair: tuple[str, Item]) -> tuple[bool, bool, int, str]:
        path, item = pair
        return item.kind not in released.get(path, ()), not path.startswith(f"{item.crate}::"), path.count("::"), path

    return {item: path for path, item in sorted(paths, key=rank, reverse=True) if item.kind in TYPES}


def constructor(item: Item) -> str | None:
    """The form of the literals of a struct or a variant, if programs can write them."""
    if "non_exhaustive" in item.attributes:
        return None
    if isinstance(item.inner["kind"], str):
        return "unit"
    [(style, fields)] = item.inner["kind"].items()
    if style == "tuple":
        return None if None in fields else "tuple"
    return None if fields["has_stripped_fields"] else "braces"


def parameters(scope: Scope, item: Item) -> Iterator[str]:
    """The generic parameters that a program can give."""
    for parameter in item.inner["generics"]["params"]:
        [(kind, details)] = parameter["kind"].items()
        if not details.get("is_synthetic") and (kind, item.kind) != ("lifetime", "function"):
            name = scope.parameter(parameter["name"])
            yield f"exactly <{name}>"
            if default := scope.default(parameter):
                yield f"default {name} = {default}"


def function(scope: Scope, inner: Any, demand: str) -> Iterator[str]:
    header, output = inner["header"], inner["sig"]["output"]
    inputs = []
    for number, (name, type) in enumerate(inner["sig"]["inputs"], 1):
        bounds = scope.bounds(type.get("impl_trait", []))
        yield from demands(demand, (f"argument {number}: {bound}" for bound in bounds))
        text = "impl" if bounds else scope.type(type)
        inputs.append(text.replace(scope.parameter("Self"), "self") if name == "self" else text)
    yield f"fn({', '.join(inputs)})"
    if header["is_async"]:
        results = [f"impl Future<Output = {scope.type(output)}>"]
    elif output and "impl_trait" in output:
        results = [f"impl {bound}" for bound in scope.bounds(output["impl_trait"])]
    else:
        results = [scope.type(output)]
    yield from (f"exactly -> {result}" if demand == "exactly" else f"-> {result}" for result in results)
    if header["is_const"]:
        yield "const"
    if header["is_unsafe"]:
        yield f"{demand} unsafe"


def demands(word: str, bounds: Iterable[str]) -> Iterator[str]:
    """`?Sized` is the one bound that permits more."""
    return (bound if word == "needs" and bound.endswith("?Sized") else f"{word} {bound}" for bound in bounds)
