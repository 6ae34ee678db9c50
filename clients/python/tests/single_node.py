"""Starts one node with settings of its own, and calls it over gRPC without generated code."""

from __future__ import annotations

import contextlib
import ssl
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import grpc
import httpx
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_reflection.v1alpha.proto_reflection_descriptor_database import ProtoReflectionDescriptorDatabase

from conftest import BINARY, free_ports, wait_until


@dataclass
class Node:
    process: subprocess.Popen[bytes]
    address: str
    again: Callable[[], contextlib.AbstractContextManager[Node]]
    """Starts the node again, after its process has ended."""


def node(
    folder: Path, *settings: str, ca_file: Path | None = None, lacks_a_seed: bool = False
) -> contextlib.AbstractContextManager[Node]:
    """A ready cluster of one, or a node that waits for a seed and never becomes ready."""
    port = free_ports(3)
    address, link = f"127.0.0.1:{port}", f"127.0.0.1:{port + 1}"
    seeds = f"{link},127.0.0.1:{port + 2}" if lacks_a_seed else link
    command = [BINARY, "node", f"--listen={link}", f"--seeds={seeds}", f"--http={address}", f"--data-dir={folder}/data"]
    command += [f"--set={setting}" for setting in ("cluster.replication_factor=1", "cluster.shards=2", *settings)]
    url = f"{'https' if ca_file else 'http'}://{address}/{'livez' if lacks_a_seed else 'readyz'}"

    @contextlib.contextmanager
    def started() -> Iterator[Node]:
        with running(command, folder / "node.log") as process:
            wait_until_served(url, process, folder / "node.log", ca_file)
            yield Node(process, address, started)

    return started()


@contextlib.contextmanager
def running(command: list[Any], log: Path, env: dict[str, str] | None = None) -> Iterator[subprocess.Popen[bytes]]:
    with log.open("w") as file, subprocess.Popen(command, env=env, stdout=file, stderr=file) as process:
        try:
            yield process
        finally:
            process.kill()


def wait_until_served(url: str, process: subprocess.Popen[bytes], log: Path, ca_file: Path | None = None) -> None:
    with httpx.Client(verify=ssl.create_default_context(cafile=ca_file)) as client:

        def is_served() -> bool:
            assert process.poll() is None, log.read_text()
            try:
                return client.get(url).is_success
            except httpx.TransportError:
                return False

        wait_until(is_served, f"{url} answers; see {log}")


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
