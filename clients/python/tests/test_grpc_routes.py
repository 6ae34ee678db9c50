"""Each gRPC call has the fields and the enum values of its HTTP route, as the node's OpenAPI document lists them."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import httpx
import pytest
from google.protobuf.descriptor import Descriptor, EnumDescriptor
from google.protobuf.descriptor_pool import DescriptorPool
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase
from harness.nodes import Nodes

Json = dict[str, Any]

PROTO = Path(__file__).parents[3] / "proto/quorate/v1"
# A document is the whole body of its route, so its members are no fields.
WHOLE_BODIES = {"PutDocument", "GetDocument", "PatchDocument"}
HTTP_ONLY = {
    # Queries of documents, and what only a list of documents shows.
    *(f"ListDocumentsRequest.{name}" for name in ("count", "fields", "gt", "gte", "lt", "lte", "order", "prefix")),
    *(f"Document.{name}" for name in ("cursor", "created_at", "updated_at", "expires_at")),
    "ListDocumentsResponse.count",
    # These only repeat the request.
    *(f"DeleteDocumentResponse.{name}" for name in ("collection", "id", "deleted")),
    *(f"DeleteTaskResponse.{name}" for name in ("id", "deleted")),
    # HTTP ignores this one.
    "CompletedTask.attempts_max",
    # The Python worker stores its hooks with this one.
    "ExtendTaskRequest.hooks",
}


@pytest.fixture
def openapi(cluster: Nodes) -> Json:
    return httpx.get(f"{cluster.urls[0]}/openapi.json").raise_for_status().json()


@pytest.fixture
def pool(cluster: Nodes) -> Iterator[DescriptorPool]:
    with grpc.insecure_channel(cluster.urls[0].removeprefix("http://")) as channel:
        yield DescriptorPool(ProtoReflectionDescriptorDatabase(channel))


def test_grpc_has_each_field_and_value_of_http(openapi: Json, pool: DescriptorPool) -> None:
    assert gaps(openapi, pool) == HTTP_ONLY


def test_a_new_field_or_status_of_http_is_found(openapi: Json, pool: DescriptorPool) -> None:
    schemas = openapi["components"]["schemas"]
    for name, field in [("Order", "payment_status"), ("QueueTask", "status"), ("Return", "refund_status")]:
        schemas[name]["properties"][field] = {"type": "string", "enum": ["frozen"]}
    schemas["OrderItem"]["properties"]["colour"] = {"type": "string"}
    openapi["paths"]["/v1/orders"]["get"]["parameters"].append({"in": "query", "name": "city", "schema": {}})
    assert gaps(openapi, pool) - HTTP_ONLY == {
        "PAYMENT_STATUS_FROZEN",
        "TASK_STATUS_FROZEN",
        "REFUND_STATUS_FROZEN",
        "OrderItem.colour",
        "ListOrdersRequest.city",
    }


def gaps(openapi: Json, pool: DescriptorPool) -> set[str]:
    """The fields and enum values that the routes have and their calls lack."""
    found: set[str] = set()
    for name in ("Task", "Document", "Order"):
        # The comment of each call begins with its route.
        source = (PROTO / f"{name.lower()}s.proto").read_text()
        calls = re.findall(r"// ([A-Z]+) (/[^\s:]+).*\n(?: +//.*\n)* +rpc (\w+)", source)
        routes = {call: route for *route, call in calls}
        for call in pool.FindServiceByName(f"quorate.v1.{name}Service").methods:
            method, path = routes[call.name]
            route = openapi["paths"][path][method.lower()]
            query = {one["name"]: one["schema"] for one in route.get("parameters", []) if one["in"] == "query"}
            found.update(missing(openapi, {"properties": query}, call.input_type))
            if call.name in WHOLE_BODIES:
                continue
            bodies = [(route.get("requestBody", {}), call.input_type)]
            bodies += [(body, call.output_type) for status, body in route["responses"].items() if status[0] == "2"]
            for body, message in bodies:
                if "content" in body:
                    found.update(missing(openapi, body["content"]["application/json"]["schema"], message))
    return found


def missing(openapi: Json, schema: Json, target: Descriptor | EnumDescriptor) -> Iterator[str]:
    """The members or values of a schema that a message or an enum lacks."""
    if "$ref" in schema:
        schema = openapi["components"]["schemas"][schema["$ref"].rpartition("/")[2]]
    parts = [part for kind in ("allOf", "anyOf", "oneOf") for part in schema.get(kind, [])]
    if "items" in schema:
        parts.append(schema["items"])
    for part in parts:
        yield from missing(openapi, part, target)

    if isinstance(target, EnumDescriptor):
        prefix = target.values[0].name.removesuffix("UNSPECIFIED")
        values = (prefix + value.upper() for value in schema.get("enum", []))
        yield from (value for value in values if value not in target.values_by_name)
        return
    for name, member in schema.get("properties", {}).items():
        field = target.fields_by_name.get(name)
        if field is None:
            yield f"{target.name}.{name}"
        elif inner := field.enum_type or field.message_type:
            yield from missing(openapi, member, inner)
