//! Rows with two meanings. The import leaves their SKUs as they are, and the caller can decide.

use super::{Shop, Value, json, order, preview, rows, send};

async fn sell(shop: &Shop, sku: &str, quantity: u32) {
    let place = shop.send("POST", "/v1/orders").key(sku).header("prefer", "wait=15").json(&order(sku, quantity));
    place.await_answer().await.is(201);
}

async fn import(shop: &Shop, query: &str, file: &str) -> Value {
    send(shop, query, "text/csv", file.to_owned()).await.is(200).body
}

async fn levels(shop: &Shop) -> String {
    rows(&shop.get("/v1/inventory").await_answer().await.is(200).body["data"], "on_hand")
}

#[tokio::test(flavor = "multi_thread")]
async fn unclear_header_sets_no_sku_with_unshipped_units() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 10).await;
    sell(&shop, "mug", 4).await;
    let file = "SKU,Quantity\nmug,11\ncup,3\n";
    for query in ["?dry_run=true", ""] {
        let done = import(&shop, query, file).await;
        assert_eq!(rows(&done["refused"], "reason"), "mug=unclear-quantity");
        assert!(rows(&done["refused"], "detail").contains("column.counted"), "{done}");
    }
    assert_eq!(levels(&shop).await, "cup=3 mug=6");
    for (query, file, expected) in [
        ("?column.counted=Quantity", file, "cup=3 mug=7"),
        ("?column.on_hand=Quantity", file, "cup=3 mug=11"),
        ("", "SKU,Available\nmug,2\n", "cup=3 mug=2"),
        ("", "Handle,Variant SKU,Variant Inventory Qty\nm,mug,5\n", "cup=3 mug=5"),
        ("", "SKU,Counted,Reserved\nmug,10,5\n", "cup=3 mug=5"),
        ("", "SKU,Counted,Reserved\nmug,10,4\n", "cup=3 mug=6"),
        ("", "SKU,Quantity\nmug,0\n", "cup=3 mug=0"),
    ] {
        import(&shop, query, file).await;
        assert_eq!(levels(&shop).await, expected, "{query} {file}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_import_reports_a_sku_that_it_set_before_a_sale() {
    let shop = Shop::start(1).await;
    let import = |key| shop.send("POST", "/v1/inventory/import").key(key).raw("SKU,Qty\nmug,10").await_answer();
    let first = import("first").await.is(200);
    sell(&shop, "mug", 4).await;
    assert_eq!(import("first").await.text, first.text);
    assert_eq!(rows(&import("second").await.is(200).body["refused"], "reason"), "mug=unclear-quantity");
    assert_eq!(levels(&shop).await, "mug=6");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn import_creates_no_twin_of_a_sku() {
    let shop = Shop::start(1).await;
    // The twins come after the first page of the list of SKUs.
    let filler: Vec<_> = (0..120).map(|at| json!({"sku": format!("#{at}"), "on_hand": 1})).collect();
    send(&shop, "", "application/json", json!(filler).to_string()).await.is(200);
    import(&shop, "", "sku,on_hand\n00123,40\nKRUG-GRÜN,40\n").await;

    let done = import(&shop, "", "SKU,Counted\n123,3\nKrug-grün,3\n1230,3\npot,3\nPot,4\n").await;
    let refused = "123=similar-sku Krug-grün=similar-sku Pot=similar-sku pot=similar-sku";
    assert_eq!(rows(&done["refused"], "reason"), refused);
    assert!(rows(&done["refused"], "detail").contains("`00123`"), "{done}");
    assert_eq!((rows(&done["created"]["rows"], "on_hand").as_str(), &done["imported"]), ("1230=3", &json!(1)));

    let items = json!([{"sku": "123", "on_hand": 1}, {"sku": "ab", "on_hand": 1}, {"sku": "AB", "on_hand": 2}]);
    let done = send(&shop, "", "application/json", items.to_string()).await.is(200).body;
    assert_eq!(rows(&done["refused"], "reason"), "123=similar-sku");
    assert_eq!(rows(&done["created"]["rows"], "on_hand"), "ab=1 AB=2", "a program means both");

    shop.stock("123", 1).await;
    let done = import(&shop, "", "SKU,Counted\n123,3\n00123,5\n").await;
    assert_eq!(rows(&done["changed"]["rows"], "on_hand"), "123=3 00123=5");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn named_column_decides_a_doubt() {
    let shop = Shop::start(1).await;
    for (file, query, created) in [
        ("Name,Barcode,Qty\nMug,41,8\n", "column.sku=Barcode", "41=8"),
        ("SKU;Qty\nM8x1,25;8\n", "column.sku=SKU", "M8x1,25=8"),
        ("SKU,Stock,Reserved\nmug,8,5\n", "column.on_hand=Stock", "mug=8"),
        ("Internal Reference,Quantity,Unit of Measure\ntea,8,kg\n", "column.counted=Quantity", "tea=8"),
    ] {
        assert_eq!(preview(&shop, file).await.is(200).body["imported"], 0, "{file}");
        let done = import(&shop, &format!("?dry_run=true&{query}"), file).await;
        assert_eq!(rows(&done["created"]["rows"], "on_hand"), created);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undecoded_cell_names_the_charset_unless_it_is_ignored() {
    let shop = Shop::start(1).await;
    let files: [&[u8]; 6] = [
        b"SKU;Stock\nhrnek-\xe8erven\xfd;5\n",
        b"SKU;Stock\nmug;1\xa0200\n",
        b"SKU;Quantit\xe9\nmug;5\n",
        b"SKU;Gez\xe4hlt;Available\nmug;5;5\n",
        b"SKU;Stock;Location\nmug;5;K\xf6ln\n",
        b"K\xf3d;Po\xe8et\nmug;5\n",
    ];
    for file in files {
        let refused = send(&shop, "", "text/csv", file).await.is(422).text;
        assert!(refused.contains("`charset`"), "{refused}");
    }
    let named = send(&shop, "", "text/csv; charset=windows-1250", files[0]).await.is(200).body;
    assert_eq!(rows(&named["created"]["rows"], "on_hand"), "hrnek-červený=5");
    let mixed: &[u8] = b"SKU;Gr\xf6\xdfe;Stock\nKUBEK-\xc5\xbb;gro\xdf;2\n";
    send(&shop, "", "text/csv", mixed).await.is(200);
    assert_eq!(levels(&shop).await, "KUBEK-Ż=2 hrnek-červený=5");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_json_is_refused_with_its_cause() {
    let shop = Shop::start(1).await;
    let array = r#"[{"sku": "mug", "on_hand": 8}]"#;
    for media_type in ["text/csv", "application/jsonl"] {
        let refused = send(&shop, "", media_type, array).await.is(422).text;
        assert!(refused.contains("as application/json"), "{refused}");
    }
    for (file, cause) in [("[\n{\"sku\": \"ü\", \"on_hand\": NaN}]", "`NaN}]` is not valid"), (&array[..20], "cut off")]
    {
        let refused = send(&shop, "", "application/json", file).await.is(400).text;
        assert!(refused.contains(cause), "{refused}");
    }
    assert_eq!(levels(&shop).await, "");
    shop.stop().await;
}
