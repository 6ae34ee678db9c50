//! Imports of stock files as people and other shops write them, and exports for spreadsheets.

mod changes;
mod doubts;
mod named_columns;
mod orders;
mod other_shops;
mod searches;

use super::{Answer, Shop, Value, json, order};
use axum::body::Body;

const SHOPIFY: &str =
    "Handle,Title,SKU,HS Code,COO,Location,Available (not editable),On hand (current),On hand (new)\n";

async fn send(shop: &Shop, query: &str, media_type: &str, file: impl Into<Body>) -> Answer {
    let mut send = shop.send("POST", &format!("/v1/inventory/import{query}")).header("content-type", media_type);
    send.body = file.into();
    send.await_answer().await
}

async fn preview(shop: &Shop, file: &str) -> Answer {
    send(shop, "?dry_run=true", "text/csv", file.to_owned()).await
}

/// The rows of a list in an answer, each as `SKU=MEMBER`.
fn rows(list: &Value, member: &str) -> String {
    let row = |row: &Value| format!("{}={}", row["sku"], row[member]).replace('"', "");
    list.as_array().expect("rows").iter().map(row).collect::<Vec<_>>().join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn ordinary_forms_of_a_table_give_the_same_rows() {
    let shop = Shop::start(1).await;
    let texts = [
        "sku,on_hand\nGRÖSSE S/M,5\ncup,1200\n",
        "\u{feff}sep=;\r\nLager, Montag\r\n\r\nArtikelnummer;Name;Bestand;\r\nGRÖSSE S/M;a,b;5,0\r\n;;;\r\ncup;;1.200,00;\r\n",
        "Qty (pcs)\tVariant SKU\r5.0\tGRO\u{308}SSE S/M\rQty (pcs)\tVariant SKU\r1 200\tcup",
        "SKU | On Hand\n\"GRÖSSE S/M\" | 5\ncup | 1.2E+03\nTotal: | 1205\n",
        "\u{feff}{\"sku\":\"GRÖSSE S/M\",\"on_hand\":5.0}\r\n\r\n{\"sku\":\"cup\",\"counted\":1200}\r\n",
        "{\"items\": [{\"sku\":\"GRÖSSE S/M\",\"on_hand\":5},\n{\"sku\":\"cup\",\"on_hand\":1200}]}",
        " [\n{\"sku\":\"GRÖSSE S/M\",\"on_hand\":5},\n{\"sku\":\"cup\",\"on_hand\":1200}]",
    ];
    let mut files: Vec<Vec<u8>> = texts.map(Into::into).into();
    files.push(texts[1].encode_utf16().flat_map(u16::to_le_bytes).collect());
    for file in files {
        let done = send(&shop, "?dry_run=true", "application/octet-stream", file).await.is(200);
        assert_eq!(rows(&done.body["created"]["rows"], "on_hand"), "GRÖSSE S/M=5 cup=1200", "{}", done.text);
    }
    shop.get("/v1/inventory/cup").await_answer().await.is(404);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn exports_of_other_shops_import_and_name_what_they_skip() {
    let shop = Shop::start(1).await;
    let inventory = "Handle,Title,SKU,HS Code,COO,Location,Committed (not editable),Available (not editable),\
                     On hand (current),On hand (new)\n\
                     m,M,mug,,,A,1,1,2,\nm,M,mug,,,B,8,1,9,12\nc,C,cup,,,A,not stocked,not stocked,not stocked,\n\
                     x,X,,,,A,0,1,1,\n";
    let products = "Handle,Body (HTML),Variant SKU,Variant Inventory Tracker,Variant Inventory Qty\n\
                    m,\"<p>a,\nb</p>\",'007,shopify,5\nm,,,,\ng,,gift,,0\n";
    let available = "Handle,SKU,HS Code,COO,Berlin,Paris,Rome\nm,mug,,,2,not stocked,3\n";
    let woo = "ID,Type,SKU,In stock?,Stock\n1,simple,mug,1,'-2\n2,simple,song,1,\n3,variation,tee,1,parent\n";
    for (file, created, skipped, warnings) in [
        (inventory, "mug=5", "cup=not-tracked =no-sku", "mug=committed mug=committed mug=locations"),
        (products, "007=5", "=no-sku gift=not-tracked", ""),
        (available, "mug=5", "", "=locations"),
        ("sku,qty,location\nx,5,A\nx,6,B\nx,11,Total\n", "x=11", "x=total", "x=locations"),
        ("sku,qty,location\nx,5,All locations\nx,5,A\nx,5,A total\n", "x=5", "x=total x=total", ""),
        ("sku,qty,\n#1042,1,checked\n#A-7,2,\n", "#1042=1 #A-7=2", "", ""),
        ("name,sku,qty\nMug,11,2\nCup,12,3\nTotal,23,5\n", "11=2 12=3", "23=total", ""),
        (woo, "mug=0", "song=not-tracked tee=not-tracked", "mug=negative"),
        ("sku,on_hand\nmug,5\nAll total,5\ncup\nSumme,9\n", "mug=5", "cup=no-quantity All total=total Summe=total", ""),
    ] {
        let done = preview(&shop, file).await.is(200).body;
        assert_eq!(rows(&done["created"]["rows"], "on_hand"), created, "{file}");
        assert_eq!(
            [&done["skipped"], &done["warnings"]].map(|list| rows(&list["rows"], "reason")),
            [skipped, warnings]
        );
    }
    shop.stock("Total", 1).await;
    let done = preview(&shop, "sku,on_hand\nTotal,5\n").await.is(200);
    assert_eq!(rows(&done.body["changed"]["rows"], "on_hand"), "Total=5", "a SKU that exists is no total");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_columns_of_locations_are_added_and_a_warning_names_them() {
    let shop = Shop::start(1).await;
    for (names, cells, created, warning) in [
        ("Berlin,Hamburg,Total", "3,4,7", "mug=7", ": Berlin, Hamburg; these were left out: Total"),
        ("Berlin,Price", "3,20", "mug=3", ": Berlin; these were left out: Price"),
        ("Berlin,Warehouse", "3,4", "mug=7", ": Berlin, Warehouse"),
    ] {
        let done = preview(&shop, &format!("Handle,SKU,HS Code,COO,{names}\nm,mug,,,{cells}\n")).await.is(200).body;
        assert_eq!(rows(&done["created"]["rows"], "on_hand"), created, "{names}");
        assert!(rows(&done["warnings"]["rows"], "detail").ends_with(warning), "{done}");
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn filters_agree_with_their_schemas() {
    let shop = Shop::start(1).await;
    let described = shop.get("/openapi.json").await_answer().await.is(200).body;
    let schema = |path: &str, name: &str| {
        let all = described["paths"][path]["get"]["parameters"].as_array().expect("parameters");
        all.iter().find(|parameter| parameter["name"] == name).expect("described")["schema"].clone()
    };
    let refuses = async |path: &str, name: &str, value: &str| {
        let refused = shop.get(&format!("{path}?{name}={value}")).problem().await;
        assert_eq!(refused, (400, "invalid-parameter".into(), name.into()), "{path} {value}");
    };
    for path in ["/v1/inventory", "/v1/inventory/export"] {
        for (bound, step) in [("minimum", -1), ("maximum", 1)] {
            let bound = schema(path, "available_max")[bound].as_i64().expect("a bound");
            shop.get(&format!("{path}?available_max={bound}")).await_answer().await.is(200);
            refuses(path, "available_max", &(bound + step).to_string()).await;
        }
    }
    let of_item = &described["components"]["schemas"]["OrderItem"]["properties"]["sku"]["pattern"];
    for (path, name) in [("/v1/orders", "sku"), ("/v1/inventory", "search")] {
        assert_eq!(schema(path, name)["pattern"].as_str(), Some(of_item.as_str().expect("a pattern")));
        for value in ["a%09b", "a%C2%85", &format!("%20{}", "a".repeat(64))] {
            refuses(path, name, value).await;
        }
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ambiguous_file_is_refused_with_line_column_and_value() {
    let shop = Shop::start(1).await;
    for (file, line, column, value) in [
        ("sku,on_hand\rmug,1\r\r\rcup,n/a", 5, Some("on_hand"), Some("n/a")),
        ("SKU;Qty\nmug;1\ncup;1.234", 3, Some("Qty"), Some("1.234")),
        ("sku,on_hand\nmug,1\ncup,1,234", 3, None, Some("234")),
        ("sku,on_hand\nmug,1\ncup;2", 3, None, Some("cup;2")),
        ("sku,on_hand\nmug,1\n1.23457E+12,5", 3, Some("sku"), Some("1.23457E+12")),
        ("sku,on_hand\nmug,1\nmug,2", 3, Some("sku"), Some("mug")),
        ("sku,on_hand\nmug,1\n\"cup,2\npot,3", 3, None, None),
        ("Title\nsku,Stock,Counted\nmug,1,2", 2, Some("Counted"), Some("Counted")),
        ("sku,qty,\nmug,1,234", 2, Some("qty"), Some("234")),
        ("sku,qty,,name\nmug,1,5,Mug", 2, Some("qty"), Some("5")),
        ("sku,qty\n#NV,1", 2, Some("sku"), Some("#NV")),
        ("sku,qty\n#WERT!,1", 2, Some("sku"), Some("#WERT!")),
        ("sku,qty,location\nmug,5,A\nmug,6,Total B", 3, Some("location"), Some("Total B")),
        ("sku,qty,location\nmug,5,A\nmug,6,B\nmug,11,", 4, Some("location"), Some("")),
        ("Handle,SKU,COO,Berlin,Hamburg,Total\nm,mug,,3,4,9", 2, Some("Total"), Some("9")),
        ("Handle,SKU,COO,Berlin,Price (EUR)\nm,mug,,3,20", 1, Some("Price (EUR)"), Some("Price (EUR)")),
        ("Handle,SKU,COO,Berlin,Berlin\nm,mug,,3,3", 1, Some("Berlin"), Some("Berlin")),
        ("Handle,SKU,COO,Berlin,Stock\nm,mug,,3,4", 1, Some("Stock"), Some("Stock")),
        ("mug,1\ncup,2", 1, None, Some("mug,1")),
        (
            "{\"items\":\n[{\"sku\":\"mug\",\"on_hand\":1},\n{\"sku\":\"c\",\"on_hand\":-1}]}",
            3,
            Some("on_hand"),
            Some("-1"),
        ),
    ] {
        let error = &send(&shop, "", "text/plain", file).await.is(422).body["errors"][0];
        assert_eq!(json!([error["line"], error["column"], error["value"]]), json!([line, column, value]), "{file}");
    }
    shop.get("/v1/inventory/mug").await_answer().await.is(404);
    let wrong = preview(&shop, &format!("sku,on_hand\n{}", "mug,x\n".repeat(130))).await.is(422).body;
    assert_eq!((wrong["errors"].as_array().map(Vec::len), &wrong["more_errors"]), (Some(100), &json!(30)));
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_count_leaves_out_unshipped_units_and_on_hand_names_them() {
    let shop = Shop::start(1).await;
    shop.stock("mug", 10).await;
    let place = shop.send("POST", "/v1/orders").key("a").header("prefer", "wait=15").json(&order("mug", 4));
    place.await_answer().await.is(201);
    let done = send(&shop, "", "text/csv", "sku,on_hand\nmug,10\n").await.is(200).body;
    assert_eq!(rows(&done["unshipped"]["rows"], "unshipped"), "mug=4");
    let done = send(&shop, "", "text/csv", format!("{SHOPIFY}m,M,mug,,,A,6,10,\n")).await.is(200).body;
    assert_eq!((rows(&done["changed"]["rows"], "on_hand"), &done["unshipped"]["count"]), ("mug=6".into(), &json!(0)));
    assert_eq!(done["columns"]["counted"], "On hand (new), On hand (current)");
    // The four unshipped mugs are among the committed ones, and are not left out twice.
    for (committed, on_hand) in [(4, "mug=5"), (7, "mug=2"), (1, "mug=5")] {
        let file = format!("Handle,SKU,Unavailable,Committed,On hand\nm,mug,1,{committed},10\n");
        let done = send(&shop, "", "text/csv", file).await.is(200).body;
        assert_eq!(rows(&done["changed"]["rows"], "on_hand"), on_hand);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_file_imports_and_one_beyond_the_limits_is_refused() {
    let shop = Shop::start(1).await;
    let file = |rows: usize, name: &str| {
        (0..rows).fold("sku,name,on_hand\n".to_owned(), |file, at| file + &format!("s{at},{name},1\n"))
    };
    let done = send(&shop, "", "text/csv", file(1200, &"x".repeat(1000))).await.is(200).body;
    assert_eq!(
        (done["created"]["rows"].as_array().map(Vec::len), &done["created"]["count"]),
        (Some(1000), &json!(1200))
    );
    let found = shop.get("/v1/inventory?search=S999&limit=1").await_answer().await.is(200).body;
    assert_eq!((rows(&found["data"], "on_hand"), &found["has_more"]), ("s999=1".into(), &json!(false)));
    for file in [file(100_001, ""), format!("sku,on_hand\n{}", ",1\n".repeat(500_001))] {
        assert!(preview(&shop, &file).await.is(422).text("detail").contains("at most 100000 SKUs"));
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_belongs_to_one_file() {
    let shop = Shop::start(1).await;
    let import = |file| shop.send("POST", "/v1/inventory/import").key("k").raw(file).await_answer();
    let first = import("sku,on_hand\nmug,1").await.is(200);
    assert_eq!(import("sku,on_hand\nmug,1").await.text, first.text);
    assert_eq!(import("sku,on_hand\nmug,2").await.text("code"), "idempotency-key-reused");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_creates_no_sku_that_a_route_shadows_and_sets_one_that_exists() {
    let shop = Shop::start(1).await;
    let file = "sku,on_hand\nexport,5\nimport,5\n.,5\n..,5\nExport,5\nadjustments,5\n";
    for query in ["?dry_run=true", ""] {
        let done = send(&shop, query, "text/csv", file).await.is(200).body;
        assert_eq!(rows(&done["created"]["rows"], "on_hand"), "Export=5 adjustments=5");
        let refused = ".=reserved-name ..=reserved-name export=reserved-name import=reserved-name";
        assert_eq!(rows(&done["refused"], "reason"), refused);
    }
    let routes = super::routes_table::routes();
    let segments = routes.iter().filter_map(|route| route.split_once(" /v1/inventory/")?.1.split('/').next());
    let fixed: Vec<_> = segments.filter(|segment| *segment != "{sku}").collect();
    assert_eq!(fixed, ["export", "import"], "`needs_escaped_path` and the clients must know each of these names");
    for (sku, escaped) in [("export", "%65xport"), ("import", "%69mport")] {
        let put = shop.send("PUT", &format!("/v1/inventory/{sku}")).json(&json!({"on_hand": 1}));
        put.await_answer().await.is(405);
        shop.get(&format!("/v1/inventory/{escaped}")).await_answer().await.is(404);
        shop.stock(escaped, 1).await;
        let done = send(&shop, "", "text/csv", format!("sku,on_hand\n{sku},7\n")).await.is(200).body;
        assert_eq!(rows(&done["changed"]["rows"], "on_hand"), format!("{sku}=7"));
        let adjust = shop.send("POST", &format!("/v1/inventory/{sku}/adjustments"));
        adjust.json(&json!({"delta": -1, "reason": "broken"})).await_answer().await.is(200);
        assert_eq!(shop.get(&format!("/v1/inventory/{escaped}")).await_answer().await.is(200).body["on_hand"], 6);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_export_of_stock_imports_unchanged_and_lists_filter_it() {
    let shop = Shop::start(1).await;
    let skus = ["=1+1", "'=x", "-5", "007", "1.2E+12", "Größe S/M", "Größe XL", "Total", "a,\"b\"", "#N/A", "#1042"];
    let items: Vec<_> = skus.iter().enumerate().map(|(at, sku)| json!({"sku": sku, "on_hand": at})).collect();
    send(&shop, "", "application/json", json!({"items": items}).to_string()).await.is(200);
    for (format, media_type) in [("csv", "text/csv"), ("excel", "text/csv"), ("jsonl", "application/jsonl")] {
        let file = shop.get(&format!("/v1/inventory/export?format={format}")).await_answer().await.is(200).text;
        assert!(!file.lines().any(|line| line.starts_with(['=', '-'])), "{file}");
        assert_eq!(file.contains("'007"), format == "excel");
        assert_eq!(send(&shop, "", media_type, file).await.is(200).body["unchanged"], skus.len(), "{format}");
    }
    for (query, expected, has_more) in [
        ("available_max=1", "'=x=1 =1+1=0", false),
        ("search=GR%C3%96&limit=1", "Größe S/M=5", true),
        ("search=GR%C3%96&limit=1&starting_after=Gr%C3%B6%C3%9Fe%20S%2FM", "Größe XL=6", false),
    ] {
        let page = shop.get(&format!("/v1/inventory?{query}")).await_answer().await.is(200).body;
        assert_eq!((rows(&page["data"], "on_hand").as_str(), &page["has_more"]), (expected, &json!(has_more)));
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_exported_with_major_units_and_text_as_text() {
    let shop = Shop::start(1).await;
    for (currency, figures) in [
        ("USD", "5,490,100,19.99,0.05,4.90,1.00,23.94,0.00,0,0,0.00,0.00,gateway,,0,0,0,0,0.00,0.00,0.00,0.00"),
        ("JPY", "5,490,100,1999,5,490,100,2394,0,0,0,0,0,gateway,,0,0,0,0,0,0,0,0"),
        (
            "KWD",
            "5,490,100,1.999,0.005,0.490,0.100,2.394,0.000,0,0,0.000,0.000,gateway,,0,0,0,0,0.000,0.000,0.000,0.000",
        ),
    ] {
        let mut body = order("TEE S/M", 1);
        body["currency"] = currency.into();
        body["email"] = format!("Ada@{currency}.example").into();
        body["shipping_address"] = json!({"line1": "=1+1", "city": "Köln", "country": "DE", "phone": "+49 30"});
        body["adjustments"] = json!([
            {"type": "tax", "amount": 5}, {"type": "shipping", "amount": 490}, {"type": "discount", "amount": 100},
        ]);
        shop.send("POST", "/v1/orders").key(currency).text(&format!("\u{feff}{body}")).await_answer().await.is(201);
        let path = format!("/v1/orders/export?sku=TEE%20S%2FM&email=aDA@{currency}.example");
        let file = shop.get(&path).await_answer().await.is(200).text;
        assert_eq!(file.lines().count(), 2, "{file}");
        assert!(file.contains(",'=1+1,,Köln,,,DE,'+49 30,") && file.trim_end().ends_with(figures), "{file}");
    }
    shop.stop().await;
}
