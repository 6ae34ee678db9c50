//! The mirror in databases as people have them: old or new, behind PgBouncer, with a publication and with timeouts.

use super::{DOCUMENT_IDS, sql_of_the_manual, start, start_with, write};
use crate::{
    certified,
    harness::{PATIENCE, assert_one_line, free_ports, wait_until},
    mirrored::{Mirror, TYPES, once, publish, try_once, wait_for_agreement},
    postgres::{NEWEST, OLDEST, PASSWORD, Postgres},
};
use serde_json::json;
use std::{
    env, fs,
    net::TcpStream,
    process::{Child, Stdio},
};

/// PgBouncer in transaction mode. Its server connections take turns.
struct Pool {
    process: Child,
    url: String,
}

impl Pool {
    async fn start(postgres: &Postgres) -> Self {
        let path = env::var_os("PATH").unwrap_or_default();
        let mut places = env::split_paths(&path).chain(["/usr/sbin".into()]).map(|place| place.join("pgbouncer"));
        let program = places.find(|file| file.is_file());
        let program = program.expect("this test needs `pgbouncer` (Debian: apt-get install pgbouncer)");
        let (port, server) = (free_ports(1)[0], postgres.port);
        let settings = format!(
            "[databases]\nshop = host=127.0.0.1 port={server}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
             unix_socket_dir =\nauth_type = scram-sha-256\nauth_file = users\npool_mode = transaction\n\
             min_pool_size = 3\nserver_round_robin = 1\nserver_login_retry = 1\n"
        );
        fs::write(postgres.dir().join("pool.ini"), settings).expect("writing");
        fs::write(postgres.dir().join("users"), format!("\"shop\" \"{PASSWORD}\"\n")).expect("writing");
        let process = postgres.as_server(&program).arg("pool.ini").stdin(Stdio::null()).stderr(Stdio::null()).spawn();
        let url = postgres.url().replace(&format!(":{server}/"), &format!(":{port}/"));
        let pool = Self { process: process.expect("starting pgbouncer"), url };
        wait_until("PgBouncer listens", PATIENCE, || async { TcpStream::connect(("127.0.0.1", port)).is_ok() }).await;
        pool
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn the_oldest_version_works_behind_a_pool_and_with_a_publication() {
    copies_and_rebuilds(OLDEST).await;
}

#[tokio::test]
async fn the_newest_version_works_behind_a_pool_and_with_a_publication() {
    copies_and_rebuilds(NEWEST).await;
}

async fn copies_and_rebuilds(version: u32) {
    let (cluster, postgres) = start_with(Postgres::start_version(version)).await;
    assert_eq!(postgres.sql("SELECT current_setting('server_version_num')::int / 10000"), version.to_string());
    postgres.reconfigure(&["wal_level = logical"], "host all all all scram-sha-256").await;
    postgres.sql("CREATE PUBLICATION onwards FOR ALL TABLES");
    let (node, pool) = (cluster.node(0), Pool::start(&postgres).await);
    publish(node, &TYPES).await;
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 1})).await.is_success());
    write(node, "a", Some("{}")).await;
    let mirror = Mirror::start_to(&cluster, &pool.url, &["--events"]);
    mirror.wait_until_it_says("caught up").await;

    postgres.sql("ALTER TABLE quorate.document ADD CHECK (data->'bad' IS NULL)");
    write(node, "bad", Some(r#"{"bad": 1}"#)).await;
    mirror.wait_until_it_says("notes:bad").await;
    certified::confirm(node, "pooled").await;
    write(node, "a", None).await;
    write(node, "b", Some("{}")).await;
    postgres.wait_for(DOCUMENT_IDS, "b").await;

    // The single run takes the copy over, and hands it back at its end.
    let rebuilt = try_once(&cluster, &pool.url, &["--rebuild"]).await;
    assert!(rebuilt.status.success(), "{}", String::from_utf8_lossy(&rebuilt.stderr));
    write(node, "c", Some("{}")).await;
    postgres.wait_for(DOCUMENT_IDS, "b c").await;
    assert_eq!(postgres.sql("SELECT id FROM quorate._set_aside"), "notes:bad");
    assert_eq!(wait_for_agreement(node, &postgres).await, 1);
    for question in &sql_of_the_manual("Five questions")[..4] {
        assert_ne!(postgres.sql(question), "", "{question}");
    }
    assert_eq!(postgres.sql("SELECT count(*) FROM quorate.refunds"), "0");
    assert!(!mirror.said().contains("were not added"), "{}", mirror.said());

    let wrong = try_once(&cluster, &pool.url.replace(PASSWORD, "wrong"), &[]).await;
    assert_one_line(&wrong, 1, &["refused the login"]);
    assert_one_line(&try_once(&cluster, &format!("{}_none", pool.url), &[]).await, 1, &["refused the login"]);
}

#[tokio::test]
async fn behind_a_pool_a_mirror_stands_by_takes_over_and_outlasts_an_outage() {
    let (cluster, postgres) = start().await;
    let (node, pool) = (cluster.node(0), Pool::start(&postgres).await);
    publish(node, &TYPES).await;
    let older = Mirror::start_to(&cluster, &pool.url, &[]);
    older.wait_until_it_says("caught up").await;
    postgres.kill9();
    write(node, "a", Some("{}")).await;
    older.wait_until_it_says("waiting: PostgreSQL").await;
    postgres.restart().await;
    postgres.wait_for(DOCUMENT_IDS, "a").await;

    let newer = Mirror::start_to(&cluster, &pool.url, &[]);
    newer.wait_until_it_says("caught up").await;
    write(node, "b", Some("{}")).await;
    older.wait_until_it_says("standing by").await;
    postgres.wait_for(DOCUMENT_IDS, "a b").await;
    // The pool may close the server connection of the last write, so that must not stand for the writer.
    assert_eq!(postgres.sql("SELECT writer_pid IS NULL FROM quorate._mirror"), "t");
    drop(newer);
    postgres.sql("UPDATE quorate._mirror SET written_at = now() - interval '13 s'");
    write(node, "c", Some("{}")).await;
    postgres.wait_for(DOCUMENT_IDS, "a b c").await;
}

#[tokio::test]
async fn the_timeouts_of_the_role_end_no_session() {
    let (cluster, postgres) = start_with(Postgres::start_version(NEWEST)).await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    once(&cluster, &postgres, &[]).await;
    for name in ["statement", "lock", "transaction", "idle_session", "idle_in_transaction_session"] {
        postgres.sql(&format!("ALTER ROLE shop SET {name}_timeout = '2s'"));
    }
    let mirror = Mirror::start(&cluster, &postgres, &[]);
    mirror.wait_until_it_says("caught up").await;
    let is_idle = "SELECT count(*) FROM pg_stat_activity \
                   WHERE usename = 'shop' AND state = 'idle' AND state_change < now() - interval '2.2 s'";
    postgres.wait_for(is_idle, "1").await;

    // The lock is held until the mirror has waited for longer than each timeout.
    postgres.lock("quorate.document", "ACCESS EXCLUSIVE");
    write(node, "late", Some("{}")).await;
    postgres.wait_for("SELECT count(*) FROM pg_locks WHERE waitstart < now() - interval '2.2 s'", "1").await;
    postgres.unlock();
    postgres.wait_for(DOCUMENT_IDS, "late").await;
    assert_eq!(postgres.sql("SELECT writer FROM quorate._mirror"), "2", "{}", mirror.said());
}
