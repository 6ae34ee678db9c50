"""Later runs of `quorate init` on its directory."""

import json
import re
import shutil

import pytest
import tomllib
from harness.processes import output
from lab import BINARY, contents, nodes

CERTIFICATES = ["n1/node.crt", "n1/https.crt", "haproxy/https.pem"]


def edit(lab, name, old, new):
    file = lab.files / name
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def settings(folder, name):
    return tomllib.loads((folder / name / "node.toml").read_text())


def names_in(certificate):
    text = output("openssl", "x509", "-noout", "-ext", "subjectAltName", "-in", certificate)
    return set(re.findall(r"(?:DNS|IP Address):([^,\s]+)", text))


def files_with(lab, host):
    texts = {name for name, text in contents(lab).items() if host in text}
    return texts | {
        name for name in contents(lab) if re.search("https.(crt|pem)", name) and host in names_in(lab.files / name)
    }


def changed_since(lab, before):
    return {name for name, text in contents(lab).items() if before.get(name) != text}


def assert_complete(lab):
    done = lab.run("init", lab.files)
    assert (done.returncode, "is complete" in done.stdout, done.stderr) == (0, True, "")
    for file in lab.files.glob("*/node.toml"):
        assert lab.ask("config", "check", file)["valid"]


def assert_problem(lab, code, *words):
    done = lab.run("init", lab.files)
    assert (done.returncode, "complete" in done.stdout) == (code, False), done.stderr
    assert any(all(word in line for word in words) for line in done.stderr.splitlines()), done.stderr


@pytest.mark.parametrize("how", ["flag", "edit", "both"])
def test_moved_node_has_its_new_host_in_every_file(lab, how):
    lab.init(*nodes(1, 2, 3))
    with_old_host = files_with(lab, "192.0.2.3")
    before = contents(lab)
    if how != "flag":
        edit(lab, "cluster.toml", 'host = "192.0.2.3"', 'host = "192.0.2.4"')
    said = lab.run("init", lab.files, *([] if how == "edit" else ["--move=n3=192.0.2.4"])).stdout
    assert (files_with(lab, "192.0.2.3"), files_with(lab, "192.0.2.4")) == (set(), with_old_host)
    assert changed_since(lab, before) == with_old_host | {"n3/https.key"}
    for words in ("folder n3 to 192.0.2.4", "--replace", "n1/node.toml", "haproxy/haproxy.cfg", "prometheus.yml"):
        assert words in said
    assert lab.init("--move=n3=192.0.2.4")["written"] == []
    assert_complete(lab)


def test_two_nodes_can_swap_their_hosts(lab):
    lab.init(*nodes(1, 2))
    lab.init("--move=n1=192.0.2.2", "--move=n2=192.0.2.1")
    assert names_in(lab.files / "n1/https.crt") == {"192.0.2.2", "localhost", "127.0.0.1"}
    assert settings(lab.files, "n1")["node"]["listen"] == "192.0.2.2:7101"
    assert_complete(lab)


def test_moved_founder_has_the_added_nodes_as_seeds(lab):
    lab.init(*nodes(1))
    lab.init(*nodes(2, 3))
    assert settings(lab.files, "n2")["node"]["seeds"] == ["192.0.2.1:7101", "192.0.2.3:7101"]
    lab.init("--move=n1=192.0.2.4")
    assert settings(lab.files, "n1")["node"]["seeds"] == ["192.0.2.4:7101", "192.0.2.2:7101", "192.0.2.3:7101"]


def test_move_keeps_edits_and_warns_until_an_edited_list_is_corrected(lab):
    lab.init(*nodes(1, 2))
    edit(lab, "n2/node.toml", 'listen = "192.0.2.2:7101"', "listen = '0.0.0.0:7101' # NAT\nzone = 'b'")
    edit(lab, "haproxy/haproxy.cfg", "retries 2", "retries 1")
    (problem,) = lab.init("--move=n2=192.0.2.4")["problems"]
    assert "haproxy.cfg.new" in problem
    assert "listen = '0.0.0.0:7101' # NAT\nzone = 'b'" in contents(lab)["n2/node.toml"]
    assert settings(lab.files, "n2")["node"]["http"] == "192.0.2.4:8080"
    assert_problem(lab, 0, "haproxy.cfg", "192.0.2.2:8080")
    edit(lab, "haproxy/haproxy.cfg", "server n2 192.0.2.2", "# server n2 192.0.2.4")
    assert_complete(lab)
    assert "haproxy/haproxy.cfg.new" not in contents(lab)


def test_removed_node_is_in_no_file_and_its_data_stays(lab):
    lab.init(*nodes(1, 2, 3, 4))
    (lab.files / "n4/data").write_text("orders")
    said = lab.run("init", lab.files, "--remove=n1", "--remove=n4").stdout
    assert "quorate remove n1" in said
    assert files_with(lab, "192.0.2.1") == files_with(lab, "192.0.2.4") == set()
    assert not (lab.files / "n1").exists()
    assert [name for name in contents(lab) if name.startswith("n4")] == ["n4/data"]
    assert_complete(lab)


@pytest.mark.parametrize(("age", "code", "words"), [("-340d", 0, "expires at"), ("-366d", 1, "expired at")])
def test_old_certificates_are_named_and_renewed_by_the_same_authority(lab, age, code, words):
    output("faketime", "-f", age, BINARY, "init", lab.files, *nodes(1))
    for name in CERTIFICATES:
        assert_problem(lab, code, name, words, "--renew")
    before = contents(lab)
    said = lab.run("init", lab.files, "--renew").stdout
    assert changed_since(lab, before) == {*CERTIFICATES, "n1/node.key", "n1/https.key"}
    assert all(name in said for name in changed_since(lab, before))
    for name in CERTIFICATES:
        output("openssl", "verify", "-CAfile", lab.files / "admin/ca.crt", lab.files / name)
        output("openssl", "x509", "-checkend", str(364 * 86400), "-in", lab.files / name)
    assert_complete(lab)


def test_renewal_keeps_added_names_and_the_certificate_of_another_authority(lab):
    lab.init(*nodes(1))
    lab.ask("certs", "https", "192.0.2.1", "shop.example", "--dir", lab.files / "authority")
    for name in ("https.crt", "https.key"):
        (lab.files / "authority" / name).replace(lab.files / "n1" / name)
    pem = lab.files / "haproxy/https.pem"
    key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", pem]
    output("openssl", "req", "-x509", *key, "-subj", "/CN=public", "-days", "90", "-out", pem)
    public = pem.read_text()
    (problem,) = lab.init("--renew")["problems"]
    assert ("https.pem is from another authority" in problem, pem.read_text()) == (True, public)
    assert "shop.example" in names_in(lab.files / "n1/https.crt")
    assert_complete(lab)


def test_renewal_finishes_a_change_of_the_authority(lab):
    lab.init(*nodes(1))
    lab.ask("certs", "init", "--dir", lab.folder / "new")
    shutil.copy(lab.folder / "new/ca.key", lab.files / "authority")
    for folder in ("authority", "admin", "haproxy", "prometheus"):
        shutil.copy(lab.folder / "new/ca.crt", lab.files / folder)
    assert_problem(lab, 0, "n1/ca.crt lacks")
    shutil.copy(lab.folder / "new/ca.crt", lab.files / "n1")
    assert_problem(lab, 0, "n1/node.crt", "another authority", "--renew")
    lab.init("--renew")
    assert_complete(lab)


@pytest.mark.parametrize(
    ("name", "text", "code", "words"),
    [
        ("admin/token", None, 0, "missing"),
        ("prometheus/token", "another-token-than-before", 0, "another token"),
        ("n1/node.key", None, 1, "--renew"),
        ("n1/https.crt", "damaged", 1, "--renew"),
        ("n1/node.toml", "[node", 1, "n1/node.toml"),
        ("n1/node.toml", "[backup]\nevery = '1h'", 0, "`backup.every`"),
        ("n1/node.toml", "[outbound]\nca_file = '{config_dir}/bank.crt'", 0, "n1/bank.crt is missing"),
    ],
)
def test_directory_with_a_wrong_file_is_not_complete(lab, name, text, code, words):
    lab.init(*nodes(1))
    (lab.files / name).unlink()
    if text:
        (lab.files / name).write_text(text)
    before = contents(lab)
    assert_problem(lab, code, name, words)
    assert contents(lab) == before


@pytest.mark.parametrize("rotated", [["authority"], ["n1", "n2"], ["authority", "n1", "n2"]])
def test_new_node_gets_the_current_secret(lab, rotated):
    lab.init(*nodes(1, 2))
    for folder in rotated:
        (lab.files / folder / "secret").write_text("the-secret-after-the-rotation\n")
    problems = lab.init(*nodes(3))["problems"]
    assert contents(lab)["n3/secret"] == "the-secret-after-the-rotation\n"
    for folder in {"authority", "n1", "n2"} - set(rotated):
        assert f"{folder}/secret" in problems[0].split("differs")[0]
        (lab.files / folder / "secret").unlink()
    lab.init()
    assert len({text for name, text in contents(lab).items() if name.endswith("secret")}) == 1
    assert_complete(lab)


def test_setting_changes_on_all_nodes_and_in_their_units(lab):
    lab.init(*nodes(1, 2), "--set=backup.to=/home/old")
    edit(lab, "n1/node.toml", "[backup]", "[backup] # nightly")
    edit(lab, "n1/quorate.service", "RestartSec=2", "RestartSec=9")
    lab.init("--set=backup.to=/mnt/new", "--set=backup.every=6h", "--set=storage.purge_after=3days")
    for name in ("n1", "n2"):
        assert settings(lab.files, name)["backup"] == {"to": "/mnt/new", "every": "6h"}
        assert settings(lab.files, name)["storage"] == {"purge_after": "3days"}
        assert re.findall(r"\w+Paths=.*", contents(lab)[f"{name}/quorate.service"]) == ["ReadWritePaths=-/mnt/new"]
    assert "# nightly" in contents(lab)["n1/node.toml"]
    assert "RestartSec=9" in contents(lab)["n1/quorate.service"]
    assert_complete(lab)


def test_key_from_the_environment_is_needed_only_when_the_gateway_is_chosen(lab):
    flags = [*nodes(1), "--set=gateway.kind=stripe", "--set=gateway.base_url=http://127.0.0.1:9"]
    assert "gateway.api_key" in lab.run("init", lab.files, *flags).stderr
    lab.variables["QUORATE__GATEWAY__API_KEY"] = "sk_test_local"
    lab.init(*flags)
    assert "QUORATE__GATEWAY__API_KEY" not in lab.variables
    lab.init("--renew")
    lab.ask("init", lab.folder / "new", "--like", lab.files, *nodes(2))
    assert "api_key" not in contents(lab)["n1/node.toml"] + (lab.folder / "new/n2/node.toml").read_text()


def test_empty_setting_is_refused(lab):
    lab.init("--node=n1=a.test", "--set=backup.to=/srv/b")
    assert "`backup.to` (--set) is empty" in lab.run("init", lab.files, "--set=backup.to=").stderr


def test_balancer_that_can_hide_an_unknown_outcome_is_named(lab):
    lab.init("--node=n1=a.test")
    balancer = lab.files / "haproxy/haproxy.cfg"
    balancer.write_text(balancer.read_text().replace("backend keyed", "backend other"))
    assert "haproxy.cfg differs from this release's text" in str(lab.init()["problems"])
    assert "backend keyed" in (lab.files / "haproxy/haproxy.cfg.new").read_text()


def test_directory_of_the_first_release_is_brought_up_to_date(lab):
    lab.init("--node=n1=a.test", "--set=backup.to=/srv/b")
    edit(lab, "haproxy/haproxy.cfg", " init-addr last,libc,none", "")
    unit = lab.files / "n1/quorate.service"
    unit.write_text(re.sub(r"# The folder in .*\n.*\n\n", "", unit.read_text()))
    answer = lab.init()
    assert (answer["written"], answer["problems"]) == (["n1/quorate.service", "haproxy/haproxy.cfg"], [])
    assert_complete(lab)


def test_directory_without_a_gateway_keeps_the_sandbox(lab):
    lab.init(*nodes(1))
    assert settings(lab.files, "n1")["gateway"] == {"kind": "none"}
    edit(lab, "n1/node.toml", '[gateway]\nkind = "none"\n', "")
    edit(lab, "cluster.toml", '"gateway.kind" = "none"\n', "")
    lab.init()
    lab.init(*nodes(2))
    assert ["gateway" in settings(lab.files, name) for name in ("n1", "n2")] == [False, False]
    lab.ask("init", lab.folder / "new", "--like", lab.files, *nodes(1))
    assert settings(lab.folder / "new", "n1")["gateway"] == {"kind": "sandbox"}


def test_successor_has_the_settings_authority_and_tokens_but_another_secret(lab):
    first = ["--set=backup.to=/srv/b", "--set=node.zone=a", "--set=node.http=192.0.2.1:8080", "--balancer=shop.example"]
    lab.init(*nodes(1), *first)
    edit(lab, "n1/node.toml", "[gateway]", "[gateway]\nwebhook_secret = 'whsec_local'")
    edit(lab, "n1/node.toml", "[node]", "[node]\nreplace = true")
    before = contents(lab)
    new = lab.folder / "new"
    assert lab.ask("init", new, "--like", lab.files, "--node=n1=192.0.2.4", *nodes(2))["problems"] == []
    assert contents(lab) == before
    assert settings(new, "n2") | {"node": None} == settings(lab.files, "n1") | {"node": None}
    own = settings(new, "n1")["node"]
    assert (own["zone"], "replace" in own, "192.0.2.1" in json.dumps(own)) == ("a", False, False)
    for name in ("admin/ca.crt", "admin/token", "prometheus/token", "n1/secret"):
        assert ((new / name).read_text() == before[name]) == (name != "n1/secret")
    assert "shop.example" in names_in(new / "haproxy/https.pem")


def test_successor_needs_a_choice_if_the_old_files_disagree(lab):
    lab.init(*nodes(1), "--set=backup.to=/srv/a")
    edit(lab, "n1/node.toml", "/srv/a", "/srv/b")
    new = lab.folder / "new"
    refused = lab.run("init", new, "--like", lab.files, *nodes(1))
    assert (refused.returncode, "`backup.to`" in refused.stderr, new.exists()) == (2, True, False)
    lab.ask("certs", "init", "--dir", new / "authority")
    lab.ask("init", new, "--like", lab.files, *nodes(1), "--set=backup.to=/srv/c")
    assert settings(new, "n1")["backup"]["to"] == "/srv/c"
    assert (new / "n1/ca.crt").read_text() != contents(lab)["n1/ca.crt"]


def test_bad_change_is_refused_and_changes_nothing(lab):
    for flag in ("--renew", "--remove=n1", f"--like={lab.folder}"):
        refused = lab.run("init", lab.files, flag)
        assert (refused.returncode, "no cluster.toml" in refused.stderr, lab.files.exists()) == (2, True, False)
    lab.init(*nodes(1, 2))
    before = contents(lab)
    for arguments, words in [
        (["--node=n2=192.0.2.4"], "--move n2=192.0.2.4"),
        (["--move=n3=192.0.2.4"], "no node n3"),
        (["--move=n2=192.0.2.1"], "conflicts"),
        (["--move=n2=localhost"], "loopback"),
        (["--move=n2=192.0.2.4", "--remove=n2"], "twice"),
        (["--remove=n3"], "no node n3"),
        (["--remove=authority"], "another one"),
        (["--remove=n1", "--remove=n2"], "last node"),
        (["--like", lab.files, *nodes(3)], "new directory"),
        (["--set=backup.to=/srv", *nodes(3)], "without --node"),
        (["--set=cluster.replication_factor=2"], "replication_factor"),
    ]:
        refused = lab.run("init", lab.files, *arguments)
        assert (refused.returncode, words in refused.stderr) == (2, True), refused.stderr
        assert contents(lab) == before
