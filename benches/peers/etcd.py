"""Three etcd members on loopback. Puts go through its JSON gateway, as Quorate's go through HTTP."""

import json
from pathlib import Path

from common import HERE, Figure, Load, wrk
from harness.processes import Servers, output
from harness.waiting import retry_until


def writes(folder: Path, seconds: int, loads: list[Load]) -> list[Figure]:
    members = ",".join(f"n{i}=http://127.0.0.1:{23800 + i}" for i in range(3))
    with Servers(folder) as servers:
        for i in range(3):
            client, peer = f"http://127.0.0.1:{23790 + i}", f"http://127.0.0.1:{23800 + i}"
            servers.start(
                f"etcd-{i}",
                "etcd",
                "--name",
                f"n{i}",
                "--data-dir",
                folder / f"n{i}",
                "--listen-client-urls",
                client,
                "--advertise-client-urls",
                client,
                "--listen-peer-urls",
                peer,
                "--initial-advertise-peer-urls",
                peer,
                "--initial-cluster",
                members,
                "--initial-cluster-state",
                "new",
                "--log-level",
                "warn",
                "--quota-backend-bytes",
                str(8 << 30),
            )
        retry_until(
            "etcd is healthy",
            lambda: output(
                "etcdctl", "--endpoints", "http://127.0.0.1:23790", "endpoint", "health", env={"ETCDCTL_API": "3"}
            ),
        )
        # The gateway takes base64, in which 300 bytes have 400 characters.
        body = json.dumps({"key": "KEY", "value": "NOISE"})
        figures = [
            wrk(
                "etcd",
                "write",
                clients,
                seconds,
                "http://127.0.0.1:23790",
                HERE / "load.lua",
                PATH_="/v3/kv/put",
                BODY=body,
                NOISE="400",
            )
            for _, clients in loads
        ]
        # The leader would wait for a successor that is stopping, too.
        for process in servers.running:
            process.kill()
        return figures
