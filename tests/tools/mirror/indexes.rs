//! The indexes serve the questions of the manual, also in a copy that an earlier release has made.

use super::{sql_of_the_manual, start};
use crate::{
    certified,
    mirrored::{TYPES, once, publish},
    postgres::Postgres,
};
use serde_json::json;

const VIEWS: [&str; 4] = ["orders", "order_items", "payments", "refunds"];

/// Copies the rows of the schema `new` 2,000 times, one day apart. Each 50th payment has a refund.
const FILL: &str = r#"
    INSERT INTO quorate."order" SELECT id || n, part, version, updated_at, data || jsonb_build_object(
        'created_at', now() - n * interval '1 day', 'customer_id', 'c' || n % 400, 'payment_id', (data->>'payment_id') || n)
    FROM new."order", generate_series(1, 2000) AS n;
    INSERT INTO quorate.payment SELECT id || n, part, version, updated_at, data || jsonb_build_object(
        'created_at', now() - n * interval '1 day',
        'refunds', CASE n % 50 WHEN 0 THEN '[{"status": "succeeded", "amount": {"amount": 5}}]'::jsonb ELSE '[]' END)
    FROM new.payment, generate_series(1, 2000) AS n"#;

/// A hash of the copied rows in each view, without the columns that the earlier release lacks.
fn contents(postgres: &Postgres) -> [String; 4] {
    VIEWS.map(|view| {
        let hash = "count(*) > 0, md5(string_agg(v::text, '' ORDER BY v::text))";
        let rows = "SELECT to_jsonb(r) - '{payment,amount_due,tax_included,reservation,stocked}'::text[] \
                    - '{amount_paid,amount_credited,amount_lost,amount_owed}'::text[] FROM";
        postgres.sql(&format!("SELECT {hash} FROM ({rows} quorate.{view} AS r EXCEPT {rows} new.{view} AS r) AS v"))
    })
}

#[tokio::test]
async fn a_copy_of_an_earlier_release_gets_the_indexes_in_place() {
    let (cluster, postgres) = start().await;
    let node = cluster.node(0);
    publish(node, &TYPES).await;
    assert!(node.put("/v1/inventory/mug", &json!({"on_hand": 1})).await.is_success());
    certified::confirm(node, "real").await;
    once(&cluster, &postgres, &["--schema", "new"]).await;
    postgres.sql(include_str!("copy_of_0_1_2.sql"));
    postgres.sql(FILL);
    postgres.sql(
        "CREATE ROLE grafana; GRANT SELECT ON quorate.orders TO grafana; CREATE VIEW mine AS TABLE quorate.orders;
         ALTER VIEW quorate.payments SET (security_barrier); CREATE PUBLICATION onwards FOR ALL TABLES",
    );
    let before = contents(&postgres);
    assert!(before.iter().all(|hash| hash.starts_with("t|")), "{before:?}");

    // A long query prevents the upgrade, but not the copy.
    postgres.lock("quorate.payment", "ACCESS SHARE");
    assert!(once(&cluster, &postgres, &[]).await.contains("tries again in a minute"));
    assert_eq!(postgres.sql("SELECT count(*) FROM mine"), "2001");
    postgres.unlock();
    // So does a view that belongs to somebody else.
    postgres.sql("ALTER VIEW quorate.refunds OWNER TO postgres");
    assert!(once(&cluster, &postgres, &[]).await.contains("tries again at its next start"));
    postgres.sql("ALTER VIEW quorate.refunds OWNER TO shop");
    let said = once(&cluster, &postgres, &[]).await;
    assert!(said.contains("adding indexes") && !said.contains("not added") && !said.contains("rebuil"), "{said}");
    assert!(!once(&cluster, &postgres, &[]).await.contains("indexes"));
    assert_eq!(contents(&postgres), before);
    let kept = "SELECT has_table_privilege('grafana', 'quorate.orders', 'SELECT'), reloptions, (SELECT count(*) FROM mine) \
                FROM pg_class WHERE oid = 'quorate.payments'::regclass";
    assert_eq!(postgres.sql(kept), "t|{security_barrier=true}|2001");
    postgres.sql("ALTER VIEW quorate.payments RESET (security_barrier)");

    let questions = sql_of_the_manual("Five questions");
    let scans = [
        "_order_by_time",
        "Index Only Scan using _payment_by_time",
        "Index Only Scan using _order_by_customer",
        "_order_by_time",
        "_payment_with_refunds",
    ];
    assert_eq!(questions.len(), scans.len());
    for (question, scan) in questions.iter().zip(scans) {
        let plan = postgres.sql(&format!("EXPLAIN {question}"));
        assert!(plan.contains(scan), "{question}{plan}");
    }

    // A copy that has the indexes gets new columns, too.
    postgres.sql(
        "DROP VIEW quorate.order_items; CREATE VIEW quorate.order_items AS SELECT id AS order_id FROM quorate.orders;
         ALTER VIEW quorate.order_items OWNER TO shop;
         UPDATE quorate.\"order\" SET data = data - 'amount_paid' WHERE _customer_id = 'c7'",
    );
    let invoice = json!({"customer_id": "bo", "currency": "EUR", "payment": "external",
        "items": [{"sku": "song", "quantity": 1, "unit_price": 119, "stocked": false}],
        "adjustments": [{"type": "tax", "amount": 19, "included": true}]});
    assert!(node.post("/v1/orders", &invoice, &[("idempotency-key", "invoice")]).await.is_success());
    assert!(once(&cluster, &postgres, &[]).await.contains("once with --rebuild"));
    let terms = "SELECT payment, payment_status, amount_due, tax_included, stocked \
                 FROM quorate.orders JOIN quorate.order_items ON order_id = id WHERE customer_id = 'bo'";
    assert_eq!(postgres.sql(terms), "external|due|119|19|f");
    let placed = postgres.sql("SELECT id FROM quorate.orders WHERE customer_id = 'bo'");
    for (action, amount) in [("payments", 100), ("credits", 9)] {
        let body = json!({"amount": {"amount": amount, "currency": "EUR"}});
        assert!(node.post(&format!("/v1/orders/{placed}/{action}"), &body, &[]).await.is_success());
    }
    once(&cluster, &postgres, &[]).await;
    let account = "SELECT amount_paid, amount_credited, amount_due, amount_lost, amount_owed \
                   FROM quorate.orders WHERE customer_id = 'bo'";
    assert_eq!(postgres.sql(account), "100|9|10|0|0");

    // An app's own type with one of these names may have any JSON.
    let odd = r#"'{"created_at": "2026-13-45T00:00Z", "captured": {"amount": "all"}}'"#;
    postgres.sql(&format!("INSERT INTO quorate.payment VALUES ('odd', 0, 1, now(), {odd})"));
    assert_eq!(postgres.sql("SELECT created_at, captured FROM quorate.payments WHERE id = 'odd'"), "|");
}
