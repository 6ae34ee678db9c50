//! `quorate mirror` against a real PostgreSQL server.

mod certificates;
mod connections;
mod growth;
mod hosted;
mod indexes;
mod set_aside;

use crate::{
    certified,
    harness::{Cluster, Node, assert_one_line},
    mirrored::{Mirror, TYPES, once, publish, try_once, wait_for_agreement},
    postgres::{PASSWORD, Postgres},
};
use hyper::Method;
use serde_json::json;

const DOCUMENT_IDS: &str = "SELECT string_agg(id, ' ' ORDER BY id) FROM quorate.documents";

async fn start() -> (Cluster, Postgres) {
    start_with(Postgres::start()).await
}

async fn start_with(postgres: impl Future<Output = Postgres>) -> (Cluster, Postgres) {
    let cluster = Cluster::plan(1, &["--set", "cluster.shards=3"]);
    cluster.node(0).restart();
    let postgres = postgres.await;
    cluster.wait_ready("after the start").await;
    (cluster, postgres)
}

/// The blocks of SQL in a section of docs/operate/sql.md.
fn sql_of_the_manual(heading: &str) -> Vec<String> {
    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/operate/sql.md")).expect("the page");
    let section = manual.split("\n## ").find(|section| section.starts_with(heading)).expect("the section");
    section.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next()).map(String::from).collect()
}

/// Stores a document of the collection `notes`, or deletes it.
async fn write(node: &Node, id: &str, json: Option<&str>) {
    let method = if json.is_some() { Method::PUT } else { Method::DELETE };
    let answer = node.client().send(method, &format!("/v1/documents/notes/{id}"), &[], json.map(Into::into)).await;
    let answer = answer.expect("an answer");
    assert!(answer.is_success(), "{id}: {}", answer.text());
}

#[tokio::test]
async fn views_agree_with_the_api_and_the_queries_of_the_manual_find_rows() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    assert_eq!(node.put("/v1/inventory/mug", &json!({"on_hand": 5})).await.status, 200);
    certified::confirm(node, "before-the-feed").await;
    publish(node, &TYPES).await;
    certified::confirm(node, "before-the-mirror").await;
    let said = once(&cluster, &postgres, &["--events"]).await;
    assert!(said.contains("loading") && said.contains("caught up") && !said.contains(PASSWORD), "{said}");
    assert_eq!(postgres.sql("SELECT count(*), sum(total) FROM quorate.orders WHERE status = 'confirmed'"), "2|3998");

    // The table of events stays in use without the flag.
    let _mirror = Mirror::start(&cluster, &postgres, &[]);
    certified::confirm(node, "followed").await;
    let refunds = format!("/v1/orders/{}/refunds", postgres.sql("SELECT min(id) FROM quorate.orders"));
    let refund = json!({"amount": {"amount": 500, "currency": "USD"}, "reason": "scratched"});
    let answer = node.post(&refunds, &refund, &[("idempotency-key", "refund"), ("prefer", "wait=10")]).await;
    assert!(answer.is_success(), "{}", answer.text());
    postgres
        .wait_for("SELECT amount, currency, status, reason FROM quorate.refunds", "500|USD|succeeded|scratched")
        .await;
    assert_eq!(wait_for_agreement(node, &postgres).await, 3);
    for (query, result) in [
        ("SELECT sku, sum(quantity), sum(amount) FROM quorate.order_items GROUP BY sku", "mug|3|5997"),
        ("SELECT sum(captured), sum(refunded) FROM quorate.payments", "5997|500"),
        ("SELECT sku, available, committed FROM quorate.stock", "mug|2|3"),
        ("SELECT count(*) FROM quorate.events WHERE type = 'order' AND event = 'placed'", "2"),
        ("SELECT count(*), max(behind_ms) FROM quorate._cursors", "3|0"),
    ] {
        postgres.wait_for(query, result).await;
    }

    let manual =
        std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/operate/sql.md")).expect("the page");
    let blocks = manual.split("```sql\n").skip(1).filter_map(|rest| rest.split("```").next());
    let queries: Vec<&str> = blocks.filter(|block| block.starts_with("SELECT")).collect();
    assert!(queries.len() >= 5, "{queries:?}");
    for query in queries {
        assert_ne!(postgres.sql(query), "", "{query}");
    }
}

#[tokio::test]
async fn no_document_halts_the_copy() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    let cases = [
        ("nul", r#"{"\u0000": "a\u0000b"}"#, "{\"\u{fffd}\": \"a\u{fffd}b\"}"),
        ("surrogate", r#""\ud800""#, "\"\u{fffd}\""),
        ("backslash", r#"{"a": "\\u0000"}"#, r#"{"a": "\\u0000"}"#),
        ("accent", r#"{"a": "\u00e9\ud83d\ude00"}"#, r#"{"a": "é😀"}"#),
        ("quote", r#"{"a": "'); DROP TABLE document; --"}"#, r#"{"a": "'); DROP TABLE document; --"}"#),
        ("exact", r#"{"a": 123456789012345678901234567890.5}"#, r#"{"a": 123456789012345678901234567890.5}"#),
        ("tiny", r#"{"a": 1e-99999}"#, r#"{"a": "1e-99999"}"#),
        ("null", "null", "null"),
    ];
    for (id, stored, _) in cases {
        write(node, id, Some(stored)).await;
    }
    postgres.sql("CREATE DATABASE shop_ascii OWNER shop ENCODING SQL_ASCII TEMPLATE template0");
    for (database, suffix) in [("shop", ""), ("shop_ascii", "_ascii")] {
        let output = try_once(&cluster, &(postgres.url() + suffix), &["--events", "--schema", "My \"copy\""]).await;
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        for (id, _, copied) in cases {
            let query =
                format!(r#"SELECT data FROM "My ""copy""".documents WHERE collection = 'notes' AND id = '{id}'"#);
            assert_eq!(postgres.try_sql(database, &query).as_deref(), Ok(copied), "{id} in {database}");
        }
    }
}

#[tokio::test]
async fn the_copy_outlasts_an_outage_a_second_mirror_and_a_reset_of_the_feed() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &["document"]).await;
    write(node, "a", Some(r#"{"street": "Marked Lane"}"#)).await;
    let first = Mirror::start(&cluster, &postgres, &["--events"]);
    postgres.wait_for("SELECT count(*) FROM quorate.events", "1").await;

    postgres.kill9();
    write(node, "b", Some("{}")).await;
    first.wait_until_it_says("waiting: PostgreSQL").await;
    postgres.restart().await;
    postgres.wait_for(DOCUMENT_IDS, "a b").await;

    let second = Mirror::start(&cluster, &postgres, &[]);
    second.wait_until_it_says("caught up").await;
    write(node, "a", None).await;
    first.wait_until_it_says("standing by").await;
    drop(second);
    write(node, "c", Some("{}")).await;
    postgres.wait_for(DOCUMENT_IDS, "b c").await;
    assert!(!postgres.dump().contains("Marked Lane"));
    drop(first);

    postgres.sql(
        "CREATE VIEW mine AS SELECT id FROM quorate.documents; CREATE INDEX my_index ON quorate.document (version)",
    );
    publish(node, &[]).await;
    write(node, "b", None).await;
    write(node, "d", Some("{}")).await;
    publish(node, &["document"]).await;
    let said = once(&cluster, &postgres, &[]).await;
    assert!(said.contains("feed-reset"), "{said}");
    assert_eq!(
        postgres.sql("SELECT string_agg(id, ' ' ORDER BY id), to_regclass('quorate.my_index') FROM mine"),
        "c d|quorate.my_index"
    );
    assert_eq!(postgres.sql("SELECT count(*) FROM quorate.events WHERE id = 'notes:b'"), "0");

    postgres.sql("UPDATE quorate.document SET id = id || '-damaged'");
    once(&cluster, &postgres, &["--rebuild"]).await;
    assert_eq!(postgres.sql(DOCUMENT_IDS), "c d");
}

#[tokio::test]
async fn each_refusal_has_its_own_error_and_tls_is_verified_on_request() {
    let (cluster, postgres) = start().await;
    let url = postgres.url();
    assert_one_line(&try_once(&cluster, &url, &[]).await, 1, &["feed is off", "/admin/v1/feed"]);
    publish(cluster.node(0), &TYPES).await;

    let refused = try_once(&cluster, &url.replace(PASSWORD, "a-wrong-one"), &[]).await;
    assert_one_line(&refused, 1, &["refused the login", "password authentication failed"]);
    assert!(!String::from_utf8_lossy(&refused.stderr).contains("a-wrong-one"));
    assert_one_line(&try_once(&cluster, &url.replace(&format!(":{PASSWORD}"), ""), &[]).await, 1, &["PGPASSWORD"]);
    assert_one_line(&try_once(&cluster, &format!("{url}_none"), &[]).await, 1, &["shop_none", "does not exist"]);
    assert_one_line(&try_once(&cluster, "mysql://shop", &[]).await, 2, &["--to", "postgresql://"]);
    assert_one_line(&try_once(&cluster, &format!("{url}?sslmode=require"), &[]).await, 1, &["TLS"]);
    postgres.sql("CREATE TABLE public.payment (mine int)");
    assert_one_line(&try_once(&cluster, &url, &["--schema", "public"]).await, 1, &["public.payment", "--schema"]);

    let (ours, other) = (cluster.dir().join("ours"), cluster.dir().join("other"));
    certified::make(&ours, &["init"]).await;
    certified::make(&ours, &["https", "db.example"]).await;
    certified::make(&other, &["init"]).await;
    postgres.require_tls(&ours.join("https.crt"), &ours.join("https.key")).await;
    let (ours, other) = (ours.join("ca.crt").display().to_string(), other.join("ca.crt").display().to_string());
    for (parameters, is_accepted) in [
        ("channel_binding=require".to_owned(), true),
        (format!("sslmode=verify-ca&sslrootcert={ours}"), true),
        (format!("sslmode=verify-ca&sslrootcert={other}"), false),
        (format!("sslmode=verify-full&sslrootcert={ours}"), false),
    ] {
        let output = try_once(&cluster, &format!("{url}?{parameters}"), &[]).await;
        match is_accepted {
            true => assert!(output.status.success(), "{parameters}: {}", String::from_utf8_lossy(&output.stderr)),
            false => assert_one_line(&output, 1, &["certificate", "sslrootcert"]),
        }
    }

    postgres.kill9();
    assert_one_line(&try_once(&cluster, &url, &["--wait", "0s"]).await, 3, &["PostgreSQL", "--wait"]);
}
