"""Calls a node over gRPC without generated code."""

from __future__ import annotations

from typing import Any

import grpc
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase


class Method:
    """A method such as `TaskService/GetTask`, made only from what reflection says. It takes the request's fields."""

    def __init__(self, channel: grpc.Channel, name: str) -> None:
        service, _, call = name.partition("/")
        pool = DescriptorPool(ProtoReflectionDescriptorDatabase(channel))
        found = pool.FindServiceByName(f"quorate.v1.{service}").methods_by_name[call]
        self._request, response = GetMessageClass(found.input_type), GetMessageClass(found.output_type)
        self._send = channel.unary_unary(f"/quorate.v1.{name}", self._request.SerializeToString, response.FromString)

    def __call__(self, metadata: Any = (), /, **fields: Any) -> Any:
        return self.future(metadata, **fields).result()

    def future(self, metadata: Any = (), /, **fields: Any) -> grpc.Future:
        return self._send.future(self._request(**fields), metadata=metadata, timeout=30)
