"""The pods of the manifest for Kubernetes, as processes with its arguments, the image's variables and the manual's Secret."""

import re
import secrets
from pathlib import Path

import httpx
from harness.waiting import wait_until
from lab import BINARY

ROOT = Path(__file__).parents[3]
MANIFEST = (ROOT / "cluster-config/kubernetes.yaml").read_text()
MANUAL = (ROOT / "docs/operate/deployment.md").read_text()


def start_pod(lab, i):
    text = MANIFEST.replace("$(POD_NAME)", f"quorate-{i}").replace("/etc/quorate", str(lab.folder))
    text = re.sub(r"quorate-(\d)\.quorate-peers", lambda pod: f"192.0.2.{int(pod[1]) + 1}", text)
    flags = re.findall(r"^ +- (--.*)", text, re.MULTILINE)
    env = dict(re.findall(r"(QUORATE__\w+)=(\S+)", (ROOT / "Dockerfile").read_text()))
    env["QUORATE__NODE__DATA_DIR"] = str(lab.folder / f"data-{i}")
    lab.start(f"quorate-{i}", "ip", "netns", "exec", f"n{i + 1}", BINARY, "node", *flags, env=env)


def test_pods_form_a_cluster_that_needs_a_token(lab):
    [command] = re.findall(r"kubectl create secret .*", MANUAL)
    assert command in MANIFEST
    for key in re.findall(r"--from-literal=(\w+)=", command):
        (lab.folder / key).write_text(secrets.token_hex())
    for i in range(3):
        start_pod(lab, i)
    [key] = re.findall(r"QUORATE_TOKEN\n.*key: (\w+)", MANIFEST)
    lab.variables = {"QUORATE_URL": "http://192.0.2.1:8080", "QUORATE_TOKEN": (lab.folder / key).read_text()}
    wait_until("the cluster is healthy", lambda: lab.run("status").returncode == 0, pause=0.3)

    orders = "http://192.0.2.1:8080/v1/orders"
    bearer = {"authorization": f"Bearer {lab.token('shop')}"}
    wait_until("the new token works", lambda: httpx.get(orders, headers=bearer, timeout=90).is_success)
    assert httpx.get(orders, timeout=90).status_code == httpx.codes.UNAUTHORIZED
