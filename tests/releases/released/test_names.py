"""No public name of a release has disappeared, and each check notices one that has."""

import contextlib
import shutil
import subprocess
import sys
from pathlib import Path

import griffe
import pytest
from harness.waiting import wait_until

import names
import node_names
import processes
from conftest import ROOT

HERE = Path(__file__).parent
CLIENT = ROOT / "clients/python/src"
# The stubs of a release have no values, and the types are checked with its examples.
HARMLESS = {griffe.BreakageKind.ATTRIBUTE_CHANGED_VALUE, griffe.BreakageKind.PARAMETER_CHANGED_DEFAULT}


def recorded(pattern):
    """Runs a test for each release that has such a file."""
    paths = sorted(HERE.glob(f"*/{pattern}"))
    assert paths, f"no release has {pattern}"
    return pytest.mark.parametrize("released", paths, ids=lambda path: str(path.relative_to(HERE)))


def assert_kept(released, today):
    missing = names.missing(names.read(released), today)
    assert not missing, "these have disappeared; keep them as deprecated names:\n" + "\n".join(missing)


@recorded("names/flags.txt")
def test_commands_and_flags_are_kept(released, binary):
    assert_kept(released, node_names.flags(binary))


@recorded("names/keys.txt")
def test_configuration_keys_are_kept(released, binary):
    assert_kept(released, node_names.keys(binary))


@recorded("cluster-config/*.toml")
def test_configuration_files_are_accepted(released, binary):
    subprocess.run([binary, "config", "check", released], env=processes.ENVIRONMENT, check=True)


@recorded("names/routes.txt")
def test_routes_and_fields_are_kept(released, node):
    assert_kept(released, node_names.routes(node.get("/openapi.json").json()) | node_names.pages(node))


@recorded("names/metrics.txt")
def test_exposed_metrics_and_their_labels_are_kept(released, node):
    def exposed():
        return node_names.exposed_metrics(node.get("/metrics").text)

    # Some gauges are first set after a few seconds. The second assertion names what has not come.
    with contextlib.suppress(AssertionError):
        wait_until("all metrics are exposed", lambda: not names.missing(names.read(released), exposed()), 60)
    assert_kept(released, exposed())


@recorded("names/declared-metrics.txt")
def test_declared_metrics_are_kept(released):
    assert_kept(released, node_names.declared_metrics(ROOT))


def put_back_moved(old, new):
    """griffe does not compare an object that has become an alias, so this replaces each such alias by its target."""
    for name, member in old.members.items():
        if member.is_alias or not member.is_public or name not in new.members:
            continue
        if new.members[name].is_alias:
            new.members[name] = new.members[name].final_target
        put_back_moved(member, new.members[name])


def python_breakages(released, today):
    old, new = (
        griffe.load("quorate_client", search_paths=[path], allow_inspection=False) for path in (released, today)
    )
    put_back_moved(old, new)
    found = griffe.find_breaking_changes(old, new)
    return [f"{breakage.obj.path}: {breakage.kind.value}" for breakage in found if breakage.kind not in HARMLESS]


@recorded("python")
def test_python_names_are_kept(released):
    assert python_breakages(released, CLIENT) == []


def grpc_breakages(released, today):
    buf = Path(sys.executable).with_name("buf")
    result = subprocess.run([buf, "breaking", today, "--against", released], capture_output=True, text=True)
    # 100 is the exit code for findings.
    assert result.returncode in (0, 100), result.stderr
    return result.stdout.splitlines()


@recorded("proto")
def test_grpc_services_and_fields_are_kept(released):
    assert grpc_breakages(released, ROOT / "proto") == []


def replace(file, old, new):
    text = file.read_text()
    assert old in text
    file.write_text(text.replace(old, new))


def test_a_route_and_a_field_that_disappear_are_noticed(node):
    description = node.get("/openapi.json").json()
    released = node_names.routes(description)
    del description["paths"]["/v1/orders"]["get"]
    del description["components"]["schemas"]["Stock"]["properties"]["on_hand"]
    missing = names.missing(released, node_names.routes(description))
    assert {"GET /v1/orders", "GET /v1/inventory/{sku} 200: .on_hand"} <= set(missing)


def test_a_flag_and_a_key_that_disappear_are_noticed(binary, tmp_path):
    changed = tmp_path / "quorate"
    changed.write_text(
        f"#!/bin/sh\n'{binary}' \"$@\" | sed 's/--cluster-port/--port/; s/cluster.shards/cluster.parts/'"
    )
    changed.chmod(0o755)
    assert names.missing(node_names.flags(binary), node_names.flags(changed)) == ["quorate dev: --cluster-port"]
    assert names.missing(node_names.keys(binary), node_names.keys(changed)) == ["cluster: shards"]


def test_metrics_and_a_label_that_disappear_are_noticed(node, tmp_path):
    text = node.get("/metrics").text
    changed = text.replace("quorate_build_info", "quorate_build").replace('status="', 'code="')
    missing = names.missing(node_names.exposed_metrics(text), node_names.exposed_metrics(changed))
    assert missing == ["quorate_build_info", "quorate_http_requests_total: status"]

    # Without the code that uses it, a declaration does not count.
    shutil.copytree(ROOT / "crates/telemetry/src", tmp_path / "crates/telemetry/src")
    missing = names.missing(node_names.declared_metrics(ROOT), node_names.declared_metrics(tmp_path))
    assert "declared: quorate_backup_pause_seconds" in missing


@recorded("python")
def test_a_python_name_that_disappears_is_noticed(released, tmp_path):
    shutil.copytree(CLIENT / "quorate_client", tmp_path / "quorate_client")
    replace(tmp_path / "quorate_client/tasks/task.py", "def apply_async(", "def apply_later(")
    assert any("apply_async: Public object was removed" in found for found in python_breakages(released, tmp_path))


@recorded("proto")
def test_a_grpc_field_that_disappears_is_noticed(released, tmp_path):
    shutil.copytree(ROOT / "proto", tmp_path / "proto")
    replace(tmp_path / "proto/quorate/v1/tasks.proto", "string lease_token", "string token")
    assert any("lease_token" in found for found in grpc_breakages(released, tmp_path / "proto"))
