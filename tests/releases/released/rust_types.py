"""Writes the types and bounds of rustdoc's JSON as text. Different spellings of one type give the same text."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from rust_names import Crates, Item

# When a dependency moves a type, add the start of its new path here, with that of the recorded one.
MOVED = {"serde_core::": "serde::"}


@dataclass(frozen=True)
class Scope:
    """A place in a crate, with the generic parameters that are declared there."""

    crates: Crates
    crate: str
    name_of: Callable[[Item], str]
    parameters: dict[str, str] = field(default_factory=dict)

    def declaring(self, parameters: list[Any], letter: str) -> "Scope":
        """Numbers the parameters, because their names mean nothing to a caller."""
        lifetimes = [parameter["name"] for parameter in parameters if "lifetime" in parameter["kind"]]
        others = [parameter["name"] for parameter in parameters if "lifetime" not in parameter["kind"]]
        numbered = {name: f"'{letter.lower()}{number}" for number, name in enumerate(lifetimes)}
        return self.binding(numbered | {name: f"{letter}{number}" for number, name in enumerate(others)})

    def binding(self, parameters: dict[str, str]) -> "Scope":
        return replace(self, parameters=self.parameters | parameters)

    def parameter(self, name: str) -> str:
        return self.parameters.get(name, name)

    def type(self, type: Any) -> str:
        match type:
            case None:
                return "()"
            case {"primitive": name} | {"generic": name}:
                return self.parameter(name)
            case {"resolved_path": path}:
                return self.path(path)
            case {"tuple": parts}:
                return f"({', '.join(map(self.type, parts))})"
            case {"slice": element}:
                return f"[{self.type(element)}]"
            case {"array": {"type": element, "len": length}}:
                return f"[{self.type(element)}; {self.parameter(length)}]"
            case {"borrowed_ref": {"lifetime": lifetime, "is_mutable": is_mutable, "type": target}}:
                named = self.parameter(lifetime or "'_")
                return f"&{named} ".replace("'_ ", "") + "mut " * bool(is_mutable) + self.type(target)
            case {"raw_pointer": {"is_mutable": is_mutable, "type": target}}:
                return f"*{'mut' if is_mutable else 'const'} {self.type(target)}"
            case {"impl_trait": bounds}:
                return f"impl {' + '.join(self.bounds(bounds))}"
            case {"dyn_trait": {"traits": traits, "lifetime": lifetime}}:
                bounds = [{"trait_bound": trait} for trait in traits] + ([{"outlives": lifetime}] if lifetime else [])
                return f"dyn {' + '.join(self.bounds(bounds))}"
            case {"function_pointer": {"sig": signature, "generic_params": parameters, "header": header}}:
                inputs = [type for _, type in signature["inputs"]]
                call = self.declaring(parameters, "H").call(inputs, signature["output"])
                return f"{'unsafe ' * header['is_unsafe']}fn{call}"
            case {"qualified_path": {"self_type": owner, "name": name, "args": arguments}}:
                return f"{self.type(owner)}::{name}{self.arguments(arguments)}"
        raise ValueError(f"rustdoc wrote an unknown kind of type: {type}")

    def path(self, path: Any) -> str:
        item = self.crates.item(self.crate, path["id"])
        if item.kind == "type_alias":
            return self.expanded(item, path["args"]["angle_bracketed"]["args"] if path["args"] else [])
        name = foreign_name(item.name or path["path"]) if item.kind == "foreign" else self.name_of(item)
        return name + self.arguments(path["args"])

    def expanded(self, alias: Item, arguments: list[Any]) -> str:
        lifetimes = (self.argument(argument) for argument in arguments if "lifetime" in argument)
        others = (self.argument(argument) for argument in arguments if "lifetime" not in argument)
        there = Scope(self.crates, alias.crate, self.name_of)
        for parameter in alias.inner["generics"]["params"]:
            given = next(lifetimes, "'_") if "lifetime" in parameter["kind"] else next(others, None)
            there = there.binding({parameter["name"]: given or there.default(parameter)})
        return there.type(alias.inner["type"])

    def default(self, parameter: Any) -> str:
        [details] = parameter["kind"].values()
        default = details.get("default") or ""
        return default if isinstance(default, str) else self.type(default)

    def call(self, inputs: list[Any], output: Any) -> str:
        return f"({', '.join(map(self.type, inputs))}) -> {self.type(output)}"

    def arguments(self, arguments: Any) -> str:
        match arguments:
            case None:
                return ""
            case {"parenthesized": {"inputs": inputs, "output": output}}:
                return self.call(inputs, output)
            case {"angle_bracketed": {"args": given, "constraints": constraints}}:
                named = [text for text in map(self.argument, given) if text != "'_"]
                return angled(named + sorted(map(self.constraint, constraints)))
        raise ValueError(f"rustdoc wrote an unknown kind of arguments: {arguments}")

    def argument(self, argument: Any) -> str:
        match argument:
            case {"lifetime": name} | {"const": {"expr": name}}:
                return self.parameter(name)
        return self.type(argument["type"])

    def constraint(self, constraint: Any) -> str:
        if equal := constraint["binding"].get("equality"):
            return f"{constraint['name']} = {self.argument(equal)}"
        return f"{constraint['name']}: {' + '.join(self.bounds(constraint['binding']['constraint']))}"

    def bounds(self, bounds: list[Any]) -> list[str]:
        return sorted(map(self.bound, bounds))

    def bound(self, bound: Any) -> str:
        match bound:
            case {"outlives": lifetime}:
                return self.parameter(lifetime)
            case {"use": captured}:
                return f"use<{', '.join(self.parameter(name) for one in captured for name in one.values())}>"
        trait = bound["trait_bound"]
        path = self.declaring(trait["generic_params"], "H").path(trait["trait"])
        return f"?{path}" if trait.get("modifier") == "maybe" else path

    def conditions(self, generics: Any) -> Iterator[str]:
        """Each single bound, from the parameters and from the `where` clause."""
        for parameter in generics["params"]:
            name = self.parameter(parameter["name"])
            match parameter["kind"]:
                case {"type": {"bounds": bounds, "is_synthetic": False}}:
                    yield from (f"{name}: {bound}" for bound in self.bounds(bounds))
                case {"lifetime": {"outlives": lifetimes}}:
                    yield from (f"{name}: {self.parameter(lifetime)}" for lifetime in lifetimes)
                case {"const": {"type": type}}:
                    yield f"const {name}: {self.type(type)}"
        for predicate in generics["where_predicates"]:
            match predicate:
                case {"bound_predicate": {"type": type, "bounds": bounds, "generic_params": parameters}}:
                    inner = self.declaring(parameters, "H")
                    yield from (f"{inner.type(type)}: {bound}" for bound in inner.bounds(bounds))
                case {"lifetime_predicate": {"lifetime": name, "outlives": lifetimes}}:
                    yield from (f"{self.parameter(name)}: {self.parameter(lifetime)}" for lifetime in lifetimes)
                case _:
                    raise ValueError(f"rustdoc wrote an unknown kind of bound: {predicate}")


def angled(parts: list[str]) -> str:
    return f"<{', '.join(parts)}>" if parts else ""


def foreign_name(path: str) -> str:
    """Shortens a path of the standard library, whose crates and inner modules differ between versions of Rust."""
    match path.split("::"):
        case ["std" | "core" | "alloc", module, *_, name]:
            return name if module in (name.lower(), "marker", "cmp", "convert", "panic") else f"{module}::{name}"
    return next((old + path.removeprefix(new) for new, old in MOVED.items() if path.startswith(new)), path)
