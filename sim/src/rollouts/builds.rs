//! The builds of an app with one entity type: an old one, and a new one for each row of the table in
//! docs/rust/versions.md.

use futures::future::LocalBoxFuture;
use quorate::{
    Builder, Cluster, Context, Decision, Effect, Entity,
    cluster::{AskError, Consistency, Listing, Unavailable},
    entity::{
        Row,
        codec::{self, Codec},
    },
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::marker::PhantomData;

pub const IDS: [&str; 5] = ["a", "b", "c", "d", "e"];
const TIMER_MS: u64 = 3_000;
const EVENTS_MAX: usize = 1_000;

// The flags of a build. The first four raise a version.
const EVENTS: u8 = 1;
const COMMANDS: u8 = 1 << 1;
const STATES: u8 = 1 << 2;
const LISTS: u8 = 1 << 3;
const FILLS_NOTES: u8 = 1 << 4;
const OTHER_LIST: u8 = 1 << 5;
const BINCODE: u8 = 1 << 6;
const OTHER_PLACEMENT: u8 = 1 << 7;

/// The number of the old build. Each other build has the number of its case.
pub const OLD: u16 = 0;

/// A build, and the way in which it is deployed.
pub struct Case {
    pub name: &'static str,
    pub mistake: Option<Mistake>,
    pub build: &'static dyn Build,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Mistake {
    /// A node may refuse to start.
    Misreads,
    /// Clients use a new variant during the rollout, so there is no way back.
    UsesEarly,
    /// The list lacks the ledgers that have not changed since the rollout.
    KeepsOldRows,
}

macro_rules! cases {
    ($($name:literal, $mistake:expr, $build:ty;)*) => {
        &[$(Case { name: concat!("rollout: ", $name), mistake: $mistake, build: &<$build>::BUILD }),*]
    };
}

pub const CASES: &[Case] = cases! {
    "the old build", None, Ledger<0>;
    "a field is added", None, Ledger<0, Noted, Noted, Noted>;
    "a field is added, with STATE_VERSION", None, Ledger<STATES, Noted, Noted, Noted>;
    "a field is removed, and others are reordered", None, Ledger<0, Lean, Lean, Lean>;
    "a variant is added", None, Ledger<0, Extended, Extended>;
    "a variant is added, and used too early", Some(Mistake::UsesEarly), Ledger<0, Extended, Extended>;
    "events change", None, Ledger<EVENTS, Plain, Renamed>;
    "events change without their version", Some(Mistake::Misreads), Ledger<0, Plain, Renamed>;
    "commands change", None, Ledger<COMMANDS, Renamed>;
    "commands change without their version", Some(Mistake::Misreads), Ledger<0, Renamed>;
    "states change", None, Ledger<{ FILLS_NOTES | STATES }, Plain, Plain, Noted>;
    "states change without their version", Some(Mistake::Misreads), Ledger<FILLS_NOTES, Plain, Plain, Noted>;
    "lists change", None, Ledger<{ OTHER_LIST | LISTS }>;
    "lists change without their version", Some(Mistake::KeepsOldRows), Ledger<OTHER_LIST>;
    "replies change", None, Ledger<0, Plain, Plain, Plain, String>;
    "the codec changes", None, Ledger<{ BINCODE | EVENTS | COMMANDS | STATES | LISTS }>;
    "the codec changes without the versions", Some(Mistake::Misreads), Ledger<BINCODE>;
    "the placement changes", Some(Mistake::Misreads), Ledger<OTHER_PLACEMENT>;
};

/// The meaning of a command, an event or an element of a state, in any build.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    pub number: u64,
    pub hop: Hop,
    /// The added field. Its default is 0.
    pub note: u64,
}

/// The way in which a ledger passes an entry on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Hop {
    Stays,
    Tell,
    Timer,
    /// A tell or a timer has brought the entry.
    Arrived,
}

impl Entry {
    /// The ledger to which the ledger `from` passes this entry, and the entry that arrives there.
    pub fn passed_on(self, from: usize) -> Option<(usize, Self)> {
        let to = match self.hop {
            Hop::Tell => from.checked_sub(1).unwrap_or(1),
            Hop::Timer => from,
            Hop::Stays | Hop::Arrived => return None,
        };
        Some((to, Self { hop: Hop::Arrived, ..self }))
    }
}

/// The type in which a build has its entries.
trait Form: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {
    const IS_NEW_VARIANT: bool = false;
    fn of(entry: Entry) -> Self;
    fn entry(&self) -> Entry;
}

#[derive(Clone, Serialize, Deserialize)]
enum Plain {
    Add {
        number: u64,
        hop: Hop,
        #[serde(default)]
        spare: u64,
    },
}

#[derive(Clone, Serialize, Deserialize)]
enum Noted {
    Add {
        number: u64,
        hop: Hop,
        spare: u64,
        #[serde(default)]
        note: u64,
    },
}

#[derive(Clone, Serialize, Deserialize)]
enum Lean {
    Add { hop: Hop, number: u64 },
}

#[derive(Clone, Serialize, Deserialize)]
enum Renamed {
    Append { number: u64, hop: Hop },
}

#[derive(Clone, Serialize, Deserialize)]
enum Extended {
    Add { number: u64, hop: Hop, spare: u64 },
    Note { number: u64, hop: Hop, note: u64 },
}

macro_rules! form_without_note {
    ($form:ident::$variant:ident $(, $spare:ident)?) => {
        impl Form for $form {
            fn of(Entry { number, hop, .. }: Entry) -> Self {
                Self::$variant { number, hop $(, $spare: number)? }
            }

            fn entry(&self) -> Entry {
                let Self::$variant { number, hop, .. } = *self;
                Entry { number, hop, note: 0 }
            }
        }
    };
}

form_without_note!(Plain::Add, spare);
form_without_note!(Lean::Add);
form_without_note!(Renamed::Append);

impl Form for Noted {
    fn of(Entry { number, hop, note }: Entry) -> Self {
        Self::Add { number, hop, spare: number, note }
    }

    fn entry(&self) -> Entry {
        let Self::Add { number, hop, note, .. } = *self;
        Entry { number, hop, note }
    }
}

impl Form for Extended {
    const IS_NEW_VARIANT: bool = true;

    fn of(Entry { number, hop, note }: Entry) -> Self {
        if note == 0 { Self::Add { number, hop, spare: number } } else { Self::Note { number, hop, note } }
    }

    fn entry(&self) -> Entry {
        match *self {
            Self::Add { number, hop, .. } => Entry { number, hop, note: 0 },
            Self::Note { number, hop, note } => Entry { number, hop, note },
        }
    }
}

trait Reply: Default + Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}
impl Reply for u64 {}
impl Reply for String {}

/// Keeps all entries that it gets. The types are those of its commands, events, state's elements and replies.
struct Ledger<const FLAGS: u8, C = Plain, E = Plain, S = Plain, R = u64>(PhantomData<(C, E, S, R)>);

impl<const FLAGS: u8, C, E, S, R> Ledger<FLAGS, C, E, S, R> {
    const BUILD: Self = Self(PhantomData);
    const LIST: &'static str = if Self::has(OTHER_LIST) { "every" } else { "all" };

    const fn has(flag: u8) -> bool {
        FLAGS & flag != 0
    }
}

impl<const FLAGS: u8, C: Form, E: Form, S: Form, R: Reply> Entity for Ledger<FLAGS, C, E, S, R> {
    const TYPE: &'static str = "ledger";
    const CODEC: Codec = if Self::has(BINCODE) { Codec::Bincode } else { Codec::MessagePack };
    const EVENT_VERSION: u16 = 1 + Self::has(EVENTS) as u16;
    const COMMAND_VERSION: u16 = 1 + Self::has(COMMANDS) as u16;
    const STATE_VERSION: u16 = 1 + Self::has(STATES) as u16;
    const LISTS_VERSION: u16 = 1 + Self::has(LISTS) as u16;
    type State = Vec<S>;
    type Command = C;
    type Event = E;
    type Reply = R;
    type Rejection = String;

    fn decide(_: &Vec<S>, command: C, context: &Context<'_>) -> Decision<Self> {
        let entry = command.entry();
        let from = IDS.iter().position(|id| *id == context.id).expect("clients use no other id");
        let effect = entry.passed_on(from).map(|(to, next)| match entry.hop {
            Hop::Tell => Effect::tell::<Self>(IDS[to], &C::of(next)),
            _ => Effect::schedule::<Self>(next.number.to_string(), context.now_ms + TIMER_MS, &C::of(next)),
        });
        Decision::accept(vec![E::of(entry)], R::default()).with_all(effect)
    }

    fn evolve(state: &mut Vec<S>, event: &E) {
        let entry = event.entry();
        state.push(S::of(if Self::has(FILLS_NOTES) { Entry { note: entry.number, ..entry } } else { entry }));
    }

    fn rows(_: &Vec<S>) -> Vec<Row> {
        vec![Row::new(Self::LIST, "", 0)]
    }

    fn placement(id: &str) -> &str {
        if Self::has(OTHER_PLACEMENT) { IDS[0] } else { id }
    }

    fn upcast_event(version: u16, bytes: &[u8]) -> Result<E, codec::Error> {
        upcast("event", version, Self::EVENT_VERSION, bytes).map(E::of)
    }

    fn upcast_command(version: u16, bytes: &[u8]) -> Result<C, codec::Error> {
        upcast("command", version, Self::COMMAND_VERSION, bytes).map(C::of)
    }
}

fn upcast(what: &'static str, found: u16, known: u16, bytes: &[u8]) -> Result<Entry, codec::Error> {
    match found {
        1 => Codec::MessagePack.decode::<Plain>(what, bytes).map(|old| old.entry()),
        _ => Err(codec::Error::UnknownVersion { what, found, known }),
    }
}

/// A ledger, as one node shows it.
pub struct Reading {
    pub state: Vec<Entry>,
    /// The result of the events that the state should have.
    pub folded: Vec<Entry>,
    pub events: Vec<Entry>,
}

type Pending<'a, T, E = Unavailable> = LocalBoxFuture<'a, Result<T, E>>;

/// The code of a build, without its types.
pub trait Build {
    fn register(&self, builder: Builder) -> Builder;
    /// The part of an entry that a client of this build sends.
    fn sendable(&self, entry: Entry, may_use_variant: bool) -> Entry;
    fn send<'a>(&self, cluster: &'a Cluster, id: &'a str, entry: Entry) -> Pending<'a, (), AskError<String>>;
    fn read<'a>(&self, cluster: &'a Cluster, id: &'a str, consistency: Consistency) -> Pending<'a, Reading>;
    /// The number of ledgers in the list.
    fn count<'a>(&self, cluster: &'a Cluster) -> Pending<'a, usize>;
}

impl<const FLAGS: u8, C: Form, E: Form, S: Form, R: Reply> Build for Ledger<FLAGS, C, E, S, R> {
    fn register(&self, builder: Builder) -> Builder {
        builder.entity::<Self>()
    }

    fn sendable(&self, entry: Entry, may_use_variant: bool) -> Entry {
        if C::IS_NEW_VARIANT && !may_use_variant { Entry { note: 0, ..entry } } else { C::of(entry).entry() }
    }

    fn send<'a>(&self, cluster: &'a Cluster, id: &'a str, entry: Entry) -> Pending<'a, (), AskError<String>> {
        Box::pin(async move { cluster.entity::<Self>(id).ask(C::of(entry)).await.map(drop) })
    }

    fn read<'a>(&self, cluster: &'a Cluster, id: &'a str, consistency: Consistency) -> Pending<'a, Reading> {
        Box::pin(async move {
            let ledger = cluster.entity::<Self>(id);
            let now = ledger.state(consistency).await?;
            let history = ledger.history(0, EVENTS_MAX, consistency).await?;
            let mut folded = Vec::new();
            for recorded in history.iter().filter(|recorded| recorded.sequence <= now.version) {
                Self::evolve(&mut folded, &recorded.event);
            }
            Ok(Reading {
                state: now.state.iter().map(S::entry).collect(),
                folded: folded.iter().map(S::entry).collect(),
                events: history.iter().map(|recorded| recorded.event.entry()).collect(),
            })
        })
    }

    fn count<'a>(&self, cluster: &'a Cluster) -> Pending<'a, usize> {
        Box::pin(async move { Ok(cluster.list::<Self>(&Listing::of(Self::LIST, "")).await?.data.len()) })
    }
}
