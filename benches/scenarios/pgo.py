"""Builds the binary of a release, with profile-guided optimisation, as target/pgo/quorate.

    rustup component add llvm-tools && benches/run pgo

Builds twice. Three nodes of the first build record which code runs under load, and the second build is optimised for it.
A step keeps its result in target/pgo, so `--from train` or `--from optimise` continues after a failure.
"""

import argparse
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from http.client import HTTPException
from pathlib import Path

from harness.nodes import Nodes, ready_nodes
from harness.processes import output
from support import ROOT, work
from support.python_app import PythonApp

STEPS = ["instrument", "train", "optimise"]
FOLDER = ROOT / "target/pgo"
INSTRUMENTED = FOLDER / "instrumented"
RAW = FOLDER / "raw"
PROFILE = FOLDER / "profile"
# Code that no load runs is optimised for size. So every kind of work that must be fast belongs here.
# Each load is a workload, its clients and its seconds.
LOADS = [
    ("checkout", 1, 3),
    ("checkout", 64, 7),
    ("checkout", 256, 7),
    ("basket", 64, 10),
    ("hot-sku", 64, 2),
    ("read", 64, 2),
    ("document", 32, 7),
    ("task", 1, 2),
    ("task", 64, 5),
    ("workflow", 1, 2),
    ("workflow", 64, 7),
    # This one is last, because it leaves a backlog.
    ("place", 64, 1),
]
# The instrumented binary is slow, and the machine may be busy.
SETTINGS = ["http.drain_delay=0s", "http.write_timeout=9s"]
ATTEMPTS = 4
EXIT_SECONDS_MAX = 180


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--from", dest="first", choices=STEPS, default=STEPS[0], help="the first step to run")
    first = parser.parse_args().first
    needed = {"train": INSTRUMENTED, "optimise": PROFILE}.get(first)
    if needed and not needed.is_file():
        parser.error(f"{needed} does not exist; start from an earlier step")
    profdata = find_profdata()
    FOLDER.mkdir(parents=True, exist_ok=True)
    if first == "instrument":
        shutil.copy(build(f"-Cprofile-generate={RAW}"), INSTRUMENTED)
    if first != "optimise":
        record_profile(profdata)
    print(shutil.copy(build(f"-Cprofile-use={PROFILE}"), FOLDER))


def find_profdata() -> str:
    """The tool must have the compiler's version of LLVM. Another one would fail only after the first build."""
    version = re.findall(r"LLVM version: (\d+)", output("rustc", "-vV"))[0]
    tools = Path(output("rustc", "--print", "target-libdir").strip()).with_name("bin")
    found = shutil.which("llvm-profdata", path=tools) or shutil.which("llvm-profdata")
    if not found or f"version {version}." not in output(found, "merge", "--version"):
        sys.exit(f"error: llvm-profdata {version} is missing; run `rustup component add llvm-tools`")
    return found


def build(flag: str) -> Path:
    # With --target, build scripts and macros do not get the flag, and are compiled only once.
    host: str = output("rustc", "--print", "host-tuple").strip()
    command = ["cargo", "build", "--locked", "--profile", "dist", "--bin", "quorate"]
    command += ["--target", host, "--target-dir", "target"]
    subprocess.run(command, cwd=ROOT, env={**os.environ, "CARGO_ENCODED_RUSTFLAGS": flag}, check=True)
    return ROOT / "target" / host / "dist/quorate"


def record_profile(profdata: str) -> None:
    shutil.rmtree(RAW, ignore_errors=True)
    PROFILE.unlink(missing_ok=True)
    # Each process gets its own file, so that the profile of `quorate bench` cannot hide a missing one of a node.
    os.environ["LLVM_PROFILE_FILE"] = str(RAW / "%p.profraw")
    for pid in train(INSTRUMENTED):
        if (RAW / f"{pid}.profraw").stat().st_size == 0:
            sys.exit("error: a node has written no profile; try again with `--from train`")
    output(profdata, "merge", "--output", PROFILE, RAW)


def train(binary: Path) -> list[int]:
    """Runs all loads. Returns the process ids that the nodes had."""
    app = PythonApp(work.PROGRAM)
    with ready_nodes(binary, SETTINGS) as nodes:
        work.start_workers(app, nodes)
        loads = {
            "task": partial(work.tasks, app, nodes),
            "workflow": partial(work.workflows, nodes),
            "document": partial(work.documents, nodes),
        }
        for workload, clients, seconds in LOADS:
            count = with_retries(loads.get(workload, partial(bench, nodes, workload)), clients, seconds)
            print(f"trained on {workload} with {clients} clients: {count:,} operations", flush=True)
        stop([process for process in nodes.running if process not in nodes.processes])
        # A process writes its profile only when it exits by itself.
        stop(nodes.processes)
        if any(process.returncode < 0 for process in nodes.processes):
            raise RuntimeError(f"a signal has ended a node; the logs are in {nodes.folder}")
        return [process.pid for process in nodes.processes]


def bench(nodes: Nodes, workload: str, clients: int, seconds: int) -> int:
    """Accepts failed requests, as long as others succeed."""
    options = [f"--workload={workload}", f"--concurrency={clients}", f"--duration={seconds}s", "--warmup=0s"]
    report = output(nodes.binary, "bench", "--url", nodes.url(0), *options)
    return int(re.findall(r"(\d+) succeeded", report)[0])


def with_retries(load: Callable[[int, int], int], clients: int, seconds: int) -> int:
    for _ in range(ATTEMPTS - 1):
        try:
            return load(clients, seconds)
        except (OSError, HTTPException, RuntimeError) as error:
            clients = max(1, clients // 2)
            print(f"warning: {error}\ntrying again with {clients} clients", file=sys.stderr)
    return load(clients, seconds)


def stop(processes: list[subprocess.Popen[bytes]]) -> None:
    for process in processes:
        process.terminate()
    for process in processes:
        process.wait(EXIT_SECONDS_MAX)


if __name__ == "__main__":
    main()
