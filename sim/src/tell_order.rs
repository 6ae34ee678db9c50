//! Checks TELLS-IN-ORDER: senders tell numbered notes to receivers in their own shard and in the other one. The receivers
//! reject some notes, and refuse some for a while. They must take all accepted notes once, in the order of their numbers.

use crate::world::World;
use futures::{StreamExt, stream::FuturesUnordered};
use quorate::{Cluster, Context, Decision, Effect, Entity, cluster::Consistency};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::{task::JoinHandle, time::Instant};

/// Each entity tells all of them, itself included. There are more than shards, so some share one.
const IDS: [&str; 5] = ["a", "b", "c", "d", "e"];
const PAUSE_MS: RangeInclusive<u64> = 100..=4_000;
/// The number of concurrent commands to one sender, and of notes in one command.
const BURST: RangeInclusive<u64> = 1..=4;
/// One in this many notes is rejected.
const REJECTED_STEP: u64 = 7;
/// One in this many notes is refused until this time after it was sent.
const REFUSED_STEP: u64 = 23;
const REFUSED_MS: u64 = 300;
const BUSY_PAUSE: Duration = Duration::from_millis(80);
/// The time a healed cluster has to deliver all notes. A clock that was ahead prolongs a refusal.
const DELIVERED_WITHIN: Duration = Duration::from_secs(300);

/// Sends numbered notes, and takes those of others.
pub struct Notebook;

#[derive(Default, Clone, Serialize, Deserialize)]
pub struct Notes {
    /// The number of the last note, by receiver. The first note has the number 1.
    sent: BTreeMap<String, u64>,
    /// By sender.
    taken: BTreeMap<String, Taken>,
}

#[derive(Default, Clone, Copy, Serialize, Deserialize)]
struct Taken {
    count: u64,
    last: u64,
    /// The first note that was out of order, and the note before it.
    misplaced: Option<(u64, u64)>,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Send { to: String, count: u64, are_refused: bool },
    Take { from: String, number: u64, refused_until_ms: u64 },
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Event {
    Sent { to: String, count: u64 },
    Taken { from: String, number: u64 },
}

impl Entity for Notebook {
    const TYPE: &'static str = "notebook";
    type State = Notes;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = String;

    fn decide(notes: &Notes, command: Command, context: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Send { to, count, are_refused } => {
                let last = notes.sent.get(&to).copied().unwrap_or(0);
                let note = |number: u64| {
                    let is_refused = are_refused || number.is_multiple_of(REFUSED_STEP);
                    let refused_until_ms = if is_refused { context.now_ms + REFUSED_MS } else { 0 };
                    Command::Take { from: context.id.to_owned(), number, refused_until_ms }
                };
                let tells = (last + 1..=last + count).map(|number| Effect::tell::<Self>(&to, &note(number)));
                Decision::accept(vec![Event::Sent { to: to.clone(), count }], ()).with_all(tells)
            }
            // A rejected note that is repeated after a later one is accepted, so that the check sees it.
            Command::Take { from, number, .. }
                if is_rejected(number) && notes.taken.get(&from).is_none_or(|taken| taken.last < number) =>
            {
                Decision::reject("in its turn")
            }
            // The runtime refuses a decision with an invalid id.
            Command::Take { refused_until_ms, .. } if context.now_ms < refused_until_ms => {
                let invalid =
                    Effect::tell::<Self>("", &Command::Send { to: String::new(), count: 0, are_refused: false });
                Decision::accept(Vec::new(), ()).with(invalid)
            }
            Command::Take { from, number, .. } => Decision::accept(vec![Event::Taken { from, number }], ()),
        }
    }

    fn evolve(notes: &mut Notes, event: &Event) {
        match event {
            Event::Sent { to, count } => *notes.sent.entry(to.clone()).or_default() += count,
            Event::Taken { from, number } => {
                let taken = notes.taken.entry(from.clone()).or_default();
                let expected = taken.last + if is_rejected(taken.last + 1) { 2 } else { 1 };
                if *number != expected {
                    taken.misplaced.get_or_insert((*number, taken.last));
                }
                (taken.count, taken.last) = (taken.count + 1, *number);
            }
        }
    }
}

/// Sends notes until it is stopped.
pub struct Senders(JoinHandle<()>);

impl Senders {
    pub fn start(world: &Arc<World>, seed: u64) -> Self {
        Self(tokio::spawn(send_forever(world.clone(), seed)))
    }

    pub fn stop(self) {
        self.0.abort();
    }
}

/// Waits until all notes are delivered, and returns the violations. Also checks a restored world.
pub async fn check(world: &World) -> Vec<String> {
    let deadline = Instant::now() + DELIVERED_WITHIN;
    loop {
        let all = match world.nodes().pop() {
            Some(up) => read_all(&up.cluster).await,
            None => None,
        };
        let found = all.map_or_else(|| vec!["the notebooks cannot be read".to_owned()], |all| violations(&all));
        if found.is_empty() || Instant::now() >= deadline {
            return found.into_iter().map(|found| format!("TELLS-IN-ORDER: {found}")).collect();
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}

async fn send_forever(world: Arc<World>, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed ^ 0x7E11);
    loop {
        tokio::time::sleep(Duration::from_millis(random.random_range(PAUSE_MS))).await;
        let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
        let [from, to] = [(); 2].map(|()| IDS[random.random_range(0..IDS.len())]);
        let counts: Vec<u64> = (0..random.random_range(BURST)).map(|_| random.random_range(BURST)).collect();
        let sender = up.cluster.entity::<Notebook>(from);
        // The sender numbers its notes, so the outcome of a command does not matter.
        let asks =
            counts.into_iter().map(|count| sender.ask(Command::Send { to: to.to_owned(), count, are_refused: false }));
        tokio::select! {
            biased;
            () = up.gone.cancelled() => {}
            _ = futures::future::join_all(asks) => {}
        }
    }
}

/// Keeps tells in progress for this time. Each is refused for a while, and is therefore sent alone.
pub async fn send_many(world: &World, time: Duration, random: &mut StdRng) {
    let mut asks = FuturesUnordered::new();
    let send = async {
        loop {
            if let Some(up) = world.node(random.random_range(0..world.size())) {
                let [from, to] = [(); 2].map(|()| IDS[random.random_range(0..IDS.len())]);
                asks.push(async move {
                    let (sender, send) = (
                        up.cluster.entity::<Notebook>(from),
                        Command::Send { to: to.into(), count: 1, are_refused: true },
                    );
                    up.gone.run_until_cancelled(sender.ask(send)).await;
                });
            }
            // A sealed sender does not answer, so the next command does not wait for this one.
            let answer = async {
                while asks.next().await.is_some() {}
                std::future::pending::<()>().await
            };
            _ = tokio::time::timeout(BUSY_PAUSE, answer).await;
        }
    };
    _ = tokio::time::timeout(time, send).await;
}

/// The states in the order of [`IDS`].
async fn read_all(cluster: &Cluster) -> Option<Vec<Notes>> {
    let mut all = Vec::new();
    for id in IDS {
        all.push(cluster.entity::<Notebook>(id).state(Consistency::Linearizable).await.ok()?.state);
    }
    Some(all)
}

fn violations(all: &[Notes]) -> Vec<String> {
    let mut found = Vec::new();
    for (from, sender) in IDS.into_iter().zip(all) {
        for (to, receiver) in IDS.into_iter().zip(all) {
            let sent = sender.sent.get(to).copied().unwrap_or(0);
            let accepted = sent - sent / REJECTED_STEP;
            let Taken { count, misplaced, .. } = receiver.taken.get(from).copied().unwrap_or_default();
            if let Some((number, before)) = misplaced {
                found.push(format!("{to} has taken note {number} of {from} after note {before}"));
            } else if count != accepted {
                found.push(format!("{to} has taken {count} notes of {from} instead of {accepted}"));
            }
        }
    }
    found
}

fn is_rejected(number: u64) -> bool {
    number.is_multiple_of(REJECTED_STEP)
}
