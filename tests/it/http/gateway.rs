//! Payments and orders against an HTTP card gateway that loses responses, repeats, delays and fails. Every payment must
//! end, and its amounts must match the gateway's ledger exactly.

use super::{
    Answer, Shop,
    card_gateway::{assert_agrees, open_at},
    https::Https,
    order, paid_with,
};
use futures::future::join_all;
use quorate::{
    Cluster,
    config::Secret,
    shop::gateway::{
        Error, HttpGateway, Kind, Options, PaymentGateway as _,
        messages::{GatewayRequest, GatewayResponse, Operation},
    },
};
use quorate_client::outbound::{self, Trust};
use quorate_net::transport::memory::Network;
use quorate_test_gateway::{API_KEY, Fault, Gateway, Intent, Request};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

/// Eight attempts and a query or two: longer than any one payment may take.
const PATIENCE: Duration = Duration::from_secs(60);
const REQUEST_TIMEOUT: Duration = Duration::from_millis(300);

fn options(gateway: &Gateway) -> Options {
    Options {
        kind: Kind::Http,
        base_url: Some(gateway.url.clone()),
        api_key: Some(Secret::new(API_KEY)),
        connect_timeout: REQUEST_TIMEOUT,
        request_timeout: REQUEST_TIMEOUT,
        ..Options::default()
    }
}

/// Starts a shop that is configured to use `gateway`.
async fn shop_at(gateway: &Gateway, nodes: usize) -> Shop {
    let builder = crate::with_shop(Cluster::in_memory(nodes), &options(gateway));
    Shop::start_on(builder, nodes).await
}

/// Retries with the same key until the outcome is known.
async fn surely(shop: &Shop, node: usize, path: &str, key: &str, body: &Value) -> Answer {
    let began = Instant::now();
    loop {
        let sent = shop.send_to(node, "POST", path).key(key).json(body).await_answer().await;
        if ![429, 503, 504].contains(&sent.status.as_u16()) {
            return sent;
        }
        assert!(began.elapsed() < PATIENCE, "{path} is answered: {}", sent.text);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Polls until the payment has no pending gateway operation.
async fn settled(shop: &Shop, id: &str, why: &str) -> Value {
    let began = Instant::now();
    loop {
        let read = shop.get(&format!("/v1/payments/{id}")).await_answer().await;
        let refunds = read.body["refunds"].as_array().cloned().unwrap_or_default();
        let pending = |refund: &Value| ["pending", "unknown"].contains(&refund["status"].as_str().unwrap_or_default());
        if read.status == 200 && read.body.get("in_progress").is_none() && !refunds.iter().any(pending) {
            return read.body;
        }
        assert!(began.elapsed() < PATIENCE, "{why}: {}", read.text);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

fn usd(amount: i64) -> Value {
    json!({"amount": amount, "currency": "USD"})
}

fn payment(amount: i64, method: &str, capture: bool) -> Value {
    json!({"amount": usd(amount), "payment_method": method, "capture": capture})
}

/// The gateway's account of one payment, which must be one intent at most.
fn account(gateway: &Gateway, payment_id: &str) -> Option<Intent> {
    let ledger = gateway.ledger();
    let mut own = ledger.intents.values().filter(|intent| intent.payment_id == payment_id);
    let first = own.next().cloned();
    assert!(own.next().is_none(), "{payment_id} was authorized twice");
    first
}

/// Asserts that the payment's amounts match the gateway's ledger exactly.
fn agrees(gateway: &Gateway, payment: &Value) {
    assert_agrees(account(gateway, payment["id"].as_str().expect("an id")).as_ref(), payment);
}

/// SplitMix64 over the key and the attempt number, so that faults do not depend on arrival order.
fn dice(key: &str, seen: u32) -> u64 {
    let mut z = key.bytes().fold(u64::from(seen), |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Loses, repeats, delays and fails about every second request.
fn bad_day(request: &Request, seen: u32) -> Fault {
    match dice(&request.key, seen) % 40 {
        0..=2 => Fault::LostBefore,
        3..=6 => Fault::LostAfter,
        7 => Fault::Late(REQUEST_TIMEOUT * 2),
        8..=9 => Fault::Repeated,
        10 => Fault::Garbled,
        11..=12 => Fault::Instead(500),
        13 => Fault::Instead(409),
        14 => Fault::Instead(429),
        15..=16 => Fault::After(503),
        // The operation succeeds but returns 403. The outcome is unknown, so the node queries it.
        17 => Fault::After(403),
        18 => Fault::Slow(REQUEST_TIMEOUT / 3),
        _ => Fault::None,
    }
}

/// Runs the payment scenario that `number` selects, and returns the final payment.
async fn live(shop: &Shop, number: usize) -> Value {
    let amount = 1000 + number as i64;
    let method = if number % 6 == 3 { "pm_card_declined" } else { "pm_any" };
    let at_once = matches!(number % 6, 1 | 4);
    let key = format!("pay-{number}");
    let created = surely(shop, number % 2, "/v1/payments", &key, &payment(amount, method, at_once)).await.is(201);
    let id = created.text("id").to_owned();
    let then = |action: &'static str, body: Value| {
        let (path, key) = (format!("/v1/payments/{id}/{action}"), format!("{action}-{body}"));
        async move { surely(shop, number % 2, &path, &key, &body).await.is(200) }
    };
    settled(shop, &id, "it is created").await;
    match number % 6 {
        0 => _ = then("capture", json!({"amount": usd(amount / 3)})).await,
        1 => {
            // Concurrent refunds, each with its own key.
            let refunds = [300, 200, 100].map(|part| then("refunds", json!({"amount": usd(part)})));
            join_all(refunds).await;
        }
        2 => _ = then("void", json!({})).await,
        4 => _ = then("refunds", json!({})).await,
        _ => {}
    }
    settled(shop, &id, "it comes to an end").await
}

#[tokio::test(flavor = "multi_thread")]
async fn every_payment_ends_and_the_gateways_books_agree_to_the_unit() {
    let gateway = Gateway::open(bad_day).await.expect("a port");
    let shop = shop_at(&gateway, 3).await;
    let payments = join_all((0..48).map(|number| live(&shop, number))).await;
    for (number, payment) in payments.iter().enumerate() {
        let expected = ["captured", "captured", "voided", "declined", "captured", "authorized"][number % 6];
        assert_eq!(payment["status"], expected, "{payment}");
        agrees(&gateway, payment);
    }
    shop.stop().await;
    let ledger = gateway.ledger();
    assert_eq!(ledger.offences, Vec::<String>::new());
    let ours = |member: &str| payments.iter().filter_map(|payment| payment[member]["amount"].as_i64()).sum::<i64>();
    let captured: i64 = ledger.intents.values().filter_map(|intent| intent.captured).sum();
    let refunded: i64 = ledger.intents.values().map(|intent| intent.refunded).sum();
    assert_eq!((ours("captured"), ours("refunded")), (captured, refunded));
    let repeated = gateway.seen().values().filter(|seen| **seen > 1).count();
    assert!(repeated > 20, "the day was bad: only {repeated} keys came more than once");
}

#[tokio::test(flavor = "multi_thread")]
async fn orders_are_charged_once_while_a_node_is_cut_off_and_the_gateway_has_a_bad_day() {
    let gateway = Gateway::open(bad_day).await.expect("a port");
    let network = Network::new();
    let client = HttpGateway::new(&options(&gateway), Trust::system()).expect("valid options");
    let builder = Cluster::in_memory_over(network.clone(), 3).app(quorate::shop::Shop::new().gateway(client));
    let shop = Shop::start_on(builder, 3).await;
    shop.stock("mug", 100).await;
    let place = |number: usize| {
        let shop = &shop;
        async move {
            let method = if number % 4 == 3 { "pm_card_declined" } else { "pm_any" };
            let body = paid_with(method, order("mug", 1));
            let placed = surely(shop, number % 2, "/v1/orders", &format!("ord-{number}"), &body).await.is(201);
            placed.text("id").to_owned()
        }
    };
    let before = join_all((0..8).map(place)).await;
    // Other nodes take over this node's shards. The old and new owners both retry its pending gateway calls.
    network.isolate("node-3");
    let ids: Vec<_> = before.into_iter().chain(join_all((8..16).map(place)).await).collect();
    network.heal_all();
    let ended =
        |order: &Value| ["confirmed", "cancelled", "expired"].contains(&order["status"].as_str().unwrap_or_default());
    let began = Instant::now();
    let mut confirmed = 0;
    for id in &ids {
        let order = loop {
            let read = shop.get(&format!("/v1/orders/{id}")).await_answer().await;
            if read.status == 200 && ended(&read.body) {
                break read.body;
            }
            assert!(began.elapsed() < PATIENCE, "the order ends: {}", read.text);
            tokio::time::sleep(Duration::from_millis(20)).await;
        };
        confirmed += i64::from(order["status"] == "confirmed");
        let payment = settled(&shop, order["payment_id"].as_str().expect("an id"), "its payment ends").await;
        agrees(&gateway, &payment);
        if let Some(intent) = account(&gateway, payment["id"].as_str().expect("an id")) {
            assert_eq!(intent.metadata.get("order_id"), Some(id), "the books can be compared");
        }
    }
    assert_eq!(confirmed, 12, "a quarter of the cards were declined");
    shop.stop().await;
    let ledger = gateway.ledger();
    assert_eq!(ledger.offences, Vec::<String>::new());
    let kept: i64 = ledger.intents.values().map(|intent| intent.captured.unwrap_or(0) - intent.refunded).sum();
    assert_eq!(kept, confirmed * 1999);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_that_refuses_the_caller_leaves_the_payment_unknown_until_it_is_mended() {
    let gateway = Gateway::open(|_, _| Fault::Instead(403)).await.expect("a port");
    let shop = shop_at(&gateway, 1).await;
    let body = payment(500, "pm_any", true);
    let id = surely(&shop, 0, "/v1/payments", "k1", &body).await.is(201).text("id").to_owned();
    let path = format!("/v1/payments/{id}");
    let unknown = shop.wait_until(&path, "it is not declined", |payment| payment["status"] == "unknown").await;
    assert!(unknown["reason"].as_str().is_some_and(|reason| reason.contains("403")), "{unknown}");
    // On a slow machine the first query may have arrived already. A full retry cycle would be eight attempts.
    assert!(gateway.seen().values().sum::<u32>() <= 2, "trying again at once is of no use");
    let refused = shop.send("POST", &format!("{path}/void")).await_answer().await.is(409);
    assert_eq!((refused.text("code"), refused.text("state")), ("illegal-transition", "unknown"));
    // After recovery the query finds nothing, so the operation is resent with its original key.
    gateway.set_faults(|_, _| Fault::None);
    let paid = settled(&shop, &id, "it is asked for again").await;
    assert_eq!(paid["status"], "captured");
    agrees(&gateway, &paid);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_that_the_gateway_definitely_refuses_is_cancelled_as_declined() {
    let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");
    let shop = shop_at(&gateway, 1).await;
    shop.stock("mug", 5).await;
    for status in [400, 404, 422] {
        gateway.set_faults(move |_, _| Fault::Instead(status));
        let place =
            shop.send("POST", "/v1/orders").key(&status.to_string()).header("prefer", "wait=15").json(&order("mug", 5));
        let placed = place.await_answer().await.is(201);
        assert_eq!(
            (placed.text("status"), placed.text("payment_status")),
            ("cancelled", "declined"),
            "{}",
            placed.text
        );
        assert_eq!(placed.body["reason"], json!({"code": "payment-declined", "detail": "on_purpose"}));
    }
    assert!(gateway.seen().values().all(|seen| *seen == 1), "a refusal is final");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_waits_for_its_customer_to_confirm_the_payment_and_then_goes_on() {
    let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");
    let shop = shop_at(&gateway, 3).await;
    shop.stock("mug", 5).await;
    let body = paid_with("pm_card_3ds", order("mug", 1));
    let place = shop.send("POST", "/v1/orders").key("k1").header("prefer", "wait=15").json(&body);
    let placed = place.await_answer().await.is(201);
    assert_eq!(
        (placed.text("status"), placed.text("payment_status")),
        ("reserved", "requires_action"),
        "{}",
        placed.text
    );
    let payment_id = placed.text("payment_id");
    let payment = shop.get(&format!("/v1/payments/{payment_id}")).await_answer().await.is(200);
    let action = json!({"type": "redirect_to_url", "url": "https://bank.example/pi_1", "client_secret": "pi_1_secret"});
    assert_eq!((payment.text("status"), &payment.body["next_action"]), ("requires_action", &action));
    assert!(gateway.ledger().confirm(payment_id, Ok(())), "there is one to confirm");
    let path = format!("/v1/orders/{}", placed.text("id"));
    shop.wait_until(&path, "the gateway says that it is confirmed", |order| order["status"] == "confirmed").await;
    let paid = settled(&shop, payment_id, "it is captured").await;
    assert_eq!(paid.get("next_action"), None);
    agrees(&gateway, &paid);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_charge_whose_answers_are_all_refused_on_the_way_is_found_by_its_key() {
    // The authorization succeeds but returns 403. Only a query finds the result.
    let gateway = Gateway::open(|request, seen| match seen == 1 && request.key.ends_with("authorize") {
        true => Fault::After(403),
        false => Fault::None,
    })
    .await
    .expect("a port");
    let shop = shop_at(&gateway, 1).await;
    let created = surely(&shop, 0, "/v1/payments", "k1", &payment(500, "pm_any", false)).await.is(201);
    let paid = settled(&shop, created.text("id"), "it is queried").await;
    assert_eq!(paid["status"], "authorized");
    let id = created.text("id");
    assert_eq!(gateway.seen()[&format!("{id}:authorize")], 2, "once to charge, once to ask");
    agrees(&gateway, &paid);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_gateway_is_told_what_the_payment_is_for_and_who_asks() {
    let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");
    let shop = shop_at(&gateway, 1).await;
    let mut body = payment(7, "pm card/ö+&=", false);
    body["amount"]["currency"] = "KWD".into();
    body["metadata"] = json!({"cart [7]": "a&b=c d"});
    let created = surely(&shop, 0, "/v1/payments", "k1", &body).await.is(201);
    settled(&shop, created.text("id"), "it is authorized").await;
    let intent = account(&gateway, created.text("id")).expect("authorized");
    assert_eq!((intent.authorized, intent.currency.as_str(), intent.method.as_str()), (7, "kwd", "pm card/ö+&="));
    assert_eq!(intent.metadata.get("cart [7]").map(String::as_str), Some("a&b=c d"));
    shop.stop().await;

    let keyless = Options { api_key: None, ..options(&gateway) };
    assert!(crate::with_shop(Cluster::in_memory(1), &keyless).start().await.is_err());
    let stranger = Options { api_key: Some(Secret::new("sk_wrong")), ..options(&gateway) };
    let gateway = HttpGateway::new(&stranger, Trust::system()).expect("valid options");
    let shop = Shop::start_on(Cluster::in_memory(1).app(quorate::shop::Shop::new().gateway(gateway)), 1).await;
    let created = surely(&shop, 0, "/v1/payments", "k1", &payment(7, "pm_any", false)).await.is(201);
    let path = format!("/v1/payments/{}", created.text("id"));
    let unknown = shop.wait_until(&path, "nobody guesses", |payment| payment["status"] == "unknown").await;
    assert!(unknown["reason"].as_str().is_some_and(|reason| reason.contains("401 (invalid_api_key)")), "{unknown}");
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_capture_that_the_gateway_declines_leaves_the_authorization_standing() {
    let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");
    let shop = shop_at(&gateway, 1).await;
    let created = surely(&shop, 0, "/v1/payments", "k1", &payment(500, "pm_capture_declined", false)).await.is(201);
    settled(&shop, created.text("id"), "it is authorized").await;
    let capture = format!("/v1/payments/{}/capture", created.text("id"));
    surely(&shop, 0, &capture, "capture", &json!({})).await.is(200);
    let paid = settled(&shop, created.text("id"), "its capture is declined").await;
    assert_eq!((&paid["status"], &paid["reason"]), (&json!("authorized"), &json!("do_not_honor")));
    let void = format!("/v1/payments/{}/void", created.text("id"));
    surely(&shop, 0, &void, "k2", &json!({})).await.is(200);
    agrees(&gateway, &settled(&shop, created.text("id"), "it is voided").await);
    shop.stop().await;
}

fn request() -> GatewayRequest {
    GatewayRequest {
        operation: Operation::Authorize,
        key: "pay_1:authorize".into(),
        payment_method: "pm_any".into(),
        amount: serde_json::from_value(usd(500)).expect("money"),
        capture: false,
        authorization: None,
        metadata: std::collections::BTreeMap::new(),
    }
}

/// For a client's first request. It also loads the system's authorities, which can take longer than `REQUEST_TIMEOUT`.
fn with_default_timeouts(gateway: &Gateway) -> Options {
    let Options { connect_timeout, request_timeout, .. } = Options::default();
    Options { connect_timeout, request_timeout, ..options(gateway) }
}

/// Makes a single authorization attempt.
async fn attempt(gateway: &Gateway, trust: Trust) -> Result<GatewayResponse, Error> {
    HttpGateway::new(&with_default_timeouts(gateway), trust).expect("valid options").attempt(&request(), 1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_with_https_is_paid_through_a_bad_day() {
    let https = Https::new();
    let gateway = open_at(https.listen().await, bad_day);
    let outbound = https.outbound();
    let builder = Cluster::in_memory(3).configure(move |config| config.outbound = outbound.clone());
    let builder = crate::with_shop(builder, &options(&gateway));
    let shop = Shop::start_on(builder, 3).await;
    let pay = async |number: usize| {
        let body = payment(500 + number as i64, "pm_any", true);
        surely(&shop, number % 3, "/v1/payments", &format!("p-{number}"), &body).await.is(201).text("id").to_owned()
    };
    for id in join_all((0..30).map(pay)).await {
        let paid = settled(&shop, &id, "it ends").await;
        assert_eq!(paid["status"], "captured", "{paid}");
        agrees(&gateway, &paid);
    }
    shop.stop().await;
    let ledger = gateway.ledger();
    assert_eq!(ledger.offences, Vec::<String>::new());
    assert!(gateway.seen().values().any(|seen| *seen > 1), "the day was bad");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gateway_whose_certificate_is_not_good_is_sent_nothing() {
    let https = Https::new();
    let trust = || Trust::of(&https.outbound()).expect("an authority");
    let sound = open_at(https.listen().await, |_, _| Fault::None);
    assert!(matches!(attempt(&sound, trust()).await, Ok(GatewayResponse::Approved { .. })));
    let others = Https::new();
    let elsewhere = open_at(https.listen_as("pay.example").await, |_, _| Fault::None);
    let foreign = open_at(others.listen().await, |_, _| Fault::None);
    let mut plain = Gateway::open(|_, _| Fault::None).await.expect("a port");
    plain.url = plain.url.replace("http://", "https://");
    for (gateway, trust, why) in [
        (&elsewhere, trust(), "its certificate is for another name"),
        (&foreign, trust(), "its certificate is of an authority that is not trusted here"),
        (&sound, Trust::of(&others.outbound()).expect("an authority"), "of an authority that is not trusted here"),
        (&plain, trust(), "it does not speak TLS"),
    ] {
        let error = attempt(gateway, trust).await.expect_err(why);
        let Error::Unanswered(text) = &error else { panic!("it may be mended: {error:?}") };
        assert!(text.starts_with("the gateway: cannot be reached: ") && text.contains(why), "{text}");
    }
    // A server that accepts the connection and never responds.
    let mute = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let url = format!("https://localhost:{}", mute.local_addr().expect("an address").port());
    let silent = Options { base_url: Some(url), connect_timeout: REQUEST_TIMEOUT, ..with_default_timeouts(&sound) };
    let error = HttpGateway::new(&silent, trust()).expect("valid options").attempt(&request(), 1).await;
    let late = format!("the gateway: cannot be reached: not within {REQUEST_TIMEOUT:?}");
    assert_eq!(error, Err(Error::Unanswered(late)));
    for gateway in [&elsewhere, &foreign, &plain] {
        assert!(gateway.seen().is_empty(), "not even the key of an operation");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn joined_files_of_authorities_keep_their_certificates_as_windows_saves_them() {
    let (first, second) = (Https::new(), Https::new());
    let marked = |https: &Https| {
        let pem = std::fs::read_to_string(https.outbound().ca_file.expect("a file")).expect("readable");
        format!("\u{feff}{}\r\n", pem.trim_end().replace('\n', "\r\n"))
    };
    let joined = marked(&first) + &marked(&second);
    let gateway = open_at(second.listen().await, |_, _| Fault::None);
    let outbound = first.outbound();
    for bytes in [joined.encode_utf16().flat_map(u16::to_le_bytes).collect(), joined.into_bytes()] {
        std::fs::write(outbound.ca_file.as_ref().expect("a file"), bytes).expect("written");
        let trust = Trust::of(&outbound).expect("two authorities");
        assert!(matches!(attempt(&gateway, trust).await, Ok(GatewayResponse::Approved { .. })));
    }
}

#[tokio::test]
async fn an_authority_that_cannot_be_read_is_refused_at_the_start() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let file = dir.path().join("ca.crt");
    for (text, why) in [
        (None, "No such file"),
        (Some(""), "holds no certificate in PEM form"),
        (Some("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"), "outbound.ca_file"),
    ] {
        if let Some(text) = text {
            std::fs::write(&file, text).expect("written");
        }
        let outbound = outbound::Options { ca_file: Some(file.clone()), allow: Vec::new() };
        let builder = Cluster::in_memory(1).configure(move |config| config.outbound = outbound.clone());
        let refused = crate::with_shop(builder, &Options::default()).start().await;
        let error = refused.map(drop).expect_err("no authority").to_string();
        assert!(error.contains("`outbound.ca_file` = ") && error.contains(why), "{error}");
    }
}
