//! Backups of format 1, which release 0.1.0 wrote. `tests/releases/compat/run` compares the answers of a quiet cluster. These
//! tests restore one from the middle of things: `tests/releases/compat/4fdab28-busy/make.rs` describes it.

#[path = "../releases/compat/4fdab28-busy/guest.rs"]
mod guest;

use axum::{Json, Router};
use bytes::Bytes;
use guest::{Event, Guest, Mail, Visits};
use parking_lot::Mutex;
use quorate::{
    Builder, Cluster, Entity,
    cluster::{
        AskError, AskOptions, Clock, ClockHand, Consistency, Idempotency, TaskContext, TaskError,
        backup::{BackupReader, RestoreError, RestoredBackup, Section},
    },
    shop::{Order, Payment, Stock, gateway},
};
use quorate_shop::{
    order::{self, Status},
    payment,
};
use quorate_test_gateway::{API_KEY, Fault, Gateway, Request};
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};
use tokio::net::TcpListener;

const BACKUP: &[u8] = include_bytes!("../releases/compat/4fdab28-busy/backup.qb");
const OUTSIDE: &str = include_str!("../releases/compat/4fdab28-busy/outside.json");
/// The address of the backup's webhook endpoint.
const WEBHOOKS: &str = "127.0.0.1:25430";
const PATIENCE: Duration = Duration::from_secs(60);
const MINUTE: Duration = Duration::from_secs(60);

/// The program that made the backup, on this build.
struct App {
    cluster: Cluster,
    gateway: Gateway,
    hand: ClockHand,
    /// The idempotency keys of the mail handler, by address.
    mails: Arc<Mutex<BTreeMap<String, String>>>,
}

impl App {
    /// Starts an empty cluster this long after the backup. Its gateway knows what the old one had carried out.
    async fn start(nodes: usize, later: Duration) -> Self {
        crate::logs();
        let gateway = Gateway::open(|_, _| Fault::None).await.expect("a port");
        for done in outside()["gateway"].as_array().expect("requests") {
            let text = |name: &str| done[name].as_str().expect("a text");
            let request = Request::read(false, text("path"), Some(text("key")), text("form").as_bytes());
            gateway.ledger().carry_out(&Request { card: "pm_card_ok".into(), ..request.expect("a request") });
        }
        let (clock, hand) = Clock::movable();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
        hand.set_offset_ms((taken_at() + later).as_millis() as i64 - now.as_millis() as i64);

        let mails = Arc::<Mutex<BTreeMap<_, _>>>::default();
        let sent = mails.clone();
        let mail = move |context: TaskContext, mail: Mail| {
            sent.lock().insert(mail.to, context.idempotency_key);
            async move { Ok::<_, TaskError>(mail.text) }
        };
        let builder = Cluster::in_memory(nodes).clock(clock).entity::<Guest>().task_handler("mail", mail);
        let options = json!({"kind": "http", "base_url": gateway.url, "api_key": API_KEY});
        let options: gateway::Options = serde_json::from_value(options).expect("options");
        let builder = crate::with_shop(builder, &options);
        Self { cluster: builder.start().await.expect("starts"), gateway, hand, mails }
    }

    async fn state<E: Entity>(&self, id: &str) -> E::State {
        self.cluster.entity::<E>(id).state(Consistency::Linearizable).await.expect("a state").state
    }

    /// Waits until a state is `done`. The cluster's time passes faster meanwhile, by `step` for each look.
    async fn until<E: Entity>(&self, id: &str, step: Duration, done: impl Fn(&E::State) -> bool) -> E::State {
        let began = Instant::now();
        loop {
            let state = self.state::<E>(id).await;
            if done(&state) {
                return state;
            }
            assert!(began.elapsed() < PATIENCE, "{id} is still {}", json!(state));
            self.hand.advance(step);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits for the end of all orders, and compares each with the gateway's ledger and all with the stock.
    async fn settled_orders(&self, step: Duration) -> BTreeMap<String, Status> {
        let mut statuses = BTreeMap::new();
        for id in order_ids() {
            let order = self.until::<Order>(&id, step, |order| order.status.is_settled()).await;
            let total = order.details.expect("placed").total.amount();
            let ledger = self.gateway.ledger();
            let intents = ledger.by_payment().remove(order::payment_id(&id).as_str()).unwrap_or_default();
            assert!(intents.len() <= 1, "{id} was charged twice: {intents:?}");
            let money = intents.first().map_or((0, 0), |it| (it.captured.unwrap_or(0) - it.refunded, it.held()));
            match order.status {
                Status::Confirmed => assert_eq!(money, (total, 0), "{id}"),
                Status::NeedsAttention => assert!(order.attention.is_some(), "{id}"),
                status => assert_eq!(money, (0, 0), "{id} is {status}"),
            }
            statuses.insert(id, order.status);
        }
        let sold = statuses.values().filter(|status| **status == Status::Confirmed).count() as u64;
        for sku in ["cup", "mug", "pot"] {
            let adds_up =
                |stock: &quorate_shop::stock::State| (stock.levels.on_hand, stock.levels.reserved) == (1000 - sold, 0);
            self.until::<Stock>(sku, step, adds_up).await;
        }
        assert_eq!(self.gateway.ledger().offences, [""; 0]);
        statuses
    }
}

fn outside() -> Value {
    serde_json::from_str(OUTSIDE).expect("JSON")
}

fn sections() -> Vec<Section> {
    let mut reader = BackupReader::default();
    reader.feed(BACKUP);
    std::iter::from_fn(|| reader.next_section().expect("undamaged")).collect()
}

fn taken_at() -> Duration {
    let Section::Header(header) = sections().remove(0) else { panic!("a header comes first") };
    assert_eq!(header.state_format, 1);
    Duration::from_millis(header.taken_at_ms)
}

fn order_ids() -> Vec<String> {
    let pairs = sections().into_iter().flat_map(|section| match section {
        Section::Chunk { pairs, .. } => pairs,
        _ => Vec::new(),
    });
    let id = |key: &[u8]| Some(String::from_utf8_lossy(&key.strip_prefix(b"e\x05order")?[1..]).into_owned());
    pairs.filter_map(|(key, _)| id(&key)).collect()
}

async fn restore(cluster: &Cluster, file: &[u8]) -> Result<RestoredBackup, RestoreError> {
    cluster.restore(futures::stream::iter([Ok::<_, String>(Bytes::copy_from_slice(file))])).await
}

/// One test, because every cluster that has the backup sends its webhooks to the same port.
#[tokio::test(flavor = "multi_thread")]
async fn busy_backup_goes_on_and_charges_each_order_at_most_once() {
    let announced = Arc::<Mutex<BTreeSet<String>>>::default();
    let seen = announced.clone();
    let receiver = Router::new().fallback(async move |Json(event): Json<Value>| {
        seen.lock().insert(event["data"]["object"]["id"].as_str().expect("an id").to_owned());
    });
    let listener = TcpListener::bind(WEBHOOKS).await.expect("the endpoint's port is free");
    let receiving = tokio::spawn(async { axum::serve(listener, receiver).await });

    let app = App::start(3, MINUTE).await;
    app.gateway.set_faults(|request, _| match request.key.as_str() {
        "pay_digit7:capture" => Fault::Instead(402),
        _ => Fault::None,
    });
    assert!(!restore(&app.cluster, BACKUP).await.expect("restored").was_before);
    let statuses = orders_go_on(&app).await;
    let confirmed = statuses.into_iter().filter(|(_, status)| *status == Status::Confirmed);
    // One more order was confirmed before it was cancelled.
    let confirmed: BTreeSet<_> = confirmed.map(|(id, _)| id).chain(["ord_digit6".to_owned()]).collect();
    assert!(announced.lock().is_empty(), "a suspended endpoint got {:?}", announced.lock());
    for handler in app.cluster.suspended_handlers(Consistency::Linearizable).await {
        app.cluster.resume_handler(&handler).await.expect("resumed");
    }
    let began = Instant::now();
    while *announced.lock() != confirmed {
        assert!(began.elapsed() < PATIENCE, "webhooks for {:?}, not for {confirmed:?}", announced.lock());
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    own_entities_go_on(&app).await;
    assert!(restore(&app.cluster, BACKUP).await.expect("restored before").was_before);
    app.cluster.shutdown().await;

    forgotten_operations_are_not_sent_again().await;
    receiving.abort();
}

async fn orders_go_on(app: &App) -> BTreeMap<String, Status> {
    let statuses = app.settled_orders(Duration::ZERO).await;
    for (names, expected) in [
        (&["digit0", "digit1", "digit2", "digit3", "digit4"][..], Status::Confirmed),
        (&["digit5", "digit6", "digit7", "cancelled"], Status::Cancelled),
        (&["expired1", "expired2"], Status::Expired),
    ] {
        names.iter().for_each(|name| assert_eq!(statuses[&format!("ord_{name}")], expected, "{name}"));
    }
    for (id, status) in &statuses {
        // Every third order of the rush had a reservation that may have run out.
        if let Some(number) = id.strip_prefix("ord_rush").and_then(|number| number.parse::<u32>().ok()) {
            assert!(*status == Status::Confirmed || number % 3 == 0 && *status == Status::Expired, "{id}: {status}");
        }
    }
    app.until::<Payment>("pay_alone", Duration::ZERO, |payment| payment.status == payment::Status::Captured).await;
    let ledger = app.gateway.ledger();
    assert_eq!(ledger.by_payment()["pay_alone"].iter().map(|it| it.captured).collect::<Vec<_>>(), [Some(1002)]);
    statuses
}

async fn own_entities_go_on(app: &App) {
    let from = [192, 0, 2, 1].into();
    let ada = app.until::<Guest>("ada", Duration::ZERO, |events| events.len() == 4).await;
    assert_eq!(ada[..2], [Event::Named { name: "Ada".into(), points: -7 }, Event::Visited { from }]);
    assert!(ada.contains(&Event::Reminded { times: 300 }) && ada.contains(&Event::Mailed(Ok("Welcome!".into()))));

    let again = async |id: &str| {
        let idempotency = Some(Idempotency { key: "first".into(), fingerprint: [1; 16] });
        let options = AskOptions { idempotency, ..AskOptions::default() };
        app.cluster.entity::<Guest>(id).ask_with(guest::Command::Remind { times: 1 }, options).await
    };
    assert_eq!(again("ada").await.expect("the kept reply").reply, Visits { count: 1 });
    assert!(matches!(again("eve").await, Err(AskError::RejectedBefore(why)) if why == "no address"));
    assert_eq!(app.state::<Guest>("ada").await, ada);

    let letters = app.cluster.dead_letters(None, 10).await.expect("listed").data;
    assert_eq!(letters.iter().map(|letter| letter.entity.to_string()).collect::<Vec<_>>(), ["guest/bob"]);
    app.cluster.retry_dead_letter(letters[0].id, None).await.expect("retried");
    app.until::<Guest>("bob", Duration::ZERO, |events| events.contains(&Event::Mailed(Ok("Welcome!".into())))).await;
    assert_eq!(json!(*app.mails.lock()), outside()["mail_keys"]);
}

/// NO-SECOND-CHARGE: the restore comes after the gateway may have forgotten its keys.
async fn forgotten_operations_are_not_sent_again() {
    let app = App::start(1, 48 * 60 * MINUTE).await;
    restore(&app.cluster, BACKUP).await.expect("restored");
    let statuses = app.settled_orders(MINUTE).await;
    // The gateway finds what it has carried out. An operator decides about the rest.
    let found = ["ord_digit1", "ord_digit2", "ord_digit3", "ord_digit4"].map(|id| statuses[id]);
    assert_eq!(found, [Status::NeedsAttention, Status::Confirmed, Status::NeedsAttention, Status::Confirmed]);
    for key in ["pay_digit1:authorize", "pay_digit3:capture"] {
        assert!(!app.gateway.ledger().operations.contains_key(key), "{key} was sent again");
    }
    app.cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_that_cannot_be_carried_over_changes_nothing() {
    let with_guests = || Cluster::in_memory(1).app(quorate::shop::Shop::new()).entity::<Guest>();
    let other_mail = async |_, _: (String, String, String)| Ok::<_, TaskError>(());
    let programs: [(Builder, &str); 3] = [
        (
            Cluster::in_memory(1).app(quorate::shop::Shop::new()),
            "event 1 of guest/ada: this program has no entity type `guest`",
        ),
        (with_guests(), "this program has no task handler `mail`"),
        (with_guests().task_handler("mail", other_mail), "malformed task payload"),
    ];
    for (program, expected) in programs {
        let cluster = program.start().await.expect("starts");
        let refused = restore(&cluster, BACKUP).await.expect_err(expected);
        assert!(matches!(&refused, RestoreError::Incompatible(why) if why.contains(expected)), "{refused}");

        let mut damaged = BACKUP.to_vec();
        damaged[BACKUP.len() / 2] ^= 1;
        for file in [&damaged, &BACKUP[..BACKUP.len() - 1]] {
            assert!(matches!(restore(&cluster, file).await, Err(RestoreError::Damaged(_))));
        }
        assert_eq!(cluster.entity::<Stock>("cup").state(Consistency::Linearizable).await.expect("serves").version, 0);
        cluster.shutdown().await;
    }
}
