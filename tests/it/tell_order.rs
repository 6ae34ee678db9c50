//! TELLS-IN-ORDER: tells from one entity to another take effect in the order of sending.

use futures::{TryStreamExt, future::join_all, stream};
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, AskOptions, Consistency, Idempotency},
};
use quorate_entity::ShardId;
use quorate_net::transport::memory::Network;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::Instant;

const PATIENCE: Duration = Duration::from_secs(30);
const SHARDS: u16 = 4;
const SENDER: &str = "home:sender";

/// Sends numbered notes, and records those that it takes. The part of its id before the colon selects the shard.
struct Notebook;

#[derive(Default, Clone, Serialize, Deserialize)]
struct Notes {
    /// Number of notes sent, by receiver.
    sent: std::collections::BTreeMap<String, u32>,
    taken: Vec<u32>,
    is_open: bool,
    waits_for_echo: bool,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Send {
        to: String,
        kinds: Vec<Kind>,
    },
    Take(u32, Kind),
    Open,
    /// Sends a note with this number to each receiver.
    SendEach(u32, Vec<(String, Kind)>),
    /// Asks the receiver for an echo, and sends it a note when that has come.
    Call(String, Kind),
    Echo {
        to: String,
        kind: Kind,
    },
    Echoed {
        by: String,
        kind: Kind,
    },
}

/// The way in which the receiver treats a note.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
enum Kind {
    Plain,
    /// Rejected in its turn, but accepted after a later note.
    Rejected,
    /// Refused until the receiver is open.
    Refused,
    Panics,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
enum Event {
    Sent { to: String, count: u32 },
    Taken(u32),
    Opened,
    WaitsForEcho(bool),
}

impl Entity for Notebook {
    const TYPE: &'static str = "notebook";
    type State = Notes;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = String;

    fn placement(id: &str) -> &str {
        id.split_once(':').map_or(id, |(placement, _)| placement)
    }

    fn decide(notes: &Notes, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Send { to, kinds } => {
                let (first, count) = (notes.sent.get(&to).copied().unwrap_or(0), kinds.len() as u32);
                let tells = (first..).zip(kinds).map(|(n, kind)| Effect::tell::<Self>(&to, &Command::Take(n, kind)));
                Decision::accept(vec![Event::Sent { to: to.clone(), count }], ()).with_all(tells)
            }
            Command::Take(number, Kind::Rejected) if notes.taken.last() < Some(&number) => Decision::reject("no"),
            // The runtime refuses a decision with an invalid id.
            Command::Take(_, Kind::Refused) if !notes.is_open => {
                Decision::accept(vec![], ()).with(Effect::tell::<Self>("", &Command::Open))
            }
            Command::Take(_, Kind::Panics) => panic!("asked to"),
            Command::Take(number, _) => Decision::accept(vec![Event::Taken(number)], ()),
            Command::Open => Decision::accept(vec![Event::Opened], ()),
            Command::SendEach(number, all) => Decision::accept(vec![], ())
                .with_all(all.into_iter().map(|(to, kind)| Effect::tell::<Self>(to, &Command::Take(number, kind)))),
            Command::Call(to, kind) => Decision::accept(vec![Event::WaitsForEcho(true)], ())
                .with(Effect::tell::<Self>(to, &Command::Echo { to: context.id.to_owned(), kind })),
            Command::Echo { to, kind } => Decision::accept(vec![], ())
                .with(Effect::tell::<Self>(to, &Command::Echoed { by: context.id.to_owned(), kind })),
            Command::Echoed { by, kind } => Decision::accept(vec![Event::WaitsForEcho(false)], ())
                .with(Effect::tell::<Self>(by, &Command::Take(0, kind))),
        }
    }

    fn is_in_progress(notes: &Notes) -> bool {
        notes.waits_for_echo
    }

    fn evolve(notes: &mut Notes, event: &Event) {
        match event {
            Event::Sent { to, count } => *notes.sent.entry(to.clone()).or_default() += count,
            Event::Taken(number) => notes.taken.push(*number),
            Event::Opened => notes.is_open = true,
            Event::WaitsForEcho(waits) => notes.waits_for_echo = *waits,
        }
    }
}

/// A receiver in the shard of [`SENDER`], and one in each other shard.
fn receivers(name: &str) -> Vec<String> {
    let placement =
        |shard: ShardId| (0..).map(|n| format!("p{n}")).find(|placement| ShardId::of(placement, SHARDS) == shard);
    let others = (0..SHARDS).map(ShardId).filter(|shard| *shard != ShardId::of("home", SHARDS));
    let placements = ["home".to_owned()].into_iter().chain(others.filter_map(placement));
    placements.map(|placement| format!("{placement}:{name}")).collect()
}

async fn start(builder: Builder, configure: impl Fn(&mut quorate::Config) + Send + Sync + 'static) -> Cluster {
    crate::logs();
    let builder = builder.entity::<Notebook>().configure(move |config| {
        config.cluster.shards = SHARDS;
        configure(config);
    });
    builder.start().await.expect("a cluster in memory starts")
}

/// Repeats a command under a key of its own until it is known to be taken.
async fn ask(cluster: &Cluster, id: &str, command: impl Fn() -> Command) {
    static KEYS: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    let key = KEYS.fetch_add(1, std::sync::atomic::Ordering::Relaxed).to_string();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let idempotency = Some(Idempotency { key: key.clone(), fingerprint: [0; 16] });
        let options = AskOptions { idempotency, ..AskOptions::default() };
        match cluster.entity::<Notebook>(id).ask_with(command(), options).await {
            Ok(_) => return,
            Err(AskError::Unavailable(error)) => assert!(Instant::now() < deadline, "{error}"),
            Err(other) => panic!("{other:?}"),
        }
    }
}

async fn send(cluster: &Cluster, from: &str, to: &str, kinds: &[Kind]) {
    ask(cluster, from, || Command::Send { to: to.to_owned(), kinds: kinds.to_vec() }).await;
}

async fn wait_until(why: &str, condition: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !condition().await {
        assert!(Instant::now() < deadline, "{why}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until a receiver has taken exactly these notes, in this order.
async fn wait_taken(cluster: &Cluster, id: &str, expected: impl IntoIterator<Item = u32>) {
    let expected: Vec<u32> = expected.into_iter().collect();
    let has_all = async || {
        let Ok(seen) = cluster.entity::<Notebook>(id).state(Consistency::Linearizable).await else { return false };
        let taken = seen.state.taken;
        assert!(expected.starts_with(&taken), "{id} has taken {taken:?} instead of {expected:?}");
        taken.len() == expected.len()
    };
    wait_until(&format!("{id} takes {} notes", expected.len()), has_all).await;
}

async fn applied_index(cluster: &Cluster, id: &str) -> u64 {
    cluster.entity::<Notebook>(id).state(Consistency::Linearizable).await.expect("it answers").applied_index
}

#[tokio::test(flavor = "multi_thread")]
async fn many_tells_of_one_pair_keep_their_order_and_share_log_entries() {
    let cluster = start(Cluster::in_memory(3), |_| {}).await;
    for to in receivers("r") {
        let before = applied_index(&cluster, &to).await;
        send(&cluster, SENDER, &to, &[Kind::Plain; 400]).await;
        wait_taken(&cluster, &to, 0..400).await;
        let entries = applied_index(&cluster, &to).await - before;
        assert!(entries < 100, "{entries} entries for 400 tells to {to}");

        join_all((0..25).map(|_| send(&cluster, SENDER, &to, &[Kind::Plain; 2]))).await;
        wait_taken(&cluster, &to, 0..450).await;
    }
    cluster.shutdown().await;
}

/// Each owner is lost with tells in progress, and with settled ones that are still in the outbox. The next owner of the
/// sender repeats those.
#[tokio::test(flavor = "multi_thread")]
async fn accepted_and_rejected_tells_keep_their_order_through_failovers() {
    const PER_SEND: u32 = 150;
    let network = Network::new();
    let cluster = start(Cluster::in_memory_over(network.clone(), 3), |_| {}).await;
    let (receivers, kinds) = (receivers("r"), [Kind::Plain, Kind::Rejected, Kind::Plain].repeat(50));
    let send_to_all = async |node: &Cluster| join_all(receivers.iter().map(|to| send(node, SENDER, to, &kinds))).await;
    let accepted = |sends: u32| (0..sends * PER_SEND).filter(|number| number % 3 != 1);
    let mut sends = 0;
    for lost in [SENDER, receivers[1].as_str()] {
        let (status, _) = cluster.inspect("notebook", lost, Consistency::Linearizable).await.expect("it answers");
        let owner = cluster.members().into_iter().find(|member| Some(member.node) == status.owner).expect("an owner");
        send_to_all(&cluster).await;
        wait_taken(&cluster, &receivers[1], accepted(sends + 1)).await;
        send_to_all(&cluster).await;
        network.isolate(&owner.name);
        let survivor = cluster.on_node(usize::from(owner.name == "node-1"));
        send_to_all(&survivor).await;
        sends += 3;
        for to in &receivers {
            wait_taken(&survivor, to, accepted(sends)).await;
        }
        network.heal_all();
        for to in &receivers {
            wait_taken(&cluster, to, accepted(sends)).await;
        }
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_tell_holds_back_later_ones_of_its_pair_and_no_others() {
    let cluster = start(Cluster::in_memory(3), |_| {}).await;
    for (to, other) in receivers("r").iter().zip(receivers("other")) {
        send(&cluster, SENDER, to, &[Kind::Plain, Kind::Refused, Kind::Plain]).await;
        send(&cluster, SENDER, to, &[Kind::Plain]).await;
        wait_taken(&cluster, to, [0]).await;
        send(&cluster, SENDER, &other, &[Kind::Plain]).await;
        wait_taken(&cluster, &other, [0]).await;
        send(&cluster, "home:neighbour", to, &[Kind::Plain]).await;
        wait_taken(&cluster, to, [0, 0]).await;
        ask(&cluster, to, || Command::Open).await;
        wait_taken(&cluster, to, [0, 0, 1, 2, 3]).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tells_to_a_stopped_entity_keep_their_order() {
    let cluster = start(Cluster::in_memory(1), |_| {}).await;
    for to in &receivers("r")[..2] {
        cluster.stop_entity("notebook", to, None).await.expect("it stops");
        for _ in 0..10 {
            send(&cluster, SENDER, to, &[Kind::Plain; 5]).await;
        }
        cluster.resume_entity("notebook", to, None).await.expect("it goes on");
        send(&cluster, SENDER, to, &[Kind::Plain]).await;
        wait_taken(&cluster, to, 0..51).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letter_lets_later_tells_go_on() {
    let impatient = (3, Duration::from_millis(100));
    let cluster = start(Cluster::in_memory(1), move |config| {
        (config.shard.refusals_max, config.shard.refusals_for) = impatient;
    })
    .await;
    let pass = async |to: &str, kind: Kind| {
        send(&cluster, SENDER, to, &[Kind::Plain, kind, Kind::Plain, Kind::Plain]).await;
        wait_taken(&cluster, to, [0, 2, 3]).await;
    };
    let (refusing, panicking) = (receivers("refusing"), receivers("panicking"));
    join_all(panicking[..2].iter().map(|to| pass(to, Kind::Panics))).await;
    let letters = async || cluster.dead_letters(None, 10).await.expect("it answers").data;
    assert_eq!(letters().await.len(), 2);
    for to in &refusing[..2] {
        pass(to, Kind::Refused).await;
        // A retry is a new tell.
        ask(&cluster, to, || Command::Open).await;
        cluster.retry_dead_letter(letters().await.last().expect("a letter").id, None).await.expect("it is retried");
        wait_taken(&cluster, to, [0, 2, 3, 1]).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_tells_keep_their_order_through_a_restore_into_any_number_of_shards() {
    let cluster = start(Cluster::in_memory(1), |_| {}).await;
    let receivers = receivers("r");
    for to in &receivers {
        send(&cluster, SENDER, to, &[Kind::Rejected, Kind::Plain, Kind::Refused]).await;
        send(&cluster, SENDER, to, &[Kind::Plain; 300]).await;
    }
    for to in &receivers {
        wait_taken(&cluster, to, [1]).await;
    }
    let parts: Vec<_> = cluster.backup().await.expect("it begins").into_stream().try_collect().await.expect("it ends");
    cluster.shutdown().await;

    for shards in [SHARDS, 1, 3] {
        let into = start(Cluster::in_memory(1), move |config| config.cluster.shards = shards).await;
        into.restore(stream::iter(parts.clone().into_iter().map(Ok::<_, String>))).await.expect("it is restored");
        for to in &receivers {
            send(&into, SENDER, to, &[Kind::Plain]).await;
            ask(&into, to, || Command::Open).await;
        }
        for to in &receivers {
            wait_taken(&into, to, 1..304).await;
        }
        into.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_tell_holds_back_no_other_pair_of_its_batch() {
    let cluster = start(Cluster::in_memory(3), |_| {}).await;
    let ids: Vec<_> = (0..10).flat_map(|n| receivers(&format!("r{n}"))).collect();
    let is_refusing = |id: &str| id.ends_with(":r4");
    for number in 0..3 {
        let kind = |id: &str| if number == 0 && is_refusing(id) { Kind::Refused } else { Kind::Plain };
        let all: Vec<_> = ids.iter().map(|id| (id.clone(), kind(id))).collect();
        ask(&cluster, SENDER, || Command::SendEach(number, all.clone())).await;
    }
    for id in ids.iter().filter(|id| !is_refusing(id)) {
        wait_taken(&cluster, id, 0..3).await;
    }
    for id in ids.iter().filter(|id| is_refusing(id)) {
        wait_taken(&cluster, id, 0..0).await;
        ask(&cluster, id, || Command::Open).await;
        wait_taken(&cluster, id, 0..3).await;
    }
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_request_waits_until_an_entity_and_its_tells_have_settled() {
    let cluster = start(Cluster::in_memory(3), |_| {}).await;
    let call = async |node: usize, to: &str, kind: Kind, wait: Duration| {
        let idempotency = Some(Idempotency { key: to.to_owned(), fingerprint: [0; 16] });
        let options = AskOptions { idempotency, timeout: Some(PATIENCE), ..AskOptions::default() };
        let sender = cluster.on_node(node).entity::<Notebook>(SENDER);
        // The node knows the owner after a read.
        sender.state(Consistency::Linearizable).await.expect("it answers");
        let asked = sender.ask_and_settle(Command::Call(to.to_owned(), kind), options, Notebook::TYPE, wait).await;
        let settling = asked.expect("a healthy cluster takes it");
        (
            settling.answer,
            settling.events.map(|events| events.into_iter().map(|recorded| recorded.event).collect::<Vec<_>>()),
        )
    };
    let taken = async |id: &str| {
        cluster.entity::<Notebook>(id).state(Consistency::Linearizable).await.expect("it answers").state.taken
    };
    for (node, to) in (0..3).zip(receivers("r")) {
        assert_eq!(call(node, &to, Kind::Plain, PATIENCE).await.1, Some(vec![Event::WaitsForEcho(false)]));
        assert_eq!(taken(&to).await, [0]);
        let (again, events) = call(node, &to, Kind::Plain, PATIENCE).await;
        assert!(again.replayed && events.is_none());
    }
    for (node, to) in (0..2).zip(receivers("refusing")) {
        let short = Duration::from_millis(100);
        let (answer, events) = call(node, &to, Kind::Refused, short).await;
        assert_eq!(events, None, "the note has not taken effect");
        let sender = cluster.on_node(node).entity::<Notebook>(SENDER);
        let version = sender.changed(answer.version, PATIENCE).await.expect("the echo comes").version;
        assert!(!sender.until_told(version, Notebook::TYPE, short).await);
        assert!(sender.until_told(version, "other", PATIENCE).await);
        ask(&cluster, &to, || Command::Open).await;
        assert!(sender.until_told(version, Notebook::TYPE, PATIENCE).await);
        assert_eq!(taken(&to).await, [0]);
    }
    cluster.shutdown().await;
}
