"""The routes and the fields of their bodies, from the OpenAPI description."""

import json
import re
from collections.abc import Iterator
from typing import Any

from .markdown import escape, table
from .schemas import Schemas, sentence

PAGE_OF_TAG = {
    **dict.fromkeys(["orders", "payments", "inventory", "reservations", "webhooks"], "routes-shop.md"),
    **dict.fromkeys(["tasks", "workers", "workflows", "actors", "schedules", "documents"], "routes-work.md"),
}
PAGE_OF_OTHER_TAGS = "routes-cluster.md"


def render(openapi: Any) -> dict[str, str]:
    """The text of each page. A schema stands on the first page that uses it."""
    parts: dict[str, list[tuple[Any, dict[str, Any]]]] = {
        page: [] for page in [*PAGE_OF_TAG.values(), PAGE_OF_OTHER_TAGS]
    }
    for tag in openapi["tags"]:
        parts[PAGE_OF_TAG.get(tag["name"], PAGE_OF_OTHER_TAGS)].append((tag, dict(operations(openapi, tag["name"]))))
    definitions = openapi["components"]["schemas"]
    page_of_schema: dict[str, str] = {}
    texts = {}
    for page, tags in parts.items():
        names = sorted(used_schemas(tags, definitions) - set(page_of_schema))
        page_of_schema |= dict.fromkeys(names, page)
        schemas = Schemas({name: "" if home == page else home for name, home in page_of_schema.items()})
        blocks = []
        for tag, routes in tags:
            blocks += [f"## Routes: {tag['name']}", sentence(tag["description"])]
            blocks += [block for title, operation in routes.items() for block in route(title, operation, schemas)]
        blocks += ["## Schemas"] if names else []
        blocks += [block for name in names for block in schemas.section(name, definitions[name])]
        texts[page] = "\n\n".join(filter(None, blocks))
    return texts


def operations(openapi: Any, tag: str) -> Iterator[tuple[str, Any]]:
    for path, methods in openapi["paths"].items():
        yield from ((f"`{method.upper()} {path}`", one) for method, one in methods.items() if one["tags"] == [tag])
    if tag == "webhooks":
        yield from ((f"Webhook of the {name}", sent["post"]) for name, sent in openapi["webhooks"].items())


def used_schemas(value: Any, definitions: Any) -> set[str]:
    """The names of the schemas that a value refers to, directly or through other schemas."""
    found: set[str] = set()
    while new := set(re.findall(r"#/components/schemas/(\w+)", json.dumps(value))) - found:
        found |= new
        value = [definitions[name] for name in new]
    return found


def route(title: str, operation: Any, schemas: Schemas) -> list[str]:
    rows = [
        [
            f"`{one['name']}` in the {one['in']}" + ", required" * one.get("required", False),
            schemas.type_of(one["schema"]),
            escape(one.get("description", "")),
        ]
        for one in operation.get("parameters", [])
    ]
    facts = [f"Role: `{role}`" for way in operation.get("security", []) for role in way.get("bearer", [])]
    if body := operation.get("requestBody"):
        facts.append(described("Body", body, schemas) + ". " + body.get("description", ""))
    # The references are the problems that all routes share.
    own = {status: response for status, response in operation["responses"].items() if "$ref" not in response}
    facts += [described(f"**{status}** {escape(one['description'])}", one, schemas) for status, one in own.items()]
    return [
        f"### {title}",
        escape(operation.get("summary", "")),
        escape(operation.get("description", "")),
        table(["parameter", "type", "meaning"], rows) if rows else "",
        "\n".join(f"- {sentence(fact)}" for fact in facts),
    ]


def described(label: str, body: Any, schemas: Schemas) -> str:
    """The label, and the types that a body can have."""
    types = [
        schemas.type_of(one.get("schema", {})) + f" as `{media}`" * (media != "application/json")
        for media, one in body.get("content", {}).items()
    ]
    return f"{label.removesuffix('.')}: {', or '.join(types)}" if types else label
