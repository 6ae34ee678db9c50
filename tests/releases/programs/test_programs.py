"""The programs of the last release work with this build. The quick checks come first."""

import contextlib
import json
import re
import signal
import subprocess
import sys
from pathlib import Path

import follow
import httpx
import pytest
from harness.ports import free_ports
from harness.processes import started
from harness.waiting import wait_until
from shell import run_steps
from steps import Commands

import checks
import names
import node_names
import python_names
import rust
from processes import ENVIRONMENT, answers, first_order
from releases import ROOT

PRINTED_BY_RUST = {
    "counter": [
        "asked through node 0: 1",
        "asked through node 1: 2",
        "asked through node 2: 3",
        "adding nothing: rejected: adding 0 changes nothing",
    ],
    "send_email": [
        "server: mail to ada@example.org is put off",
        "ada: 250 sent to ada@example.org, mails so far: 1",
        "nobody: given up: 550 no such mailbox",
        "dead letter of guest/nobody: 550 no such mailbox",
        "dead letters left: 0",
    ],
    "ractor_actors": [
        "Ada is admitted: badge 1 for Ada",
        "Grace is admitted: badge 2 for Grace",
        "Alan is turned away",
    ],
}


def test_cargo_accepts_the_dependency(tree: Path, tmp_path: Path) -> None:
    checks.assert_cargo_accepts(tree, tmp_path)


def test_configuration_keys_are_kept(tree: Path, binary: Path) -> None:
    checks.assert_names_kept(tree, "keys", node_names.keys(binary))


def test_configuration_files_are_accepted(tree: Path, binary: Path) -> None:
    files = list(tree.glob("cluster-config/*.toml"))
    assert files
    for file in files:
        subprocess.run([binary, "config", "check", file], env=ENVIRONMENT, check=True)


def test_commands_and_flags_are_kept(tree: Path, binary: Path) -> None:
    checks.assert_names_kept(tree, "flags", node_names.flags(binary))


def test_grpc_services_and_fields_are_kept(tree: Path) -> None:
    checks.assert_grpc_kept(tree, ROOT / "proto")


def test_python_names_are_kept(tree: Path) -> None:
    checks.assert_names_kept(tree, "python", python_names.reachable(checks.CLIENT))


def test_routes_and_fields_are_kept(tree: Path, node: httpx.Client) -> None:
    routes = node_names.routes(node.get("/openapi.json").json())
    checks.assert_names_kept(tree, "routes", routes | node_names.pages(node))


def test_metrics_and_their_labels_are_kept(tree: Path, node: httpx.Client) -> None:
    def exposed() -> names.Names:
        return node_names.exposed_metrics(node.get("/metrics").text)

    checks.assert_names_kept(tree, "declared-metrics", node_names.declared_metrics(ROOT))
    # Some gauges are first set after a few seconds. The last assertion names those that have not come.
    released = names.read(tree / "names/metrics.txt")
    with contextlib.suppress(AssertionError):
        wait_until("all metrics are exposed", lambda: not names.missing(released, exposed()), 60)
    checks.assert_names_kept(tree, "metrics", exposed())


def test_rust_blocks_compile_and_run(tree: Path, program: Path) -> None:
    blocks = rust.blocks_to_run(tree)
    assert blocks
    for block in blocks:
        output_of(program, block)


def test_python_blocks_and_examples_have_the_right_types(tree: Path, tmp_path: Path) -> None:
    checks.assert_python_types(tree, checks.CLIENT, tmp_path)


@pytest.mark.parametrize("example", PRINTED_BY_RUST)
def test_rust_example_prints_the_same(program: Path, example: str) -> None:
    assert output_of(program, example).splitlines() == PRINTED_BY_RUST[example]


def test_rust_example_prints_the_description(program: Path) -> None:
    assert "/v1/orders" in json.loads(output_of(program, "openapi"))["paths"]


def test_rust_example_serves_its_own_routes_and_the_shop(program: Path, tmp_path: Path) -> None:
    address = f"127.0.0.1:{free_ports(1)}"
    with (
        started([program, tmp_path, address], ENVIRONMENT | {"PART": "embed_axum"}) as process,
        httpx.Client(base_url=f"http://{address}", timeout=30, trust_env=False) as app,
    ):
        wait_until("the app is ready", lambda: answers(process, app, "/readyz"), 60)
        assert app.post("/guests/hall", content="Ada").json() == 1
        assert app.get("/guests/hall").json() == ["Ada"]
        assert first_order(app)["status"] == "confirmed"
        process.send_signal(signal.SIGINT)
        assert process.wait(timeout=60) == 0


def test_python_shop_takes_an_order(tree: Path, binary: Path, tmp_path: Path) -> None:
    first = free_ports(7)
    environment = installed(binary) | {
        "NODE_PORT": str(first),
        "LINK_PORT": str(first + 3),
        "API_PORT": str(first + 6),
        "DATA_DIR": str(tmp_path),
        "QUORATE_BIN": str(binary),
    }
    with (
        started([tree / "examples/python-shop/run"], environment) as process,
        httpx.Client(base_url=f"http://127.0.0.1:{first + 6}", timeout=60, trust_env=False) as shop,
    ):
        wait_until("the shop has started", lambda: answers(process, shop, "/openapi.json"), 60)
        order = shop.post("/orders", json={"sku": "mug", "quantity": 2}).json()
        wait_until("the order is paid", lambda: shop.get(f"/orders/{order['id']}").json()["status"] == "paid", 60)


@pytest.mark.parametrize("page", follow.PAGES)
def test_page_can_be_followed(
    page: str, tree: Path, binary: Path, request: pytest.FixtureRequest, tmp_path: Path
) -> None:
    """`cargo run` becomes the program that is already built, and Cargo's other commands are left out."""
    environment = installed(binary) | {"TMPDIR": str(tmp_path)}
    built = binary
    if page in follow.ONLINE_PAGES:
        built = request.getfixturevalue("program")
        environment["PART"] = rust.part_name(Path(page))
        (tmp_path / "src").mkdir()
    steps = follow.steps_of(page, tree)
    for step in steps:
        if isinstance(step, Commands):
            step.script = re.sub(r"^cargo run (--quiet )?--", str(built), step.script, flags=re.MULTILINE)
            step.script = re.sub(r"^cargo (new|add|build)\b.*", ":", step.script, flags=re.MULTILINE)
    run_steps(steps, tmp_path, environment)


def installed(binary: Path) -> dict[str, str]:
    """The environment of a reader who has installed the command and the Python client."""
    return ENVIRONMENT | {"VIRTUAL_ENV": sys.prefix, "PATH": f"{binary.parent}:{sys.prefix}/bin:{ENVIRONMENT['PATH']}"}


def output_of(program: Path, part: str) -> str:
    ran = subprocess.run(
        [program], env=ENVIRONMENT | {"PART": part}, stdout=subprocess.PIPE, text=True, timeout=120, check=False
    )
    assert ran.returncode == 0, f"{part} has failed"
    return ran.stdout
