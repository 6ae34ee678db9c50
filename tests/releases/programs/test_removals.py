"""The checks fail when a documented name disappears. Each test removes one from a copy of today's interface."""

import shutil
from pathlib import Path

import httpx
import pytest

import checks
import node_names
import python_names
import rust
from releases import ROOT

# A private item hides the one that a glob would export.
HIDING_CRATE = """
pub use real::*;
pub mod cluster {
    pub use real::cluster::*;
    struct FeedSettings;
}
pub mod shop {
    pub use real::shop::*;
    pub mod gateway {
        pub use real::shop::gateway::*;
        struct PaymentGateway;
    }
}
"""


def test_rust_names_of_a_block_and_of_prose(tree: Path, crates: dict[str, Path], tmp_path: Path) -> None:
    (tmp_path / "hiding.rs").write_text(HIDING_CRATE)
    hiding = rust.rustc(tmp_path / "hiding.rs", {"real": crates["quorate"]}, tmp_path / "libhiding.rlib")
    with pytest.raises(AssertionError, match="`FeedSettings` is private") as failure:
        rust.compile_program(tree, crates | {"quorate": hiding}, tmp_path)
    failure.match("`PaymentGateway` is private")


def test_python_names_of_a_block_and_of_prose(tree: Path, tmp_path: Path) -> None:
    client = shutil.copytree(checks.CLIENT / "quorate_client", tmp_path / "src/quorate_client").parent
    replace(client, "*.py", "def workflow(", "def flow(")
    replace(client, "*.py", "def undo_payment(", "def undo(")
    with pytest.raises(AssertionError, match='has no attribute "workflow"'):
        checks.assert_python_types(tree, client, tmp_path)
    with pytest.raises(AssertionError, match=r"Quorate\.orders: undo_payment"):
        checks.assert_names_kept(tree, "python", python_names.reachable(client))


def test_a_route_and_a_field(tree: Path, node: httpx.Client) -> None:
    description = node.get("/openapi.json").json()
    del description["paths"]["/v1/orders"]["get"]
    del description["components"]["schemas"]["Stock"]["properties"]["on_hand"]
    with pytest.raises(AssertionError, match="GET /v1/orders\n") as failure:
        checks.assert_names_kept(tree, "routes", node_names.routes(description))
    failure.match(r"GET /v1/inventory/\{sku\} 200: \.on_hand\n")


def test_a_flag_and_a_key(tree: Path, binary: Path, tmp_path: Path) -> None:
    changed = tmp_path / "quorate"
    renames = "s/--cluster-port/--port/; s/cluster.shards/cluster.parts/"
    changed.write_text(f"#!/bin/sh\n'{binary}' \"$@\" | sed '{renames}'")
    changed.chmod(0o755)
    with pytest.raises(AssertionError, match="quorate dev: --cluster-port"):
        checks.assert_names_kept(tree, "flags", node_names.flags(changed))
    with pytest.raises(AssertionError, match="cluster: shards"):
        checks.assert_names_kept(tree, "keys", node_names.keys(changed))


def test_metrics_and_a_label(tree: Path, node: httpx.Client, tmp_path: Path) -> None:
    changed = node.get("/metrics").text.replace("quorate_build_info", "quorate_build").replace('status="', 'code="')
    with pytest.raises(AssertionError, match="quorate_build_info\n") as failure:
        checks.assert_names_kept(tree, "metrics", node_names.exposed_metrics(changed))
    failure.match("quorate_http_requests_total: status")

    # Without the code that uses it, a declaration does not count.
    shutil.copytree(ROOT / "crates/telemetry/src", tmp_path / "crates/telemetry/src")
    with pytest.raises(AssertionError, match="declared: quorate_backup_pause_seconds"):
        checks.assert_names_kept(tree, "declared-metrics", node_names.declared_metrics(tmp_path))


def test_a_grpc_field(tree: Path, tmp_path: Path) -> None:
    proto = shutil.copytree(ROOT / "proto", tmp_path / "proto")
    replace(proto, "*.proto", "string lease_token", "string token")
    with pytest.raises(AssertionError, match="lease_token"):
        checks.assert_grpc_kept(tree, proto)


def replace(folder: Path, pattern: str, old: str, new: str) -> None:
    files = [file for file in folder.rglob(pattern) if old in file.read_text()]
    assert files, f"no file has {old}"
    for file in files:
        file.write_text(file.read_text().replace(old, new))
