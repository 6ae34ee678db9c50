//! Makes `backup.qb` and `outside.json`: a backup of format 1 from the middle of things, and what the card gateway and
//! the mail handler had seen until then. `tests/it/format_1.rs` restores it.
//!
//! Copy this file and `guest.rs` to `examples/busy/` of commit 4fdab28, this one as `main.rs`. Then run
//! `cargo run --example busy FOLDER`.
//!
//! The last digit of an amount selects what the gateway does:
//!
//! | digit | operation | is carried out | answer |
//! |---|---|---|---|
//! | 1 | authorization | no | 503 |
//! | 2 | authorization | yes | 503 |
//! | 3, 7 | capture | no | 503 |
//! | 4 | capture | yes | 503 |
//! | 5 | capture | no | declined |
//! | 6 | refund | yes | 503 |

mod guest;

use axum::{
    Json, Router,
    body::Bytes,
    extract::{Query, State},
    http::{HeaderMap, Method, StatusCode, Uri},
};
use futures::TryStreamExt as _;
use guest::{Guest, Mail, Named};
use quorate::{
    Cluster, Context, Decision, Entity,
    chaos::gateway::{Asked, Ledger},
    cluster::{AskOptions, Idempotency, TaskContext, TaskError},
    commerce::{Money, Order, Payment, PlaceOrder, Stock, order, payment, stock},
    gateway, ingress,
    webhooks::{ALL, Endpoints, endpoints, secret::Secret},
};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::{net::TcpListener, time::sleep};

const WEBHOOKS: &str = "127.0.0.1:25430";
const MINUTES_15: u64 = 900_000;

#[derive(Default)]
struct Outside {
    ledger: Ledger,
    /// The requests that the gateway has carried out.
    requests: Vec<Value>,
    is_closed: bool,
    mail_keys: BTreeMap<String, String>,
}

type Shared = Arc<Mutex<Outside>>;

/// `Guest` before its events had version 2.
struct FirstGuest;

impl Entity for FirstGuest {
    const TYPE: &'static str = "guest";
    type State = ();
    type Command = Named;
    type Event = Named;
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), named: Named, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![named], ())
    }

    fn evolve((): &mut (), _: &Named) {}
}

async fn charge(
    State(outside): State<Shared>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: String,
) -> (StatusCode, Json<Value>) {
    let down = (StatusCode::SERVICE_UNAVAILABLE, Json(json!({})));
    let mut outside = outside.lock().unwrap();
    if outside.is_closed || method == Method::GET {
        return down;
    }
    let (path, key) = (uri.path().to_owned(), headers["idempotency-key"].to_str().unwrap().to_owned());
    let as_query = format!("/?{body}").parse().unwrap();
    let Query(form) = Query::<BTreeMap<String, String>>::try_from_uri(&as_query).unwrap();
    let amount = form.get("amount").or(form.get("amount_to_capture"));
    let is_lost = match (key.rsplit(':').next().unwrap(), amount.and_then(|amount| amount.chars().last())) {
        ("authorize", Some('1')) | ("capture", Some('3' | '7')) => return down,
        ("capture", Some('5')) => return (StatusCode::PAYMENT_REQUIRED, Json(json!({"error": {"code": "no_funds"}}))),
        ("authorize", Some('2')) | ("capture", Some('4')) | ("refund", Some('6')) => true,
        _ => false,
    };
    let request = json!({"path": path, "key": key, "form": body});
    if !outside.requests.contains(&request) {
        outside.requests.push(request);
    }
    let (status, answer) = outside.ledger.carry_out(&Asked { is_query: false, path, key, form });
    if is_lost { down } else { (StatusCode::from_u16(status).unwrap(), Json(answer)) }
}

async fn serve(address: &str, router: Router) -> String {
    let listener = TcpListener::bind(address).await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async { axum::serve(listener, router).await });
    url
}

/// Places an order of one unit of each of three SKUs.
async fn place(cluster: Cluster, name: String, total: i64, reservation_ttl_ms: u64) {
    let items = [("cup", total), ("mug", 0), ("pot", 0)];
    let items = items.map(|(sku, price)| json!({"sku": sku, "quantity": 1, "unit_price": price}));
    let body = json!({"customer_id": "cus_1", "currency": "USD", "payment_method": "pm_card_ok", "items": items});
    let order = serde_json::from_value::<PlaceOrder>(body).unwrap().validate().unwrap();
    let command = order::Command::Place(Box::new(order::NewOrder { reservation_ttl_ms, ..order }));
    _ = cluster.entity::<Order>(format!("ord_{name}")).ask(command).await;
}

async fn open_shop(cluster: &Cluster, secret: Secret) {
    let url = serve(WEBHOOKS, Router::new().fallback(async || StatusCode::SERVICE_UNAVAILABLE)).await;
    let enabled_events = vec!["order.confirmed".into()];
    let settings = endpoints::Settings { url, enabled_events, description: None, enabled: true };
    let what = endpoints::What::Create { settings, secret };
    let create = endpoints::Command { id: "we_1".into(), if_version: None, what };
    cluster.entity::<Endpoints>(ALL).ask(create).await.unwrap();
    for sku in ["cup", "mug", "pot"] {
        cluster.entity::<Stock>(sku).ask(stock::Command::Put { on_hand: 1000, backorder_limit: 0 }).await.unwrap();
    }
    sleep(Duration::from_millis(500)).await;
}

async fn begin_payments(cluster: &Cluster) {
    for digit in 0..8 {
        place(cluster.clone(), format!("digit{digit}"), 1000 + digit, MINUTES_15).await;
    }
    for (name, total, ttl_ms) in [("expired1", 1001, 1500), ("expired2", 1002, 1500), ("cancelled", 1004, MINUTES_15)] {
        place(cluster.clone(), name.into(), total, ttl_ms).await;
    }
    let amount = Money::new(1002, "USD".parse().unwrap()).unwrap();
    let (payment_method, metadata) = ("pm_card_ok".into(), BTreeMap::new());
    let alone =
        payment::NewPayment { amount, payment_method, capture: true, metadata, authorization_valid_ms: 1 << 50 };
    let create = payment::Command::Ask(payment::Ask::Create(Box::new(alone)));
    cluster.entity::<Payment>("pay_alone").ask(create).await.unwrap();
    sleep(Duration::from_secs(3)).await;
    for id in ["ord_digit6", "ord_cancelled"] {
        cluster.entity::<Order>(id).ask(order::Command::Cancel { reason: "no".into() }).await.unwrap();
    }
}

async fn visit(cluster: &Cluster) {
    for (id, to) in [("ada", "ada@example.org"), ("bob", "nobody@example.org"), ("eve", "")] {
        let mail = Mail { to: to.into(), text: "Welcome!".into() };
        let visit = guest::Command::Visit { from: [192, 0, 2, 1].into(), mail, remind_in_ms: 20_000 };
        let idempotency = Some(Idempotency { key: "first".into(), fingerprint: [1; 16] });
        _ = cluster.entity::<Guest>(id).ask_with(visit, AskOptions { idempotency, ..AskOptions::default() }).await;
    }
    sleep(Duration::from_millis(500)).await;
}

/// Places orders faster than they end, so that the backup has some at every step. The reservations of some run out.
async fn rush(cluster: &Cluster) {
    for number in 0..90 {
        let ttl_ms = if number % 3 == 0 { 1 + number % 10 * 25 } else { MINUTES_15 };
        tokio::spawn(place(cluster.clone(), format!("rush{number}"), 2000, ttl_ms));
        sleep(Duration::from_millis(8)).await;
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (folder, data) = (PathBuf::from(std::env::args().nth(1).expect("a folder")), tempfile::tempdir()?);
    let first = Cluster::single_node(data.path()).entity::<FirstGuest>().start().await?;
    first.entity::<FirstGuest>("ada").ask(Named { name: "Ada".into(), points: -7 }).await?;
    first.shutdown().await;
    drop(first);

    let outside = Shared::default();
    let url = serve("127.0.0.1:0", Router::new().fallback(charge).with_state(outside.clone())).await;
    let options: gateway::Options = serde_json::from_value(json!({"kind": "http", "base_url": url, "api_key": "key"}))?;
    let seen = outside.clone();
    let mail = move |context: TaskContext, mail: Mail| {
        seen.lock().unwrap().mail_keys.insert(mail.to.clone(), context.idempotency_key);
        let error = if mail.to.starts_with("nobody") { TaskError::Fatal } else { TaskError::Retry };
        async move { Err::<String, _>(error("no mailbox".into())) }
    };
    let builder = Cluster::single_node(data.path()).entity::<Guest>().task_handler("mail", mail);
    let cluster = ingress::shop::register_configured(builder, &options, &Default::default())?.start().await?;

    let secret = Secret::random();
    open_shop(&cluster, secret.clone()).await;
    begin_payments(&cluster).await;
    visit(&cluster).await;
    rush(&cluster).await;
    outside.lock().unwrap().is_closed = true;
    let backup: Vec<Bytes> = cluster.backup().await?.into_stream().try_collect().await?;

    std::fs::write(folder.join("backup.qb"), backup.concat())?;
    let outside = outside.lock().unwrap();
    let seen = json!({"gateway": outside.requests, "mail_keys": outside.mail_keys, "webhook_secret": secret.reveal()});
    Ok(std::fs::write(folder.join("outside.json"), format!("{seen}\n"))?)
}
