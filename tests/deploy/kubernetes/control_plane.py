"""Kubernetes without machines: etcd, the API server and the controllers, on loopback."""

import contextlib
import json
import os
import secrets
import subprocess
import tempfile
from pathlib import Path

from harness.ports import free_ports
from harness.waiting import wait_until


@contextlib.contextmanager
def started():
    """Yields the environment in which kubectl reaches this control plane."""
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        environment = {**os.environ, "KUBECONFIG": str(folder / "config"), "KUBECACHEDIR": str(folder / "cache")}

        def start(*command):
            log = stack.enter_context((folder / f"{command[0]}.log").open("w"))
            process = stack.enter_context(subprocess.Popen(command, cwd=folder, stdout=log, stderr=log))
            stack.callback(process.kill)
            return process

        clients, peers, port = (free_ports(1) for _ in range(3))
        write_credentials(folder, port)
        etcd = f"http://127.0.0.1:{clients}"
        start(
            "etcd",
            f"--listen-client-urls={etcd}",
            f"--advertise-client-urls={etcd}",
            f"--listen-peer-urls=http://127.0.0.1:{peers}",
            "--unsafe-no-fsync",
        )
        server = start(
            "kube-apiserver",
            f"--etcd-servers={etcd}",
            "--bind-address=127.0.0.1",
            "--advertise-address=127.0.0.1",
            "--endpoint-reconciler-type=none",
            f"--secure-port={port}",
            "--tls-cert-file=server.crt",
            "--tls-private-key-file=server.key",
            "--token-auth-file=tokens",
            "--service-account-issuer=test",
            "--service-account-key-file=server.crt",
            "--service-account-signing-key-file=server.key",
            "--service-cluster-ip-range=10.0.0.0/24",
            "--disable-admission-plugins=ServiceAccount",
        )

        def is_ready():
            assert server.poll() is None, (folder / "kube-apiserver.log").read_text()
            asked = subprocess.run(
                ["kubectl", "get", "--raw=/readyz"], env=environment, capture_output=True, check=False
            )
            return asked.returncode == 0

        wait_until("the API server is ready", is_ready)
        start(
            "kube-controller-manager",
            "--kubeconfig=config",
            "--controllers=statefulset,disruption,endpoint",
            "--leader-elect=false",
            "--secure-port=0",
        )
        yield environment


def write_credentials(folder, port):
    certificate = "req -x509 -newkey rsa:2048 -nodes -keyout server.key -out server.crt -subj /CN=test"
    command = ["openssl", *certificate.split(), "-addext", "subjectAltName=IP:127.0.0.1"]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)
    token = secrets.token_hex()
    (folder / "tokens").write_text(f"{token},test,test,system:masters\n")
    cluster = {"server": f"https://127.0.0.1:{port}", "certificate-authority": "server.crt"}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "test", "cluster": cluster}],
        "users": [{"name": "test", "user": {"token": token}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        "current-context": "test",
    }
    (folder / "config").write_text(json.dumps(config))
