//! No row stops the copy, and an erasure always arrives.

use super::{DOCUMENT_IDS, sql_of_the_manual, start, write};
use crate::{
    certified,
    harness::{Node, PATIENCE, wait_until},
    mirrored::{TYPES, once, publish, try_once},
};
use serde_json::{Value, json};

const MARK: &str = "zelda.quill";
const SET_ASIDE: &str =
    "SELECT string_agg(table_name || ' ' || id, ', ' ORDER BY table_name, id) FROM quorate._set_aside";

/// A text that is too long for an index, also when it is compressed.
fn long_title() -> String {
    (0..100_u8).map(|number| blake3::hash(&[number]).to_hex().to_string()).collect()
}

async fn erase(node: &Node, request: &Value) {
    let begun = node.post("/admin/v1/erasures", request, &[("idempotency-key", "forget")]).await.json();
    let path = format!("/admin/v1/erasures/{}", begun["id"].as_str().expect("an id"));
    wait_until("the erasure is done", PATIENCE, || async { node.http_get(&path).await.json()["status"] == "done" })
        .await;
}

#[tokio::test]
async fn a_refused_row_is_named_and_counted_and_returns_with_its_next_change() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    write(node, "title", Some(&json!({"title": MARK}).to_string())).await;
    write(node, "unique", Some(r#"{"code": 1}"#)).await;
    once(&cluster, &postgres, &["--events"]).await;
    postgres.sql(
        "CREATE INDEX ON quorate.document ((data->>'title')); CREATE INDEX ON quorate.document (((data->>'stars')::int));
         CREATE UNIQUE INDEX ON quorate.document ((data->>'code'));
         CREATE INDEX ON quorate.events ((data->'document'->>'title'));
         CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no: %', NEW.data; END $$;
         CREATE CONSTRAINT TRIGGER late AFTER INSERT ON quorate.document INITIALLY DEFERRED
         FOR EACH ROW WHEN (NEW.data ? 'late') EXECUTE PROCEDURE refuse()",
    );
    for (id, document) in [
        ("title", json!({"title": long_title()})),
        ("cast", json!({"stars": MARK})),
        ("trigger", json!({"late": MARK})),
        ("fine", json!({"title": "short", "stars": 5})),
        ("unique", json!({"code": 2})),
    ] {
        write(node, id, Some(&document.to_string())).await;
    }
    for flags in [&[][..], &["--rebuild"]] {
        let said = once(&cluster, &postgres, flags).await;
        for words in ["\"notes:title\"", "index row", "\"notes:cast\"", "\"notes:trigger\"", "4 rows are set aside"] {
            assert!(said.contains(words), "{words}: {said}");
        }
        assert!(!said.contains(MARK) && !postgres.sql("TABLE quorate._set_aside").contains(MARK), "{said}");
        assert_eq!(postgres.sql(DOCUMENT_IDS), "fine unique");
        let expected = "document notes:cast, document notes:title, document notes:trigger, events notes:title";
        assert_eq!(postgres.sql(SET_ASIDE), expected);
    }

    write(node, "cast", Some(r#"{"stars": 3}"#)).await;
    write(node, "title", None).await;
    assert!(once(&cluster, &postgres, &[]).await.contains("behind; 1 row is set aside"));
    assert_eq!(postgres.sql(DOCUMENT_IDS), "cast fine unique");
    postgres.sql("DROP TRIGGER late ON quorate.document");
    once(&cluster, &postgres, &["--rebuild"]).await;
    assert_eq!(
        (postgres.sql(DOCUMENT_IDS), postgres.sql(SET_ASIDE)),
        ("cast fine trigger unique".into(), String::new())
    );

    // No row is to blame for a missing column.
    postgres.sql("ALTER TABLE quorate.document DROP part");
    write(node, "fine", Some("{}")).await;
    assert_eq!(try_once(&cluster, &postgres.url(), &[]).await.status.code(), Some(1));
    assert_eq!(postgres.sql(DOCUMENT_IDS), "cast fine trigger unique");
}

#[tokio::test]
async fn an_erasure_arrives_although_constraints_refuse_it() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 1})).await.is_success());
    certified::confirm(node, "erased").await;
    for id in ["referenced", "guarded"] {
        write(node, id, Some(&json!({"email": MARK}).to_string())).await;
    }
    once(&cluster, &postgres, &["--events"]).await;
    postgres.sql(
        "ALTER TABLE quorate.\"order\" ADD CHECK (data->>'customer_id' <> 'redacted');
         CREATE TABLE mine (id text REFERENCES quorate.document); INSERT INTO mine SELECT id FROM quorate.document",
    );
    erase(
        node,
        &json!({"customer_id": "cus_1", "unshipped": true, "documents": [{"collection": "notes", "id": "referenced"}]}),
    )
    .await;
    once(&cluster, &postgres, &[]).await;
    assert!(!postgres.dump().contains("cus_1"));
    assert_eq!(postgres.sql("SELECT data FROM quorate.documents WHERE id = 'referenced'"), "null");
    assert_eq!(postgres.sql("SELECT count(*), bool_or(has_old_data) FROM quorate._set_aside"), "2|f");

    // If the data can be neither deleted nor overwritten, a single run says so and fails.
    postgres.sql("ALTER TABLE quorate.document ADD CONSTRAINT filled CHECK (data <> 'null') NOT VALID");
    write(node, "guarded", None).await;
    write(node, "later", Some("{}")).await;
    let output = try_once(&cluster, &postgres.url(), &[]).await;
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("notes:guarded") && said.contains("old data"), "{said}");
    assert_eq!(postgres.sql(DOCUMENT_IDS), "guarded later referenced");
    postgres.sql("ALTER TABLE quorate.document DROP CONSTRAINT filled");
    once(&cluster, &postgres, &["--rebuild"]).await;
    assert!(!postgres.dump().contains(MARK));
}

#[tokio::test]
async fn the_steps_of_the_manual_clear_the_statistics_also_of_an_empty_table() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 2})).await.is_success());
    for id in ["a", "b"] {
        certified::confirm(node, id).await;
        write(node, id, Some(&json!({"email": MARK}).to_string())).await;
    }
    once(&cluster, &postgres, &["--events"]).await;
    postgres.sql("ANALYZE");
    let documents = ["a", "b"].map(|id| json!({"collection": "notes", "id": id}));
    erase(node, &json!({"customer_id": "cus_1", "unshipped": true, "documents": documents})).await;
    once(&cluster, &postgres, &[]).await;
    let sampled = format!(
        "SELECT string_agg(DISTINCT tablename, ' ') FROM pg_stats AS s WHERE s::text ~ '{MARK}|cus_1' AND schemaname = 'quorate'"
    );
    assert_eq!(postgres.sql(&sampled), "document events order");
    for block in sql_of_the_manual("After an erasure") {
        // A vacuum must be a request of its own, and a transaction must be one request.
        let requests = if block.starts_with("BEGIN") { vec![block.as_str()] } else { block.lines().collect() };
        requests.into_iter().for_each(|request| drop(postgres.sql(request)));
    }
    assert_eq!((postgres.sql(&sampled), postgres.sql(DOCUMENT_IDS)), (String::new(), String::new()));
}
