"""Lists the public Rust names of a workspace, from rustdoc's JSON.

Most items of `quorate` are re-exports of other crates, which cargo-semver-checks and cargo-public-api do not follow.
"""

import copy
import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from names import Names

# Programs cannot name these traits.
UNSTABLE_TRAITS = {"Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"}
# Nearly every type has these. Only the signatures list them.
MINOR_TRAITS = {"RefUnwindSafe", "Unpin", "UnwindSafe"}
HIDDEN = {"other": "#[doc(hidden)]"}


@dataclass(frozen=True)
class Item:
    crate: str
    id: str
    kind: str
    name: str
    inner: Any = field(compare=False)
    attributes: list[Any] = field(compare=False)


class Crates:
    """Crates that refer to each other. Without `with_hidden`, they lack the names that have `#[doc(hidden)]`."""

    def __init__(self, files: Iterable[Path], *, with_hidden: bool = True) -> None:
        self.with_hidden = with_hidden
        self.crates = {file.stem: json.loads(file.read_text(), object_hook=pruned) for file in files}
        self.ids = {
            (summary["kind"], *summary["path"]): id
            for crate in self.crates.values()
            for id, summary in crate["paths"].items()
            if summary["crate_id"] == 0
        }

    def names(self) -> Names:
        """Every public path, with the fields, variants, methods and traits of its item."""
        found: Names = {}
        for path, item in self.paths():
            found.setdefault(path, set()).update(self.members(item))
        return found

    def distinct_names(self) -> Names:
        """Like `names`, but an item with several paths has its members only at the first."""
        found: Names = {}
        seen = set()
        for path, item in sorted(self.paths(), key=lambda pair: pair[0]):
            found.setdefault(path, set()).update(() if item in seen else self.members(item))
            seen.add(item)
        return found

    def new_names(self, released: Names) -> set[str]:
        """The offered paths and members that no release has. A member counts once, at the first path of its item."""
        offered = copy.copy(self)
        offered.with_hidden = False
        paths_of: dict[Item, list[str]] = {}
        for path, item in offered.paths():
            paths_of.setdefault(item, []).append(path)
        found = set()
        for item, paths in paths_of.items():
            found |= {path for path in paths if path not in released}
            known = {member for path in paths for member in released.get(path, ())}
            found |= {f"{min(paths)}: {member}" for member in offered.members(item) - known if member[0] != "+"}
        return found

    def paths(self) -> Iterator[tuple[str, Item]]:
        for name, crate in self.crates.items():
            yield from self.below(name, self.item(name, crate["root"]))

    def below(self, path: str, item: Item) -> Iterator[tuple[str, Item]]:
        yield path, item
        if item.kind == "module":
            for (name, _), child in self.children(item).items():
                yield from self.below(f"{path}::{name}", child)

    def children(self, module: Item) -> dict[tuple[str, bool], Item]:
        """A module's items by name and namespace. Items that it names hide those of its globs."""
        named, globbed = {}, {}
        for child in self.items(module.crate, module.inner["items"]):
            if child.kind == "use" and child.inner["is_glob"]:
                source = self.item(child.crate, child.inner["id"])
                globbed.update(self.children(source) if source.kind == "module" else {})
            elif child.kind == "use":
                target = self.item(child.crate, child.inner["id"])
                named[child.inner["name"], target.kind in ("function", "constant", "static", "macro")] = target
            elif child.kind != "impl":
                named[child.name, child.kind in ("function", "constant", "static", "macro")] = child
        return {key: item for key, item in (globbed | named).items() if self.includes(item)}

    def item(self, crate: str, id: int | str | None) -> Item:
        """Finds an item in the crate that defines it. An item from outside of the workspace has only its path."""
        found = self.crates[crate]["index"].get(str(id))
        if found and found["crate_id"] == 0:
            [(kind, inner)] = found["inner"].items()
            return Item(crate, str(id), kind, found["name"], inner, found["attrs"])
        summary = self.crates[crate]["paths"].get(str(id))
        if summary and summary["crate_id"] != 0 and (there := self.ids.get((summary["kind"], *summary["path"]))):
            return self.item(summary["path"][0], there)
        return Item(crate, str(id), "foreign", "::".join(summary["path"]) if summary else "", None, [])

    def items(self, crate: str, ids: Iterable[int | None]) -> list[Item]:
        items = (self.item(crate, id) for id in ids if id is not None)
        return [item for item in items if self.includes(item)]

    def includes(self, item: Item) -> bool:
        """A hidden field or variant always counts, because a literal or a `match` cannot do without it."""
        return self.with_hidden or item.kind in ("struct_field", "variant") or HIDDEN not in item.attributes

    def members(self, item: Item) -> set[str]:
        if item.kind == "trait":
            return {member.name for member in self.items(item.crate, item.inner["items"])}
        if item.kind == "type_alias":
            return self.members(self.named_by(item.crate, item.inner["type"]))
        if item.kind == "struct":
            return {f".{field.name}" for field in self.fields(item)} | self.methods_and_traits(item)
        if item.kind == "enum":
            variants = self.items(item.crate, item.inner["variants"])
            fields = {f"{variant.name}.{field.name}" for variant in variants for field in self.fields(variant)}
            return {variant.name for variant in variants} | fields | self.methods_and_traits(item)
        return set()

    def fields(self, item: Item) -> list[Item]:
        shape = item.inner["kind"]
        if isinstance(shape, str):
            return []
        [(style, fields)] = shape.items()
        return self.items(item.crate, fields if style == "tuple" else fields["fields"])

    def methods_and_traits(self, item: Item) -> set[str]:
        found = set()
        for block in self.items(item.crate, item.inner["impls"]):
            if block.kind != "impl" or block.inner["blanket_impl"] or block.inner["is_negative"]:
                continue
            members = self.items(block.crate, block.inner["items"])
            if not block.inner["trait"]:
                found |= {member.name for member in members}
                continue
            trait = block.inner["trait"]["path"].rpartition("::")[2]
            if trait not in UNSTABLE_TRAITS | MINOR_TRAITS:
                found.add(f"+{trait}")
            if trait == "Deref":
                [target] = (member.inner["type"] for member in members if member.name == "Target")
                found |= {name for name in self.members(self.named_by(block.crate, target)) if name[0] != "+"}
        return found

    def named_by(self, crate: str, type: Any) -> Item:
        return self.item(crate, type.get("resolved_path", {}).get("id"))


def pruned(value: dict[str, Any]) -> dict[str, Any]:
    """Drops the details of blanket impls. They are most of the JSON, and no check reads them."""
    return {"blanket_impl": True, "trait": None} if value.get("blanket_impl") else value
