"""The examples of the releases compile against today's libraries, and do what they did."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import httpx
import pytest
from harness.ports import free_ports
from harness.processes import started
from harness.waiting import wait_until

from conftest import ROOT, TARGET
from examples import HERE, PROGRAMS, RELEASES, files_to_check
from processes import ENVIRONMENT, answers, first_order


def each_version_of(example: str) -> pytest.MarkDecorator:
    """Runs a test for each release that has added or changed an example."""
    releases = [path.parts[0] for path in PROGRAMS if path.match(f"examples/{example}")]
    assert releases, f"no release has {example}"
    return pytest.mark.parametrize("release", releases)


def python_files(work: Path, release: str) -> list[Path]:
    # The block for gRPC needs generated code. buf checks the files that it comes from.
    blocks = [file for file in files_to_check(work, f"{release}/blocks/*.py") if "import grpc" not in file.read_text()]
    return blocks + files_to_check(work, f"{release}/examples/python-*/*.py")


@pytest.fixture(scope="module")
def program(prepared):
    """All Rust examples and blocks as one program."""
    command = ["cargo", "test", "--locked", "--test=released", "--no-run", "--message-format=json-render-diagnostics"]
    messages = map(json.loads, subprocess.check_output(command, cwd=ROOT).splitlines())
    [built] = (message for message in messages if message.get("target", {}).get("name") == "released")
    return built["executable"]


def output_of(program, example, **settings):
    return subprocess.check_output(
        [program], env={**ENVIRONMENT, **settings, "EXAMPLE": example}, text=True, timeout=120
    )


@each_version_of("counter.rs")
def test_the_counter_counts(program, release):
    assert output_of(program, f"{release}/counter").splitlines() == [
        "asked through node 0: 1",
        "asked through node 1: 2",
        "asked through node 2: 3",
        "adding nothing: rejected: adding 0 changes nothing",
    ]


@each_version_of("send_email.rs")
def test_mails_are_sent_or_given_up(program, release):
    assert output_of(program, f"{release}/send_email").splitlines() == [
        "server: mail to ada@example.org is put off",
        "ada: 250 sent to ada@example.org, mails so far: 1",
        "nobody: given up: 550 no such mailbox",
        "dead letter of guest/nobody: 550 no such mailbox",
        "dead letters left: 0",
    ]


@each_version_of("embed_axum.rs")
def test_an_embedded_node_serves_its_own_routes_and_the_shop(program, release, tmp_path):
    address = f"127.0.0.1:{free_ports(1)}"
    with (
        started([program, tmp_path, address], {**ENVIRONMENT, "EXAMPLE": f"{release}/embed_axum"}) as process,
        httpx.Client(base_url=f"http://{address}", timeout=30, trust_env=False) as app,
    ):
        wait_until("the app is ready", lambda: answers(process, app, "/readyz"), 60)
        assert app.post("/guests/hall", content="Ada").json() == 1
        assert app.get("/guests/hall").json() == ["Ada"]
        assert first_order(app)["status"] == "confirmed"
        process.send_signal(signal.SIGINT)
        assert process.wait(timeout=60) == 0


def test_stocks_take_commands_by_their_old_paths(program):
    *_, result = output_of(program, "4fdab28/hot_owner", WORKERS="2", SECONDS="1", ROUNDS="1").splitlines()
    assert result.split()[0] == "1", "each reservation of the one round has succeeded"


@each_version_of("ractor_actors.rs")
def test_ractor_actors_and_entities_call_each_other(program, release):
    assert output_of(program, f"{release}/ractor_actors").splitlines() == [
        "Ada is admitted: badge 1 for Ada",
        "Grace is admitted: badge 2 for Grace",
        "Alan is turned away",
    ]


@each_version_of("openapi.rs")
def test_the_description_is_printed(program, release):
    assert "/v1/orders" in json.loads(output_of(program, f"{release}/openapi"))["paths"]


@pytest.mark.parametrize("release", [release for release in RELEASES if python_files(HERE, release)])
def test_python_examples_pass_the_type_checker(prepared, release):
    # Fragments leave out bodies and annotations.
    options = ["--strict", "--allow-untyped-defs", "--disable-error-code=empty-body", "--config-file="]
    command = [sys.executable, "-m", "mypy", *options, f"--cache-dir={TARGET}/released/mypy"]
    subprocess.run([*command, *python_files(prepared, release)], cwd=prepared, check=True)


@each_version_of("python-shop")
def test_the_python_shop_takes_an_order(binary, release, tmp_path):
    first = free_ports(7)
    environment = {
        **ENVIRONMENT,
        "NODE_PORT": str(first),
        "LINK_PORT": str(first + 3),
        "API_PORT": str(first + 6),
        "DATA_DIR": str(tmp_path),
        "QUORATE_BIN": str(binary),
        "VIRTUAL_ENV": sys.prefix,
        "PATH": f"{sys.prefix}/bin:{ENVIRONMENT['PATH']}",
    }
    with (
        started([HERE / release / "examples/python-shop/run"], environment) as process,
        httpx.Client(base_url=f"http://127.0.0.1:{first + 6}", timeout=60, trust_env=False) as shop,
    ):
        wait_until("the shop has started", lambda: answers(process, shop, "/openapi.json"), 60)
        order = shop.post("/orders", json={"sku": "mug", "quantity": 2}).json()
        wait_until("the order is paid", lambda: shop.get(f"/orders/{order['id']}").json()["status"] == "paid", 60)
