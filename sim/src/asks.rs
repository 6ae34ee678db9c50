//! Checks ASKED-ONCE: pollers ask counters in all shards. A counter replies with a new random number each time that it
//! decides, and records that number. Each ask must take effect once, and the poller must get the recorded number once.
//!
//! Counters also reject asks, and panic. Some asks and some replies are refused for seconds, so that failovers, snapshots,
//! backups and reshardings meet asks of which only a part is answered.

use crate::{counters, deploys::panic_if, faults::pause, settings::one_of, violation, world::World};
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::Consistency,
    entity::{NoReply, Replies},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc, time::Duration};
use tokio::{task::JoinHandle, time::Instant};

/// A poller is in the shard of the counter with its id.
const POLLERS: [&str; 3] = ["a", "b", "c"];
const COUNTERS: [&str; 8] = ["a", "b", "c", "d", "e", "f", "g", "h"];
const PAUSE_MS: RangeInclusive<u64> = 100..=3_000;
/// The probability with which a poll asks a counter.
const ASKED_SHARE: f64 = 0.4;
/// The share of the polls whose last ask is refused for a while, and of those whose replies are.
const SLOW_SHARE: f64 = 0.2;
const REFUSED_MS: u64 = 3_000;
/// A counter rejects one in this many asks.
const REJECTED_ODDS: u64 = 7;
/// A counter panics in one of this many decisions.
const PANIC_ODDS: u64 = 97;
/// The time a healed cluster has to end all polls. A clock that was ahead prolongs a refusal.
const ENDED_WITHIN: Duration = Duration::from_secs(300);
/// Maximum number of reported violations.
const VIOLATIONS_MAX: usize = 3;

const REJECTED: &str = "asks: a sender gets a rejection";
const PANICS: &str = "asks: a receiver panics";
const RESTORED: &str = "asks: a sender gets its replies after a restore";

type Outcome = Result<u64, NoReply<String>>;

/// Asks counters, and records their replies. Its polls are numbered from 0.
struct Poller;

#[derive(Clone, Serialize, Deserialize)]
struct Poll {
    counters: Vec<String>,
    /// The poller refuses the replies until this time.
    refused_until_ms: u64,
    /// The time and the outcomes of each command with replies.
    replies: Vec<(u64, Vec<Outcome>)>,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Begin { counters: Vec<String>, has_slow_ask: bool, has_slow_replies: bool },
    Replied { poll: usize, outcomes: Vec<Outcome> },
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    Begun(Poll),
    Replied { poll: usize, at_ms: u64, outcomes: Vec<Outcome> },
}

/// Replies with a random number.
struct Counter;

/// The number of each accepted poll with its reply, by poller, in the order of the decisions.
type Counts = BTreeMap<String, Vec<(usize, u64)>>;

#[derive(Clone, Serialize, Deserialize)]
struct Count {
    poller: String,
    poll: usize,
    refused_until_ms: u64,
}

impl Entity for Poller {
    const TYPE: &'static str = "poller";
    const IS_PREDICTABLE: bool = true;
    type State = Vec<Poll>;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = String;

    fn decide(polls: &Vec<Poll>, command: Command, context: &Context<'_>) -> Decision<Self> {
        let until_ms = |is_slow: bool| if is_slow { context.now_ms + REFUSED_MS } else { 0 };
        match command {
            Command::Begin { counters, has_slow_ask, has_slow_replies } => {
                let asks = counters.iter().map(|id| {
                    let refused_until_ms = until_ms(has_slow_ask && counters.last() == Some(id));
                    (id, Count { poller: context.id.to_owned(), poll: polls.len(), refused_until_ms })
                });
                let asks = Effect::ask_all::<Counter>(polls.len().to_string(), asks);
                let poll = Poll { counters, refused_until_ms: until_ms(has_slow_replies), replies: Vec::new() };
                Decision::accept(vec![Event::Begun(poll)], ()).with(asks)
            }
            Command::Replied { poll, .. } if context.now_ms < polls[poll].refused_until_ms => {
                Decision::reply(()).with(invalid_effect())
            }
            Command::Replied { poll, outcomes } => {
                Decision::accept(vec![Event::Replied { poll, at_ms: context.now_ms, outcomes }], ())
            }
        }
    }

    fn evolve(polls: &mut Vec<Poll>, event: &Event) {
        match event {
            Event::Begun(poll) => polls.push(poll.clone()),
            Event::Replied { poll, at_ms, outcomes } => polls[*poll].replies.push((*at_ms, outcomes.clone())),
        }
    }

    fn replied(replies: Replies) -> Option<Command> {
        let poll = replies.tag.parse().expect("the tag is the number of a poll");
        Some(Command::Replied { poll, outcomes: replies.of::<Counter>().collect() })
    }
}

impl Entity for Counter {
    const TYPE: &'static str = "counter";
    const IS_PREDICTABLE: bool = true;
    type State = Counts;
    type Command = Count;
    type Event = (Count, u64);
    type Reply = u64;
    type Rejection = String;

    fn decide(_: &Counts, count: Count, context: &Context<'_>) -> Decision<Self> {
        if context.now_ms < count.refused_until_ms {
            return Decision::reply(0).with(invalid_effect());
        }
        panic_if(context.random.is_multiple_of(PANIC_ODDS), PANICS);
        if context.random.is_multiple_of(REJECTED_ODDS) {
            return Decision::reject(rejection(context.id, count.poll));
        }
        Decision::accept(vec![(count, context.random)], context.random)
    }

    fn evolve(counts: &mut Counts, (count, reply): &(Count, u64)) {
        counts.entry(count.poller.clone()).or_default().push((count.poll, *reply));
    }
}

/// Begins polls until it is stopped.
pub struct Polls(JoinHandle<()>);

impl Polls {
    pub fn start(world: &Arc<World>, seed: u64) -> Self {
        [REJECTED, PANICS, RESTORED].into_iter().for_each(counters::declare);
        Self(tokio::spawn(poll_forever(world.clone(), seed)))
    }

    pub fn stop(self) {
        self.0.abort();
    }
}

pub fn register(builder: Builder) -> Builder {
    builder.entity::<Poller>().entity::<Counter>()
}

/// Waits until all polls have ended, and reports the violations.
pub async fn check(world: &World) {
    let polls = checked_polls(world, "ASKED-ONCE").await;
    let mut outcomes = polls.iter().flat_map(|poll| &poll.replies).flat_map(|(_, outcomes)| outcomes);
    if outcomes.any(Result::is_err) {
        counters::count(REJECTED);
    }
}

/// Like [`check`], for a world that was restored after the time `began_ms`.
pub async fn check_restored(world: &World, began_ms: u64) {
    let polls = checked_polls(world, "RESTORED: ASKED-ONCE").await;
    if polls.iter().flat_map(|poll| &poll.replies).any(|(at_ms, _)| *at_ms >= began_ms) {
        counters::count(RESTORED);
    }
}

/// Returns the polls of all pollers, or none after a violation. `name` begins each violation.
async fn checked_polls(world: &World, name: &str) -> Vec<Poll> {
    let deadline = Instant::now() + ENDED_WITHIN;
    loop {
        let all = match world.nodes().pop() {
            Some(up) => read_all(&up.cluster).await,
            None => None,
        };
        let found = match all {
            Some((polls, counts)) => match violations(&polls, &counts) {
                found if found.is_empty() => return polls.concat(),
                found => found,
            },
            None => vec!["the pollers and counters cannot be read".to_owned()],
        };
        if Instant::now() >= deadline {
            found.iter().take(VIOLATIONS_MAX).for_each(|found| violation(format!("{name}: {found}")));
            return Vec::new();
        }
        tokio::time::sleep(Duration::from_secs(5)).await;
    }
}

async fn poll_forever(world: Arc<World>, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed ^ 0xA5C5);
    loop {
        pause(&mut random, PAUSE_MS).await;
        let Some(up) = world.node(random.random_range(0..world.size())) else { continue };
        let counters = COUNTERS.into_iter().filter(|_| random.random_bool(ASKED_SHARE)).map(String::from).collect();
        let has_slow_ask = random.random_bool(SLOW_SHARE);
        let has_slow_replies = random.random_bool(SLOW_SHARE);
        let poller = up.cluster.entity::<Poller>(one_of(&mut random, &POLLERS));
        // The poller numbers its polls, so the outcome does not matter. Beside an old member, the owner refuses them all.
        _ = up.gone.run_until_cancelled(poller.ask(Command::Begin { counters, has_slow_ask, has_slow_replies })).await;
    }
}

/// The states in the orders of [`POLLERS`] and [`COUNTERS`].
async fn read_all(cluster: &Cluster) -> Option<(Vec<Vec<Poll>>, Vec<Counts>)> {
    let (mut polls, mut counts) = (Vec::new(), Vec::new());
    for id in POLLERS {
        polls.push(cluster.entity::<Poller>(id).state(Consistency::Linearizable).await.ok()?.state);
    }
    for id in COUNTERS {
        counts.push(cluster.entity::<Counter>(id).state(Consistency::Linearizable).await.ok()?.state);
    }
    Some((polls, counts))
}

fn violations(polls: &[Vec<Poll>], counts: &[Counts]) -> Vec<String> {
    let mut found = Vec::new();
    for (poller, polls) in POLLERS.into_iter().zip(polls) {
        let mut received = BTreeMap::new();
        for (number, poll) in polls.iter().enumerate() {
            match &poll.replies[..] {
                [(_, outcomes)] if outcomes.len() == poll.counters.len() => {
                    for (counter, outcome) in poll.counters.iter().zip(outcomes) {
                        received.entry(counter.as_str()).or_insert_with(Vec::new).push((number, outcome));
                    }
                }
                other => found.push(format!("poll {number} of {poller} to {:?} has got {other:?}", poll.counters)),
            }
        }
        for (counter, counts) in COUNTERS.into_iter().zip(counts) {
            let recorded = counts.get(poller).map(Vec::as_slice).unwrap_or_default();
            let problem = difference(counter, &received.remove(counter).unwrap_or_default(), recorded);
            found.extend(problem.map(|problem| format!("poller {poller} and counter {counter}: {problem}")));
        }
    }
    found
}

/// Compares the outcomes that a poller has received from a counter with the replies that the counter has recorded.
fn difference(counter: &str, received: &[(usize, &Outcome)], recorded: &[(usize, u64)]) -> Option<String> {
    let mut replies = Vec::new();
    for &(poll, outcome) in received {
        match outcome {
            Ok(reply) => replies.push((poll, *reply)),
            Err(NoReply::Rejected(reason)) if *reason == rejection(counter, poll) => {}
            Err(other) => return Some(format!("poll {poll} has got {other:?}")),
        }
    }
    let at = (0..replies.len().max(recorded.len())).find(|at| replies.get(*at) != recorded.get(*at))?;
    Some(format!("the poll and reply {:?} are recorded, and {:?} are received", recorded.get(at), replies.get(at)))
}

fn rejection(counter: &str, poll: usize) -> String {
    format!("{counter} rejects poll {poll}")
}

/// The runtime refuses a decision with this effect, because its id is invalid.
fn invalid_effect() -> Effect {
    Effect::tell::<Counter>("", &Count { poller: String::new(), poll: 0, refused_until_ms: 0 })
}
