//! The mirror connects where `psql` does, and nowhere else. Each case runs both programs.

use super::start_with;
use crate::{
    harness::{Cluster, assert_one_line, free_ports},
    mirrored::{publish, try_once, try_once_with},
    postgres::{NEWEST, PASSWORD, Postgres, programs_of, succeed},
};
use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Command};

pub type Variables<'a> = &'a [(&'a str, &'a str)];

/// The newest server, and a cluster whose directory is the home of both clients.
pub struct Clients {
    pub cluster: Cluster,
    pub postgres: Postgres,
}

impl Clients {
    pub async fn start() -> Self {
        let (cluster, postgres) = start_with(Postgres::start_version(NEWEST)).await;
        publish(cluster.node(0), &["document"]).await;
        Self { cluster, postgres }
    }

    pub fn home(&self) -> &Path {
        self.cluster.dir()
    }

    /// Writes a file in the home directory, and returns its path.
    pub fn write(&self, name: &str, mode: u32, content: impl AsRef<[u8]>) -> String {
        let file = self.home().join(name);
        fs::write(&file, content).expect("writing");
        fs::set_permissions(&file, fs::Permissions::from_mode(mode)).expect("permissions");
        file.display().to_string()
    }

    pub async fn connect(&self, to: &str, variables: Variables<'_>) {
        assert_eq!(self.psql(to, variables), Ok("1".into()), "psql: {to} {variables:?}");
        let output = try_once_with(&self.cluster, to, &["--wait", "0s"], variables).await;
        assert!(output.status.success(), "{to} {variables:?}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// The mirror's error must contain `words`.
    pub async fn are_refused(&self, to: &str, variables: Variables<'_>, words: &str) {
        assert!(self.psql(to, variables).is_err(), "psql connects: {to} {variables:?}");
        let output = try_once_with(&self.cluster, to, &["--wait", "0s"], variables).await;
        let said = String::from_utf8_lossy(&output.stderr);
        let is_refused = matches!(output.status.code(), Some(1 | 2));
        assert!(is_refused && said.contains(words) && !said.contains(PASSWORD), "{to} {variables:?}: {said}");
    }

    fn psql(&self, to: &str, variables: Variables<'_>) -> Result<String, String> {
        let mut psql = Command::new(programs_of(NEWEST).join("psql"));
        psql.env_clear().env("HOME", self.home()).env("PGSYSCONFDIR", self.home()).envs(variables.iter().copied());
        succeed(psql.args(["-XAtw", "-c", "SELECT 1", "-d", to]))
    }
}

#[tokio::test]
async fn parameters_variables_and_files_mean_what_they_mean_to_psql() {
    let clients = Clients::start().await;
    let (url, port) = (clients.postgres.url(), clients.postgres.port.to_string());
    let harmless = "application_name=a%20b&channel_binding=prefer&client_encoding=LATIN1&connect_timeout=0\
        &fallback_application_name=c&gssdelegation=0&gssencmode=disable&gsslib=gssapi&keepalives=1&keepalives_count=3\
        &keepalives_idle=9&keepalives_interval=5&krbsrvname=postgres&load_balance_hosts=random\
        &max_protocol_version=latest&min_protocol_version=3.0&options=-c%20geqo%3Doff&replication=off\
        &ssl_max_protocol_version=TLSv1.3&ssl_min_protocol_version=tlsv1&sslcertmode=allow&sslcompression=1\
        &sslmode=allow&sslnegotiation=postgres&sslpassword=x&sslsni=0&target_session_attrs=primary&tcp_user_timeout=0";
    clients.connect(&format!("{url}?{harmless}"), &[]).await;
    clients.connect(&format!("hostaddr=127.0.0.1 port = {port} user=shop password='{PASSWORD}'"), &[]).await;
    let variables = [("PGHOST", "localhost"), ("PGPORT", &port), ("PGUSER", "shop"), ("PGPASSWORD", PASSWORD)];
    clients.connect("postgresql://", &variables).await;
    clients.are_refused(&url, &[("PGOPTIONS", "-c no_such_setting=1")], "no_such_setting").await;
    clients.are_refused(&format!("{url}?pgbouncer=true"), &[], "pgbouncer").await;

    let without_password = url.replace(&format!(":{PASSWORD}"), "");
    clients.postgres.sql(r"CREATE USER colon PASSWORD 'a:b\c' IN ROLE shop");
    let passwords =
        format!("# Shop\r\n*:1:*:*:wrong\r\n127.0.0.1:{port}:shop:shop:{PASSWORD}\r\n*:*:*:colon:a\\:b\\\\c");
    clients.write(".pgpass", 0o600, &passwords);
    clients.connect(&without_password, &[]).await;
    clients.connect(&format!("{without_password}?user=colon"), &[]).await;
    let marked = clients.write("marked", 0o600, format!("\u{feff}*:*:*:shop:{PASSWORD}\r\n"));
    let output = try_once_with(&clients.cluster, &without_password, &[], &[("PGPASSFILE", &marked)]).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let open = clients.write("open", 0o644, &passwords);
    clients.are_refused(&without_password, &[("PGPASSFILE", &open)], "chmod 600").await;

    let service = format!("host=127.0.0.1\r\nport={port}\r\nuser=shop\r\n");
    clients.write(".pg_service.conf", 0o644, format!("# Mine\n[own]\n{service}\n[secure]\n{service}sslmode=require\n"));
    clients.write("pg_service.conf", 0o644, format!("[own]\nno_such_parameter=1\n[system]\n{service}"));
    clients.connect("service=own", &[("PGUSER", "nobody")]).await;
    clients.connect("shop", &[("PGSERVICE", "system")]).await;
    clients.connect("service=secure sslmode=disable", &[]).await;
    clients.are_refused("service=secure", &[("PGSSLMODE", "disable")], "sslmode").await;
    clients.are_refused(&url, &[("PGSERVICE", "absent")], "absent").await;
}

#[tokio::test]
async fn a_demand_for_security_is_never_ignored() {
    let clients = Clients::start().await;
    let url = clients.postgres.url();
    for (variable, value, words) in [
        ("PGSSLMODE", "require", "sslmode"),
        ("PGREQUIRESSL", "1", "sslmode"),
        ("PGSSLROOTCERT", "system", "sslmode"),
        ("PGSSLCERTMODE", "require", "sslcertmode"),
        ("PGCHANNELBINDING", "require", "channel binding"),
        ("PGGSSENCMODE", "require", "gssencmode"),
        ("PGREQUIREAUTH", "md5,none", "require_auth"),
        ("PGREQUIREAUTH", "!scram-sha-256", "require_auth"),
    ] {
        clients.are_refused(&url, &[(variable, value)], words).await;
    }
    clients.connect(&url, &[("PGREQUIREAUTH", "scram-sha-256")]).await;

    // The server trusts everybody on its socket, and has no TLS there.
    let socket = format!("host={} port={} user=shop", clients.postgres.dir().display(), clients.postgres.port);
    let owner = succeed(clients.postgres.as_server(Path::new("/usr/bin/id")).arg("-un")).expect("the server's user");
    clients.connect(&format!("{socket} requirepeer={owner} require_auth=none sslmode=verify-full"), &[]).await;
    clients.are_refused(&format!("{socket} requirepeer=somebody-else"), &[], "requirepeer").await;
    clients.are_refused(&format!("{socket} require_auth=!none"), &[], "require_auth").await;

    clients.postgres.reconfigure(&[], "host all all all password").await;
    clients.connect(&url, &[]).await;
    clients.are_refused(&url, &[("PGREQUIREAUTH", "scram-sha-256")], "`password`").await;
}

#[tokio::test]
async fn the_first_host_that_accepts_writes_gets_the_copy() {
    let (clients, standby) = (Clients::start().await, Postgres::start().await);
    standby.sql("ALTER ROLE shop SET default_transaction_read_only = on");
    let hosts = format!("127.0.0.1:{},127.0.0.1:{}", free_ports(1)[0], standby.port);
    let url = clients.postgres.url().replace('@', &format!("@{hosts},"));
    clients.connect(&format!("{url}?target_session_attrs=read-write"), &[]).await;
    clients.connect(&url, &[]).await;
    assert_eq!(clients.postgres.sql("SELECT writer FROM quorate._mirror"), "2");
    assert_one_line(&try_once(&clients.cluster, &standby.url(), &["--wait", "0s"]).await, 3, &["read-only"]);
}
