//! The mirror and `psql` get the same certificates. docs/operate/sql.md lists the cases in which they differ.

use super::connections::Clients;
use crate::{
    mirrored::try_once_with,
    postgres::{OLDEST, PASSWORD, programs_of, succeed},
};
use std::{fs, process::Command};

const RSA: &str = "rsa:2048";
/// These keys are generated much faster.
const CURVE: &str = "ec -pkeyopt ec_paramgen_curve:prime256v1";
const AUTHORITY: &str = "basicConstraints=critical,CA:TRUE";
const SERVER: &str = "subjectAltName=DNS:db.example";

impl Clients {
    fn openssl(&self, words: &str) -> String {
        let done = succeed(Command::new("openssl").current_dir(self.home()).args(words.split(' ')));
        done.unwrap_or_else(|error| panic!("this test needs `openssl {words}`: {error}"))
    }

    fn self_sign(&self, file: &str, key: &str, name: &str) {
        self.openssl(&format!(
            "req -new -x509 -days 2 -nodes -text -newkey {key} -out {file}.crt -keyout {file}.key -subj /CN={name}"
        ));
    }

    /// Without extensions, the certificate has version 1. OpenSSL 3.2 no longer makes those, so an older one signs.
    fn sign(&self, file: &str, name: &str, issuer: &str, extensions: &str) {
        self.openssl(&format!("req -new -nodes -newkey {CURVE} -out {file}.csr -keyout {file}.key -subj /CN={name}"));
        let words = format!(
            "x509 -req -in {file}.csr -text -days 2 -CA {issuer}.crt -CAkey {issuer}.key -CAcreateserial -out {file}.crt"
        );
        let mut old = Command::new(programs_of(OLDEST).join("openssl"));
        old.current_dir(self.home()).args(words.split(' '));
        if !extensions.is_empty() {
            old.args(["-extfile", &self.write("extensions", 0o600, extensions)]);
        }
        succeed(&mut old).expect("signing");
    }

    /// Lets the server show these certificates, with the key of the first.
    async fn serve(&self, chain: &[&str]) {
        let bundle = self.write("bundle", 0o600, self.bundle(chain));
        self.postgres.require_tls(bundle.as_ref(), &self.home().join(format!("{}.key", chain[0]))).await;
    }

    fn bundle(&self, certificates: &[&str]) -> Vec<u8> {
        certificates.iter().flat_map(|file| self.read(&format!("{file}.crt"))).collect()
    }

    fn read(&self, file: &str) -> Vec<u8> {
        fs::read(self.home().join(file)).expect("the file")
    }

    /// The server under the name `db.example`. `~` in the parameters stands for the home directory.
    fn to(&self, parameters: &str) -> String {
        let (port, parameters) = (self.postgres.port, parameters.replace('~', &self.home().display().to_string()));
        format!("password={PASSWORD} host=db.example hostaddr=127.0.0.1 port={port} user=shop {parameters}")
    }

    /// Each case has parameters, and words of the mirror's error unless both clients connect.
    async fn check(&self, cases: &[(&str, Option<&str>)]) {
        for (parameters, refusal) in cases {
            match refusal {
                None => self.connect(&self.to(parameters), &[]).await,
                Some(words) => self.are_refused(&self.to(parameters), &[], words).await,
            }
        }
    }

    /// The error of the mirror, where `psql` would connect.
    async fn refusal(&self, parameters: &str) -> String {
        let output = try_once_with(&self.cluster, &self.to(parameters), &["--wait", "0s"], &[]).await;
        assert!(!output.status.success(), "{parameters}");
        String::from_utf8_lossy(&output.stderr).into()
    }
}

const FULL: &str = "sslmode=verify-full sslrootcert=~/root.crt";
const UNSIGNED: Option<&str> = Some("no certificate authority");

#[tokio::test]
async fn a_self_signed_certificate_works_in_each_mode() {
    let clients = Clients::start().await;
    clients.self_sign("root", &format!("{RSA} -addext basicConstraints=CA:FALSE -addext {SERVER}"), "db.example");
    clients.self_sign("other", CURVE, "db.example");
    clients.serve(&["root"]).await;
    let cases = [
        ("", None),
        ("sslmode=allow", None),
        ("sslmode=disable", Some("no encryption")),
        ("sslmode=require sslnegotiation=direct channel_binding=require", None),
        ("sslmode=require sslrootcert=~/other.crt", UNSIGNED),
        ("sslmode=verify-ca sslrootcert=~/root.crt host=other.example", None),
        ("sslmode=verify-full sslrootcert=~/root.crt host=other.example", Some("lacks the host other.example")),
        ("sslmode=verify-full sslrootcert=~/root.crt host=''", Some("hostaddr")),
        (FULL, None),
    ];
    clients.check(&cases).await;

    clients.postgres.reconfigure(&["ssl_max_protocol_version = 'TLSv1.2'"], "hostssl all all all scram-sha-256").await;
    clients.check(&[(FULL, None), ("sslmode=require ssl_min_protocol_version=TLSv1.3", Some("TLS"))]).await;
    fs::create_dir(clients.home().join(".postgresql")).expect("a directory");
    clients.write(".postgresql/root.crt", 0o644, clients.read("other.crt"));
    clients.check(&[("sslmode=require", UNSIGNED)]).await;
    clients.postgres.reconfigure(&[], "hostnossl all all all scram-sha-256").await;
    clients.check(&[("sslrootcert=~/root.crt", None)]).await;
    assert!(clients.refusal("").await.contains("no certificate authority"));
}

#[tokio::test]
async fn another_machine_gets_the_password_only_if_it_is_verified_or_a_mode_is_chosen() {
    // This address is not one of loopback, but Linux connects it to 127.0.0.1.
    const REMOTE: &str = "hostaddr=0.0.0.0";
    let clients = Clients::start().await;
    let is_refused = async |parameters: &str, reason: &str| {
        let said = clients.refusal(&format!("{REMOTE} {parameters}")).await;
        for words in [reason, "sslrootcert=FILE", "sslmode=require", "sslmode=disable"] {
            assert!(said.contains(words), "{parameters}: {said}");
        }
    };
    is_refused("", "does not offer TLS").await;
    clients.connect(&clients.to(REMOTE), &[("PGSSLMODE", "disable")]).await;
    clients.write(".pg_service.conf", 0o644, "[plain]\nsslmode=prefer\n");
    clients.connect(&clients.to(REMOTE), &[("PGSERVICE", "plain")]).await;

    clients.self_sign("root", CURVE, "root");
    clients.sign("server", "db.example", "root", SERVER);
    clients.serve(&["server"]).await;
    clients.postgres.reconfigure(&[], "host all all all scram-sha-256").await;
    is_refused("", "no certificate authority").await;
    is_refused("sslrootcert=~/root.crt host=other.example", "lacks the host other.example").await;
    for parameters in ["sslrootcert=~/root.crt", "sslmode=require"] {
        clients.connect(&clients.to(&format!("{REMOTE} {parameters}")), &[]).await;
    }
}

#[tokio::test]
async fn a_chain_needs_authorities_valid_dates_and_the_right_name() {
    let clients = Clients::start().await;
    clients.self_sign("root", RSA, "root");
    clients.sign("middle", "middle", "root", AUTHORITY);
    clients.sign("first", "db.example", "middle", SERVER);
    clients.serve(&["first", "middle"]).await;
    let old_tls = format!("{FULL} ssl_max_protocol_version=TLSv1.2 channel_binding=require");
    clients.check(&[("", None), (FULL, None), (&old_tls, None)]).await;

    clients.sign("named", "db.example", "root", "subjectAltName=DNS:*.shop.example,IP:127.0.0.1");
    clients.serve(&["named"]).await;
    let [wildcard, address] = ["db.shop.example", "127.0.0.1"].map(|host| format!("{FULL} host={host}"));
    clients.check(&[(&wildcard, None), (&address, None), (FULL, Some("lacks the host"))]).await;

    clients.sign("plain", "plain", "root", "");
    clients.sign("by-plain", "db.example", "plain", SERVER);
    clients.sign("for-clients", "db.example", "root", &format!("{SERVER}\nextendedKeyUsage=clientAuth"));
    clients.sign("last", "last", "root", &format!("{AUTHORITY},pathlen:0"));
    clients.sign("too-deep", "too-deep", "last", AUTHORITY);
    clients.sign("by-too-deep", "db.example", "too-deep", SERVER);
    clients.sign("limited", "limited", "root", &format!("{AUTHORITY}\nnameConstraints=permitted;DNS:other.example"));
    clients.sign("by-limited", "db.example", "limited", SERVER);
    clients.sign("expired", "db.example", "root", SERVER);
    let expire = "x509 -req -in expired.csr -days -1 -CA root.crt -CAkey root.key -extfile extensions -out expired.crt";
    succeed(Command::new(programs_of(OLDEST).join("openssl")).current_dir(clients.home()).args(expire.split(' ')))
        .expect("signing");
    for (chain, refusal) in [
        (&["by-plain", "plain"][..], Some("certificate")),
        (&["for-clients"], Some("not valid for a server")),
        (&["by-too-deep", "too-deep", "last"], Some("PathLen")),
        (&["by-limited", "limited"], Some("certificate")),
        (&["expired"], Some("expired")),
    ] {
        clients.serve(chain).await;
        clients.check(&[(FULL, refusal)]).await;
    }
}

#[tokio::test]
async fn expired_root_is_refused() {
    let clients = Clients::start().await;
    clients.openssl(&format!("req -new -nodes -newkey {CURVE} -out root.csr -keyout root.key -subj /CN=root"));
    clients.write("limits", 0o600, AUTHORITY);
    let words = "x509 -req -in root.csr -days -1 -signkey root.key -extfile limits -out root.crt";
    succeed(Command::new(programs_of(OLDEST).join("openssl")).current_dir(clients.home()).args(words.split(' ')))
        .expect("signing");
    clients.sign("server", "db.example", "root", SERVER);
    clients.serve(&["server"]).await;
    clients.check(&[(FULL, Some("expired"))]).await;
}

#[tokio::test]
async fn limits_of_the_root_apply_although_the_bundle_has_the_intermediate_authority() {
    let clients = Clients::start().await;
    let no_root = Some("no valid root");
    clients.self_sign("other", CURVE, "other");
    clients.openssl(&format!("req -new -nodes -newkey {CURVE} -out top.csr -keyout top.key -subj /CN=top"));
    let whole: &[&str] = &["top", "middle"];
    for (days, of_root, bundle, refusal) in [
        (2, "\nnameConstraints=critical,permitted;DNS:example", whole, None),
        (2, "\nnameConstraints=critical,permitted;DNS:other.example", whole, Some("certificate")),
        (-1, "", whole, no_root),
        (-1, "", &["other", "top", "middle"], no_root),
    ] {
        clients.write("limits", 0o600, format!("{AUTHORITY}{of_root}"));
        let words = format!("x509 -req -in top.csr -days {days} -signkey top.key -extfile limits -out top.crt");
        succeed(Command::new(programs_of(OLDEST).join("openssl")).current_dir(clients.home()).args(words.split(' ')))
            .expect("signing");
        clients.sign("middle", "middle", "top", AUTHORITY);
        clients.sign("server", "db.example", "middle", &format!("{SERVER}\nkeyUsage=digitalSignature"));
        clients.write("root.crt", 0o644, clients.bundle(bundle));
        clients.serve(&["server"]).await;
        clients.check(&[(FULL, refusal)]).await;
    }
    // Unlike `psql`, the mirror trusts an intermediate authority whose root is not in the file.
    clients.write("root.crt", 0o644, clients.bundle(&["other", "middle"]));
    let output = try_once_with(&clients.cluster, &clients.to(FULL), &["--wait", "0s"], &[]).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test]
async fn old_kinds_of_certificate_encrypt_and_their_refusal_has_the_command_for_a_good_one() {
    let clients = Clients::start().await;
    clients.self_sign("root", CURVE, "db.example");
    clients.sign("first", "db.example", "root", "");
    assert!(clients.openssl("x509 -in first.crt -noout -text").contains("Version: 1"));
    clients.sign("unnamed", "db.example", "root", "basicConstraints=CA:FALSE");
    let mut said = String::new();
    for certificate in ["root", "first", "unnamed"] {
        clients.serve(&[certificate]).await;
        clients.check(&[("sslmode=require", None), ("sslmode=require ssl_max_protocol_version=TLSv1.2", None)]).await;
        said = clients.refusal(FULL).await;
        assert!(said.contains("`openssl req"), "{certificate}: {said}");
    }

    // `prefer` does not take the refusal as a reason to send the data in the clear.
    clients.serve(&["first"]).await;
    clients.postgres.reconfigure(&[], "host all all all scram-sha-256").await;
    assert!(clients.refusal("sslrootcert=~/root.crt").await.contains("`openssl req"));

    let command = said.split('`').find_map(|part| part.strip_prefix("openssl ")).expect("the command");
    clients.openssl(command);
    clients.serve(&["server"]).await;
    clients.check(&[(FULL, None)]).await;
}

#[tokio::test]
async fn a_revoked_certificate_is_refused() {
    let clients = Clients::start().await;
    clients.self_sign("root", CURVE, "root");
    clients.self_sign("other", CURVE, "root");
    clients.sign("server", "db.example", "root", SERVER);
    clients.serve(&["server"]).await;
    clients.write(
        "ca.cnf",
        0o600,
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ndefault_md=sha256\ndefault_crl_days=2\ncrlnumber=number\n",
    );
    clients.write("index", 0o600, "");
    clients.write("number", 0o600, "01\n");
    let ca = |issuer: &str, words: &str| {
        clients.openssl(&format!("ca -config ca.cnf -cert {issuer}.crt -keyfile {issuer}.key {words}"));
    };
    ca("root", "-gencrl -out empty.crl");
    ca("other", "-gencrl -out forged.crl");
    ca("root", "-revoke server.crt");
    fs::create_dir(clients.home().join("lists")).expect("a directory");
    ca("root", "-gencrl -out lists/revoked.crl");
    clients.openssl("rehash lists");
    for (list, refusal) in [
        ("sslcrl=~/empty.crl", None),
        ("sslcrl=~/forged.crl", Some("revocation list")),
        ("sslcrl=~/lists/revoked.crl", Some("as revoked")),
        ("sslcrldir=~/lists", Some("as revoked")),
    ] {
        clients.check(&[(&format!("{FULL} {list}"), refusal)]).await;
    }
}

#[tokio::test]
async fn a_client_certificate_logs_in() {
    let clients = Clients::start().await;
    clients.self_sign("root", CURVE, "root");
    clients.sign("server", "db.example", "root", SERVER);
    clients.sign("middle", "middle", "root", AUTHORITY);
    clients.sign("client", "shop", "root", "");
    clients.sign("lower", "shop", "middle", "");
    clients.serve(&["server"]).await;
    clients.postgres.install(&clients.home().join("root.crt"), "root.crt");
    clients.postgres.reconfigure(&["ssl_ca_file = 'root.crt'"], "hostssl all all all cert").await;
    clients.write("chain.crt", 0o644, [clients.read("lower.crt"), clients.read("middle.crt")].concat());
    clients.write("open.key", 0o644, clients.read("client.key"));
    clients.openssl("pkcs8 -topk8 -in client.key -v2 aes256 -passout pass:phrase -out aes.key");
    clients.openssl("pkcs8 -topk8 -in client.key -v2 des3 -passout pass:phrase -out des.key");
    clients.openssl("pkey -in client.key -outform DER -out der.key");
    let cases = [
        ("sslmode=require", Some("client certificate")),
        ("sslcert=~/absent.crt", Some("absent.crt")),
        ("sslcert=~/client.crt sslkey=~/client.key sslcertmode=require", None),
        ("sslcert=~/client.crt sslkey=~/client.key sslcertmode=disable", Some("client certificate")),
        ("sslcert=~/chain.crt sslkey=~/lower.key ssl_max_protocol_version=TLSv1.2", None),
        ("sslcert=~/client.crt sslkey=~/der.key", None),
        ("sslcert=~/client.crt sslkey=~/aes.key sslpassword=phrase", None),
        ("sslcert=~/client.crt sslkey=~/des.key sslpassword=phrase", None),
        ("sslcert=~/client.crt sslkey=~/aes.key sslpassword=wrong", Some("sslpassword")),
        ("sslcert=~/client.crt sslkey=~/open.key", Some("chmod 600")),
        ("sslcert=~/client.crt sslkey=~/lower.key", Some("does not belong")),
    ];
    clients.check(&cases).await;

    fs::create_dir(clients.home().join(".postgresql")).expect("a directory");
    for (file, default) in
        [("root.crt", "root.crt"), ("client.crt", "postgresql.crt"), ("client.key", "postgresql.key")]
    {
        clients.write(&format!(".postgresql/{default}"), 0o600, clients.read(file));
    }
    clients.check(&[("sslmode=verify-full", None)]).await;
}
