"""The files of `quorate init`."""

import re

import pytest
import tomllib
from harness.processes import output
from lab import contents, nodes


def test_secrets_are_private_and_no_node_has_the_authority_or_the_admin_token(lab):
    lab.init(*nodes(1, 2), "--set=gateway.webhook_secret=whsec_local")
    files = contents(lab)
    secrets = [files[name].strip() for name in ("admin/token", "prometheus/token", "n1/secret")]
    for name, text in files.items():
        if any(secret in text for secret in [*secrets, "PRIVATE KEY", "whsec_local"]):
            assert (lab.files / name).stat().st_mode & 0o077 == 0, name
    for name in ("authority/ca.key", "admin/token"):
        assert [other for other, text in files.items() if files[name].strip() in text] == [name]


def test_each_program_accepts_its_files(lab):
    lab.init("--node=a.1=192.0.2.9", "--node=n10=2001:db8::1", *nodes(1))
    for name in ("a.1", "n10", "n1"):
        assert lab.ask("config", "check", lab.files / name / "node.toml")["valid"]
    assert "WARNING" not in output("haproxy", "-c", "-f", lab.files / "haproxy/haproxy.cfg")
    output("promtool", "check", "config", lab.files / "prometheus/prometheus.yml")
    for name in ("haproxy/haproxy.cfg", "prometheus/prometheus.yml"):
        assert "[2001:db8::1]:8080" in contents(lab)[name]


def test_added_node_gets_the_settings_and_nothing_is_overwritten(lab):
    first = [*nodes(1, 2, 3), "--set=storage.state_engine=sled", "--set=node.zone=near"]
    lab.init(*first)
    assert lab.init(*first)["written"] == []
    with (lab.files / "haproxy/haproxy.cfg").open("a") as file:
        file.write("# edited\n")
    before = contents(lab)
    lab.init(*nodes(4), "--set=node.owner_priority=0")
    after = contents(lab)
    assert {name for name in before if before[name] != after[name]} == {
        "cluster.toml",
        "admin/env",
        "prometheus/prometheus.yml",
    }
    assert "server n4 192.0.2.4:8080 track nodes/n4" in after["haproxy/haproxy.cfg.new"]
    old, new = (tomllib.loads(after[f"{name}/node.toml"]) for name in ("n1", "n4"))
    assert new["node"]["seeds"] == old["node"]["seeds"]
    assert (new["node"]["owner_priority"], new["node"].get("zone")) == (0, None)
    assert new["storage"] == {"state_engine": "sled"}
    assert new | {"node": None} == old | {"node": None}


def test_deleted_certificate_is_renewed_and_a_lost_authority_is_not(lab):
    lab.init(*nodes(1))
    pair = ["n1/node.key", "n1/node.crt"]
    for name in pair:
        (lab.files / name).unlink()
    assert lab.init()["written"] == pair
    (lab.files / "authority/ca.key").unlink()
    before = contents(lab)
    assert "ca.key" in lab.run("init", lab.files, *nodes(2)).stderr
    assert contents(lab) == before


@pytest.mark.parametrize(
    ("arguments", "words"),
    [
        (["--node=n2"], "NAME=HOST"),
        (["--node=n2=192.0.2.2:7101"], "without a port"),
        (["--node=n2=192.0.2.300"], "IP address"),
        (["--node=n2=a\nb"], "host name"),
        (["--node=admin=a"], "another one"),
        (["--node=n2=localhost"], "loopback"),
        (["--node=..=a"], "another one"),
        (["--node=n1=192.0.2.2"], "conflicts"),
        (["--node=n2=192.0.2.1"], "conflicts"),
        (["--set=cluster.shard=3"], "did you mean"),
        (["--set=cluster.replication_factor=2"], "replication_factor"),
        (["--set=cluster.secret=0123456789abcdef"], "itself"),
    ],
)
def test_bad_input_changes_nothing(lab, arguments, words):
    for _ in ("a new cluster", "an existing one"):
        before = contents(lab)
        refused = lab.run("init", lab.files, *nodes(1), *arguments)
        assert (refused.returncode, words in refused.stderr) == (2, True), refused.stderr
        assert contents(lab) == before
        lab.init(*nodes(1))


def test_first_run_names_the_missing_gateway_the_missing_backups_and_the_shards(lab):
    said = lab.run("init", lab.files, *nodes(1, 2, 3, 4)).stdout
    for words in ("Card payments are refused", "sandbox", "--config FILE"):
        assert words in said
    for words in ("No backup", "--set backup.to=", "6 shards", "--set cluster.shards="):
        assert words in said
    assert lab.init()["notes"] == []
    chosen = ["gateway.kind=http", "gateway.base_url=http://127.0.0.1:9", "gateway.api_key=k", "backup.to=s3://b/p"]
    flags = [f"--set={setting}" for setting in [*chosen, "cluster.shards=12"]]
    (note,) = lab.ask("init", lab.folder / "chosen", *nodes(1), *flags)["notes"]
    assert "12 shards" in note


@pytest.mark.parametrize(
    ("store", "lines"),
    [
        ("s3://shop-backups/quorate", []),
        ("/mnt/shop/", ["ReadWritePaths=-/mnt/shop"]),
        ('/mnt/100% "safe"', ['ReadWritePaths="-/mnt/100%% \\"safe\\""']),
        ("/var/tmp/b", ["ReadWritePaths=-/var/tmp/b", "BindPaths=-/var/tmp/b"]),
        ("/home/b", ["ReadWritePaths=-/home/b", "ProtectHome=tmpfs", "BindPaths=-/home/b"]),
    ],
)
def test_unit_may_write_only_to_the_folder_of_backups(lab, store, lines):
    lab.init(*nodes(1), f"--set=backup.to={store}")
    service = contents(lab)["n1/quorate.service"].split("[Service]")[1].split("[Install]")[0]
    assert re.findall(r"^(?:\w+Paths=|ProtectHome=tmpfs).*", service, re.MULTILINE) == lines
