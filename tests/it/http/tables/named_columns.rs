//! Columns that the caller names, as in `column.sku=Part`.

use super::{Shop, json, rows, send};

const PARTS: &str = "Inventur, Halle 2\n\nTeil;SKU;Fach;Frei (Stk.);Regal;Vorab\nmug;a;1;3;4;2\nmug;b;2;5;6;2\n";

#[tokio::test(flavor = "multi_thread")]
async fn a_named_column_replaces_the_one_that_would_be_found() {
    let shop = Shop::start(1).await;
    let square = "Token,SKU,Current Quantity A,New Quantity A,Current Quantity B\nT,mug,3,9,5\n";
    let all = "column.sku=Teil&column.counted=Regal&column.location=Fach&column.backorder_limit=Vorab";
    for (file, query, created, columns) in [
        (PARTS, "column.on_hand=frei+stk&column.sku=", "a=3 b=5", json!({"sku": "SKU", "on_hand": "Frei (Stk.)"})),
        (
            PARTS,
            all,
            "mug=10",
            json!({"sku": "Teil", "counted": "Regal", "location": "Fach", "backorder_limit": "Vorab"}),
        ),
        (
            "sku,Stock,Qty\nmug,A,2\n",
            "column.location=Stock",
            "mug=2",
            json!({"sku": "sku", "on_hand": "Qty", "location": "Stock"}),
        ),
        ("sku,qty,Qty\nmug,1,2\n", "column.on_hand=Qty", "mug=2", json!({"sku": "sku", "on_hand": "Qty"})),
        (
            "#,On hand\nmug,2\n",
            "column.sku=%23&column.on_hand=On+hand",
            "mug=2",
            json!({"sku": "#", "on_hand": "On hand"}),
        ),
        (square, "column.on_hand=Current+Quantity+A", "mug=3", json!({"sku": "SKU", "on_hand": "Current Quantity A"})),
        (
            "Handle,SKU,Lagret [A]\nm,mug,8.000\n",
            "column.counted=Lagret+%5BA%5D",
            "mug=8",
            json!({"sku": "SKU", "counted": "Lagret [A]"}),
        ),
    ] {
        let done = send(&shop, &format!("?dry_run=true&{query}"), "text/csv", file).await.is(200).body;
        assert_eq!((rows(&done["created"]["rows"], "on_hand").as_str(), &done["columns"]), (created, &columns));
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn responses_list_the_headers_that_can_be_named() {
    let shop = Shop::start(1).await;
    for (query, status) in
        [("", 422), ("?column.on_hand=Nothing", 422), ("?column.on_hand=Teil", 422), ("?column.on_hand=Regal", 200)]
    {
        let done = send(&shop, query, "text/csv", PARTS).await.is(status).body;
        assert_eq!(done["headers"], json!(["Teil", "SKU", "Fach", "Frei (Stk.)", "Regal", "Vorab"]), "{query}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn names_that_do_not_fit_the_file_are_refused() {
    let shop = Shop::start(1).await;
    for (file, query, status, field) in [
        ("sku,qty\nmug,1", "column.sku=Part", 422, "column.sku"),
        ("sku,qty\nmug,1", "column.location=Shelf", 422, "column.location"),
        ("sku,qty\n7,1", "column.sku=qty&column.on_hand=qty", 422, "column.on_hand"),
        ("sku,n,n\nmug,1,2", "column.on_hand=n", 422, "items"),
        ("sku,a,b\nmug,1,2", "column.on_hand=a&column.counted=b", 400, "column.counted"),
        ("sku,qty\nmug,1", "column.price=qty", 400, "column.price"),
        (r#"{"sku":"mug","on_hand":1}"#, "column.counted=on_hand", 400, "column.counted"),
    ] {
        let refused = send(&shop, &format!("?{query}"), "text/plain", file).await.is(status).body;
        assert_eq!(refused["errors"][0]["field"], field, "{query}");
    }
    assert_eq!(shop.get("/v1/inventory").await_answer().await.body["data"], json!([]));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_belongs_to_one_choice_of_columns() {
    let shop = Shop::start(1).await;
    let import = async |column: &str| {
        let path = format!("/v1/inventory/import?column.on_hand={column}");
        shop.send("POST", &path).key("k").raw("sku,a,b\nmug,1,2").await_answer().await
    };
    let first = import("a").await.is(200);
    assert_eq!(import("a").await.text, first.text);
    assert_eq!(import("b").await.text("code"), "idempotency-key-reused");
    shop.stop().await;
}
