//! The export of orders: their accounts, their lines, and cells that fit a spreadsheet.

use crate::http::{
    Shop, Value, json,
    work_lists::{Sale, euros, furniture_shop, line, units},
};
use quorate_http::time::{parse_rfc3339, rfc3339};

async fn export(shop: &Shop, query: &str) -> String {
    shop.get(&format!("/v1/orders/export?{query}")).await_answer().await.is(200).text
}

/// The cells of a row. No cell may have a line break.
fn cells(row: &str) -> Vec<String> {
    let mut is_quoted = false;
    let is_separator = |letter: char| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    };
    let unquote =
        |cell: &str| cell.strip_prefix('"').map_or(cell, |rest| &rest[..rest.len() - 1]).replace("\"\"", "\"");
    row.split(is_separator).map(unquote).collect()
}

/// For each row, the cells of these columns, with spaces between them.
fn columns(file: &str, names: &str) -> Vec<String> {
    let mut rows = file.trim_start_matches('\u{feff}').lines().map(cells);
    let header = rows.next().expect("a header");
    let position = |name: &str| header.iter().position(|column| column == name).expect(name);
    let positions: Vec<_> = names.split(' ').map(position).collect();
    rows.map(|row| positions.iter().map(|at| row[*at].as_str()).collect::<Vec<_>>().join(" ")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn export_has_the_account_of_an_order() {
    const ACCOUNT: &str = "total amount_paid amount_credited amount_due refunded amount_lost amount_owed";
    let shop = furniture_shop(1).await;
    let mut sale = Sale::by_invoice(&shop).await;
    sale.act("fulfillments", json!({})).await;
    sale.act("returns", units("chair", 1)).await;
    sale.act("payments", euros(11_000)).await;
    assert_eq!(columns(&export(&shop, "").await, ACCOUNT), ["14000 11000 2500 500 0 0 0"]);
    sale.act("returns", units("chair", 1)).await;
    let file = export(&shop, "").await;
    assert_eq!(columns(&file, ACCOUNT), ["14000 11000 3000 0 0 0 2000"]);
    let majors = "amount_paid_major amount_credited_major amount_lost_major amount_owed_major";
    assert_eq!(columns(&file, majors), ["110.00 30.00 0.00 20.00"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_line_has_a_row_with_its_own_units() {
    let shop = furniture_shop(1).await;
    let fee = json!({"sku": "007", "name": "=1+1, \"fee\"", "quantity": 1, "unit_price": 5, "stocked": false});
    let items = json!([line("chair", 2, 2500), fee, line("chair", 3, 2000)]);
    let address = json!({"line1": "1 Main St", "city": "Köln", "country": "DE"});
    let members = json!({"payment_method": "pm_card_ok", "items": items, "shipping_address": address});
    let mut sale = Sale::place(&shop, members).await;
    sale.act("fulfillments", units("chair", 3)).await;
    sale.act("returns", units("chair", 1)).await;
    sale.act("cancel", units("chair", 1)).await;

    let file = export(&shop, "rows=lines&format=excel").await;
    assert_eq!(
        columns(&file, "line sku name quantity unit_price amount amount_major stocked"),
        [
            "1 chair  2 2500 5000 50.00 true",
            "2 '007 '=1+1, \"fee\" 1 5 5 0.05 false",
            "3 chair  3 2000 6000 60.00 true"
        ]
    );
    assert_eq!(columns(&file, "shipped returned cancelled left_to_ship"), ["2 1 0 0", "0 0 0 1", "1 0 1 1"]);
    assert_eq!(columns(&file, "order_id currency shipping_city"), vec![format!("{} EUR Köln", sale.id()); 3]);
    let objects = export(&shop, "rows=lines&format=jsonl").await;
    let skus = objects.lines().map(|row| serde_json::from_str::<Value>(row).unwrap()["sku"].take());
    assert_eq!(skus.collect::<Vec<_>>(), ["chair", "007", "chair"]);

    let mut cancelled = Sale::by_card(&shop).await;
    cancelled.act("cancel", json!({})).await;
    let file = export(&shop, "rows=lines&status=cancelled").await;
    assert_eq!(columns(&file, "quantity cancelled left_to_ship"), ["2 2 0", "1 1 0"]);
    assert_eq!(export(&shop, "rows=orders").await, export(&shop, "").await);
    assert_eq!(shop.get("/v1/orders/export?rows=items").problem().await.2, "rows");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_order_fits_excel_and_stays_whole_for_programs() {
    const LINES: usize = 200;
    let shop = Shop::start(1).await;
    let name = "Lantern ".repeat(30);
    let line = |at| json!({"sku": format!("p{at}"), "name": name, "quantity": 1, "unit_price": 5, "stocked": false});
    let sale =
        Sale::place(&shop, json!({"payment": "external", "items": (0..LINES).map(line).collect::<Value>()})).await;

    assert_eq!(columns(&export(&shop, "format=excel").await, "items"), ["too long for a cell; export with rows=lines"]);
    let skus = columns(&export(&shop, "format=excel&rows=lines").await, "sku");
    assert_eq!(skus, (0..LINES).map(|at| format!("p{at}")).collect::<Vec<_>>());
    let whole = columns(&export(&shop, "format=csv").await, "items");
    assert_eq!(serde_json::from_str::<Value>(&whole[0]).unwrap(), sale.order["items"]);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn export_has_the_listed_orders_and_the_lines_to_ship_in_local_time() {
    let shop = furniture_shop(1).await;
    let place = async |customer: &str, email: &str| {
        let items = json!([line("chair", 2, 2500), {"sku": "fee", "quantity": 1, "unit_price": 5, "stocked": false}]);
        Sale::place(&shop, json!({"payment": "external", "customer_id": customer, "email": email, "items": items}))
            .await
    };
    let mut by_id = place("ada@example.com", "office@example.com").await;
    let by_email = place("cus_1", "Ada@Example.com").await;
    let by_both = place("ada@example.com", "ada@example.com").await;
    let other = place("cus_2", "grace@example.com").await;
    let number = other.order["number"].as_str().unwrap().to_lowercase();
    for (query, mut expected) in [
        ("search=ada@example.com".to_owned(), vec![by_id.id(), by_email.id(), by_both.id()]),
        ("search=ada@example.com&customer_id=cus_1&to_ship=true".to_owned(), vec![by_email.id()]),
        (format!("search=%23{number}"), vec![other.id()]),
        ("search=fee".to_owned(), vec![by_id.id(), by_email.id(), by_both.id(), other.id()]),
        ("search=ada".to_owned(), vec![]),
    ] {
        let mut exported = columns(&export(&shop, &query).await, "id");
        let page = shop.get(&format!("/v1/orders?{query}")).await_answer().await.is(200).body;
        let listed: Vec<_> =
            page["data"].as_array().unwrap().iter().map(|order| order["id"].as_str().unwrap()).collect();
        assert_eq!(exported, listed, "{query}");
        exported.sort_unstable();
        expected.sort_unstable();
        assert_eq!(exported, expected, "{query}");
    }

    by_id.act("fulfillments", units("chair", 2)).await;
    let lines = "rows=lines&email=office@example.com";
    assert_eq!(columns(&export(&shop, lines).await, "sku left_to_ship"), ["chair 0", "fee 1"]);
    assert_eq!(columns(&export(&shop, &format!("{lines}&to_ship=true")).await, "line sku left_to_ship"), ["2 fee 1"]);

    let created_ms = parse_rfc3339(by_id.order["created_at"].as_str().unwrap()).unwrap();
    let in_india = rfc3339(created_ms + 330 * 60_000).replace('Z', "+05:30");
    for rows in ["orders", "lines"] {
        let file = export(&shop, &format!("rows={rows}&email=office@example.com&timezone=Asia/Calcutta")).await;
        assert_eq!(columns(&file, "created_at")[0], in_india);
    }
    assert_eq!(shop.get("/v1/orders/export?timezone=Mars").problem().await.2, "timezone");
    shop.stop().await;
}
