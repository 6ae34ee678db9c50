"""Confirmed orders of 1, 10 and 100 lines through HTTP, gRPC, Rust and the Python client.

    benches/run interfaces [--only http,grpc,rust,python] [--lines 1,10,100] [--seconds 4] [--rounds 3]

Each interface gets three new nodes in each round, and the same orders. Their SKUs follow from --seed. They have 3 to 64
characters, a third are not ASCII, and the nth one is n times rarer than the first.

http    a bare client in Python sends prepared bytes, and reads only the status of the order
grpc    grpcio sends prepared messages
rust    embedded.rs has the nodes, and asks its orders directly. The nodes' time includes that of these clients
python  quorate_client

The table has the medians. A ratio compares a figure with that of HTTP in the same round. An order that is not confirmed
ends the run. The program for `rust` is built with --release, and shares its dependencies with `cargo build --release`.
"""

import argparse
import json
import os
import subprocess
import sys
from pathlib import Path

from harness.processes import output
from support import ROOT
from support.python_app import CLIENT
from support.venvs import environment

INTERFACES = ["http", "grpc", "rust", "python"]
FOLDER = ROOT / "target/interfaces"
PACKAGES = ["grpcio==1.86.1", "grpcio-tools==1.86.1"]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--binary", type=Path, default=ROOT / "target/release/quorate")
    parser.add_argument("--embedded", type=Path, help="a build of embedded.rs, in place of a new one")
    parser.add_argument("--only", type=lambda text: text.split(","), default=INTERFACES, help="HTTP always runs")
    parser.add_argument("--lines", type=lambda text: list(map(int, text.split(","))), default=[1, 10, 100])
    parser.add_argument("--clients", type=int, default=48, help="orders in progress")
    parser.add_argument(
        "--seconds", type=float, default=4, help="length of each measurement; its warm-up gets a quarter"
    )
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seed", type=int, default=1)
    args = parser.parse_args()
    if unknown := set(args.only) - set(INTERFACES):
        parser.error(f"{min(unknown)!r} is not one of: {', '.join(INTERFACES)}")
    if not args.binary.is_file():
        parser.error(f"{args.binary} does not exist; build it, or pass --binary")
    enter_environment()
    binaries = {name: args.binary for name in INTERFACES if name == "http" or name in args.only}
    if "rust" in binaries:
        binaries["rust"] = args.embedded or build_embedded()

    # This module needs the packages of the environment.
    from scenarios.interfaces import measure

    measure.run(binaries, args, FOLDER)


def enter_environment() -> None:
    """Starts this program again with grpcio, the messages of proto/, and the client of this checkout."""
    if Path(sys.prefix) == FOLDER / "venv":
        return
    version = " ".join(PACKAGES) + (CLIENT / "pyproject.toml").read_text()
    python = environment(FOLDER / "venv", *PACKAGES, CLIENT, version=version)
    messages = FOLDER / "messages"
    messages.mkdir(exist_ok=True)
    protos = ["quorate/v1/common.proto", "quorate/v1/orders.proto"]
    output(python, "-m", "grpc_tools.protoc", "-I.", f"--python_out={messages}", *protos, cwd=ROOT / "proto")
    os.environ["PYTHONPATH"] = f"{messages}:{CLIENT / 'src'}:{os.environ['PYTHONPATH']}"
    os.execv(python, [str(python), *sys.argv])


def build_embedded() -> Path:
    command = ["cargo", "build", "--release", "--locked", "--message-format=json-render-diagnostics"]
    # With these packages, the dependencies have the features of a plain `cargo build`.
    command += ["--workspace", "--exclude=booking", "--bin=embedded-shop"]
    messages = subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout.splitlines()
    return next(Path(path) for message in messages if (path := json.loads(message).get("executable")))


main()
