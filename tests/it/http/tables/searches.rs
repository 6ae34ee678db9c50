//! Searches of stock: their results, and the number of SKUs that they read.

use super::{rows, send};
use crate::http::{Shop, json};
use quorate_shop::{Stock, stock::lists::candidates};

/// The SKUs that a query finds, read in pages of two.
async fn found(shop: &Shop, query: &str) -> String {
    let mut pages = Vec::new();
    let mut after = String::new();
    loop {
        let page = shop.get(&format!("/v1/inventory?limit=2&{query}{after}")).await_answer().await.is(200).body;
        pages.push(rows(&page["data"], "available"));
        if page["has_more"] == false {
            return pages.join(" ");
        }
        after = format!("&starting_after={}", page["data"][1]["sku"].as_str().expect("a full page"));
    }
}

/// The number of stocks that a search reads, up to 100.
async fn stocks_read(shop: &Shop, available_max: Option<i64>, text: Option<&str>) -> usize {
    let listing = candidates(&shop.cluster, available_max, text).limit(100);
    shop.cluster.list::<Stock>(&listing).await.expect("a page").data.len()
}

#[tokio::test(flavor = "multi_thread")]
async fn search_reads_only_the_skus_that_nearly_match() {
    let shop = Shop::start(1).await;
    let parts: String = (0..300).map(|at| format!("part-{at:07},500\n")).collect();
    let file = format!("sku,on_hand\n{parts}old-PART-0000207-b,7\nmug,0\nMugs,10\ncup,11\nЧАШКА/1,2000\n");
    send(&shop, "", "text/csv", file).await.is(200);

    for (query, expected) in [
        ("available_max=-1", ""),
        ("available_max=7", "mug=0 old-PART-0000207-b=7"),
        ("available_max=10", "Mugs=10 mug=0 old-PART-0000207-b=7"),
        ("available_max=499", "Mugs=10 cup=11 mug=0 old-PART-0000207-b=7"),
        ("search=part-0000207", "old-PART-0000207-b=7 part-0000207=500"),
        ("search=part&available_max=10", "old-PART-0000207-b=7"),
        ("search=MUG", "Mugs=10 mug=0"),
        ("search=u&available_max=5000", "Mugs=10 cup=11 mug=0"),
        ("search=%D1%88%D0%BA%D0%B0", "ЧАШКА/1=2000"),
    ] {
        assert_eq!(found(&shop, query).await, expected, "{query}");
    }
    assert_eq!(stocks_read(&shop, None, None).await, 100);
    assert_eq!(stocks_read(&shop, Some(7), None).await, 3);
    assert_eq!(stocks_read(&shop, None, Some("part-0000207")).await, 2);
    assert_eq!(stocks_read(&shop, None, Some("mug")).await, 2);

    // The lists follow a reservation, a delivery, a removal, and a SKU that is created again.
    let cart = json!({"items": [{"sku": "cup", "quantity": 6}], "ttl": "1h"});
    shop.send("POST", "/v1/reservations").key("cart").json(&cart).await_answer().await.is(201);
    shop.stock("Mugs", 60).await;
    shop.send("DELETE", "/v1/inventory/mug").await_answer().await.is(200);
    assert_eq!(found(&shop, "available_max=10").await, "cup=5 old-PART-0000207-b=7");
    assert_eq!(stocks_read(&shop, Some(10), None).await, 2);
    assert_eq!(found(&shop, "search=mug").await, "Mugs=60");
    shop.stock("mug", 1).await;
    assert_eq!(found(&shop, "search=mug").await, "Mugs=60 mug=1");
    shop.stop().await;
}
