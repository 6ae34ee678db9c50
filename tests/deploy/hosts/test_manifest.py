"""The pods of the manifest for Kubernetes, as processes with its arguments, the image's variables and the manual's Secrets."""

import re
import secrets
import shutil
import ssl
import subprocess
from pathlib import Path

import httpx
import pytest
from harness.waiting import wait_until
from lab import BINARY

ROOT = Path(__file__).parents[3]
MANIFEST = (ROOT / "cluster-config/kubernetes.yaml").read_text()
MANUAL = (ROOT / "docs/operate/deployment.md").read_text().split("## Kubernetes")[1]


def create_secrets(lab):
    """Follows the manual. Each Secret becomes a folder with its name."""
    for command in re.findall(r"^(?:quorate certs|kubectl create secret) .*", MANUAL, re.MULTILINE):
        assert command in MANIFEST
        words = command.split()
        if words[0] == "quorate":
            subprocess.run([BINARY, *words[1:]], cwd=lab.folder, check=True)
            continue
        secret = lab.folder / words[4]
        assert f"secretName: {secret.name}," in MANIFEST
        secret.mkdir()
        for key in re.findall(r"--from-literal=(\w+)=", command):
            (secret / key).write_text(secrets.token_hex())
        for file in re.findall(r"certs/[\w.]+", command):
            shutil.copy(lab.folder / file, secret)
        for file in secret.iterdir():
            file.chmod(0o440)


def pod(lab, i):
    """The arguments and the variables of a pod."""
    text = MANIFEST.replace("$(POD_NAME)", f"quorate-{i}").replace("/etc/", f"{lab.folder}/")
    text = re.sub(r"quorate-(\d)\.quorate-peers", lambda pod: f"192.0.2.{int(pod[1]) + 1}", text)
    env = dict(re.findall(r"(QUORATE__\w+)=(\S+)", (ROOT / "Dockerfile").read_text()))
    env |= dict(re.findall(r'name: (QUORATE_\w+), value: "?([^" ]+)', text))
    [key] = re.findall(r"QUORATE_TOKEN\n.*key: (\w+)", text)
    env["QUORATE_TOKEN"] = (lab.folder / "quorate" / key).read_text()
    env["QUORATE__NODE__DATA_DIR"] = str(lab.folder / f"data-{i}")
    return re.findall(r"^ +- (--.*)", text, re.MULTILINE), env


def test_pods_form_a_cluster_that_needs_https_and_a_token(lab):
    create_secrets(lab)
    for i in range(3):
        flags, env = pod(lab, i)
        lab.start(f"quorate-{i}", "ip", "netns", "exec", f"n{i + 1}", BINARY, "node", *flags, env=env)

    def in_pod(*arguments):
        command = [shutil.which("ip"), "netns", "exec", "n1", BINARY, *arguments]
        return subprocess.run(command, env=pod(lab, 0)[1], stdout=subprocess.PIPE, text=True, check=False)

    wait_until("the cluster is healthy", lambda: in_pod("status").returncode == 0, pause=0.3)

    def get(path, scheme="https", name="quorate", headers=None):
        trust = ssl.create_default_context(cafile=lab.folder / "certs/ca.crt")
        with httpx.Client(verify=trust, headers=headers, timeout=90) as client:
            return client.get(f"{scheme}://192.0.2.1:8080{path}", extensions={"sni_hostname": name})

    probes = re.findall(r'httpGet: { path: "?([^",]+)"?, port: https, scheme: HTTPS }', MANIFEST)
    assert len(probes) == MANIFEST.count("Probe:")
    wait_until("all probes succeed", lambda: all(get(path).is_success for path in probes))

    bearer = {"authorization": f"Bearer {in_pod('tokens', 'create', 'shop', '--role=write').stdout.strip()}"}
    wait_until("the new token works", lambda: get("/v1/orders", headers=bearer).is_success)
    assert get("/v1/orders", name="quorate.default.svc.cluster.local").status_code == httpx.codes.UNAUTHORIZED
    with pytest.raises(httpx.HTTPError):
        get("/livez", scheme="http").raise_for_status()
