"""Builds the binary with profile-guided optimisation, as target/pgo/quorate.

    rustup component add llvm-tools && benches/run pgo

Builds twice. Three nodes of the first build record which code runs under load, and the second build is optimised for it."""
import argparse, os, re, shutil, subprocess, sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.nodes import ready_nodes
from harness.processes import output
from support import ROOT

FOLDER = ROOT / "target/pgo"
# Code that no load runs is optimised for size. So every kind of work that must be fast belongs in `train`.
WORKLOADS = [("checkout", 1), ("checkout", 64), ("checkout", 256), ("hot-sku", 64), ("read", 64), ("place", 64)]


def main():
    argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter).parse_args()
    profdata = find_profdata()
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir(parents=True)
    train(build(f"-Cprofile-generate={FOLDER / 'raw'}"))
    output(profdata, "merge", "--output", FOLDER / "profile", FOLDER / "raw")
    print(shutil.copy(build(f"-Cprofile-use={FOLDER / 'profile'}"), FOLDER))


def find_profdata():
    """The tool must have the compiler's version of LLVM. Another one would fail only after the first build."""
    version = re.search(r"LLVM version: (\d+)", output("rustc", "-vV"))[1]
    tools = Path(output("rustc", "--print", "target-libdir").strip()).with_name("bin")
    found = shutil.which("llvm-profdata", path=tools) or shutil.which("llvm-profdata")
    if not found or f"version {version}." not in output(found, "merge", "--version"):
        sys.exit(f"error: llvm-profdata {version} is missing; run `rustup component add llvm-tools`")
    return found


def build(flag):
    # With --target, build scripts and macros do not get the flag, and are compiled only once.
    host = output("rustc", "--print", "host-tuple").strip()
    command = ["cargo", "build", "--locked", "--profile", "dist", "--features", "jemalloc", "--bin", "quorate",
               "--target", host, "--target-dir", "target"]
    subprocess.run(command, cwd=ROOT, env={**os.environ, "CARGO_ENCODED_RUSTFLAGS": flag}, check=True)
    return ROOT / "target" / host / "dist/quorate"


def train(binary):
    with ready_nodes(binary, folder=FOLDER) as nodes, ThreadPoolExecutor(8) as threads:
        list(threads.map(lambda n: run_tasks(nodes, n), range(800)))
        list(threads.map(lambda n: use_document(nodes, n), range(5000)))
        for workload, clients in WORKLOADS:
            output(binary, "bench", "--url", nodes.url(0), "--workload", workload, "--concurrency", clients,
                   "--duration", "6s", "--warmup", "0s")


def run_tasks(nodes, n):
    task = {"queue": "training", "payload": {"args": [n]}}
    send(nodes, n, "POST", "/v1/tasks", task)
    send(nodes, n, "POST", "/v1/tasks/batch", {"tasks": [task] * 63})
    leased = send(nodes, n, "POST", "/v1/queues/training/lease", {"worker": "w", "max": 64, "wait": "1s"})["tasks"]
    if results := [{"id": task["id"], "lease_token": task["lease_token"], "result": n} for task in leased]:
        send(nodes, n, "POST", "/v1/queues/training/complete", {"tasks": results})


def use_document(nodes, n):
    send(nodes, n, "PUT", f"/v1/documents/training/{n}", {"text": "x" * 300})
    send(nodes, n, "GET", f"/v1/documents/training/{n}")


def send(nodes, n, method, path, body=None):
    status, answer = nodes.call(n % 3, method, path, body)
    if status >= 300:
        raise RuntimeError(f"{method} {path} failed: {answer}")
    return answer


if __name__ == "__main__":
    main()
