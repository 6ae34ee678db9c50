"""Describes JSON schemas in Markdown."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from .markdown import escape, table

BOUNDS = {
    "exclusiveMinimum": "above {}",
    "minimum": "at least {}",
    "maximum": "at most {}",
    "maxLength": "at most {} characters",
    "maxItems": "at most {} items",
    "maxProperties": "at most {} members",
    "default": "default {}",
}


class Schemas(NamedTuple):
    pages: dict[str, str]
    """The page of each named schema. It is empty for the page that is being written."""

    def section(self, name: str, schema: Any) -> list[str]:
        rows = [
            [f"`{field}`" + ", required" * is_required, self.type_of(one), meaning(one)]
            for field, one, is_required in fields(schema)
        ]
        if rows:
            body = table(["field", "type", "meaning"], rows)
        elif "oneOf" in schema:
            body = "It is one of these:\n\n" + "\n".join(line for one in schema["oneOf"] for line in self.variant(one))
        else:
            body = f"Type: {self.type_of(schema)}."
        return [f"### {name}", escape(schema.get("description", "")), body]

    def variant(self, schema: Any) -> Iterator[str]:
        is_object = "properties" in schema
        yield "- " + sentence(f"{'An object' if is_object else self.type_of(schema)}. {meaning(schema)}")
        for field, one, is_required in fields(schema):
            yield "  - " + sentence(f"`{field}`{', required' * is_required}: {self.type_of(one)}. {meaning(one)}")

    def type_of(self, schema: Any) -> str:
        if "$ref" in schema:
            name = schema["$ref"].rpartition("/")[2]
            return f"[{name}]({self.pages[name]}#{name.lower()})"
        if "oneOf" in schema:
            return ", or ".join(map(self.type_of, schema["oneOf"]))
        if "allOf" in schema:
            return " with ".join(map(self.type_of, schema["allOf"]))
        if "enum" in schema:
            return ", ".join(f"`{value}`" for value in schema["enum"])
        types = schema.get("type", "any JSON")
        first, *others = [types] if isinstance(types, str) else types
        if "items" in schema:
            first = f"list of {self.type_of(schema['items'])}"
        elif "properties" in schema:
            inner = (f"`{field}` ({self.type_of(one)})" for field, one in schema["properties"].items())
            first = f"object with {', '.join(inner)}"
        elif schema.get("additionalProperties"):
            first = f"map to {self.type_of(schema['additionalProperties'])}"
        elif schema.get("format") == "date-time":
            first = "time"
        # Each unsigned number has the minimum 0.
        bounds = [text.format(schema[key]) for key, text in BOUNDS.items() if schema.get(key, 0) != 0]
        return ", ".join([first, *bounds, *(f"or {other}" for other in others)])


def fields(schema: Any, prefix: str = "") -> Iterator[tuple[str, Any, bool]]:
    """The name and the schema of each field, and whether it is required. An object without a name adds its fields."""
    for name, one in schema.get("properties", {}).items():
        outer = {key: value for key, value in one.items() if key != "properties"}
        yield prefix + name, outer, name in schema.get("required", [])
        yield from fields(one, f"{prefix}{name}.")


def meaning(schema: Any) -> str:
    """An optional reference has its description in its first variant."""
    texts = [one.get("description", "") for one in [schema.get("oneOf", [{}])[0], schema]]
    return escape(" ".join(dict.fromkeys(filter(None, texts))))


def sentence(text: str) -> str:
    return " ".join(text.split()).removesuffix(".") + "."
