//! Stores the limits' part of an owner's memory, so that the next owner has it, too.
//!
//! Most queues have no notes. They are about [attempts that stop](super::stopping), and about slow rates.

use super::{
    commands::ASK_PAUSE,
    leasable::Leasable,
    stopping::{self, Attempt, Notice},
    tracker::Tracker,
};
use crate::{
    queues::{Never, Settings},
    tasks::{Task, id},
};
use futures::future::join_all;
use quorate_entity::{Context, Decision, Effect, Entity, Row};
use quorate_runtime::cluster::{Cluster, NodeHandle, OwnedShard, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};

/// The notes of each queue.
const BY_QUEUE: &str = "queue";
const RATE_PREFIX: &str = "rate:";
const TIMER: &str = "expiry";
/// Maximum number of notes that are read or written at once.
const STEP: usize = 256;

/// The entity of one note. Its id is that of its task, or [`rate_id`].
pub struct OwnerNote;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub queue: String,
    /// The note is deleted at this time.
    pub expires_at_ms: u64,
    pub subject: Subject,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Subject {
    Attempt(Attempt),
    /// The last lease of a queue with a slow rate.
    LastLease {
        at_ms: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Store(Note),
    /// Deletes the note if its time has come.
    Expire,
}

/// The latest notes that are not stored yet, by id.
pub type Unsaved = BTreeMap<Arc<str>, Note>;

impl Entity for OwnerNote {
    const TYPE: &'static str = "quorate_queue_note";
    const IS_BUILT_IN: bool = true;
    const HANDLES_ERASURE: bool = true;
    const LISTS_VERSION: u16 = 1;

    type State = Option<Note>;
    type Command = Command;
    type Event = Note;
    type Reply = ();
    type Rejection = Never;

    fn placement(id: &str) -> &str {
        id.strip_prefix(RATE_PREFIX).or_else(|| id::queue_of(id)).unwrap_or(id)
    }

    fn decide(state: &Option<Note>, command: Command, context: &Context<'_>) -> Decision<Self> {
        let timer = |note: &Note| Effect::schedule::<Self>(TIMER, note.expires_at_ms, &Command::Expire);
        match (command, state) {
            (Command::Store(note), _) => {
                // A timer that comes too early sets the next one, so none is ever replaced.
                let first_timer = state.is_none().then(|| timer(&note));
                Decision::accept(vec![note], ()).with(Effect::forget_history()).with_all(first_timer)
            }
            (Command::Expire, Some(note)) if context.now_ms < note.expires_at_ms => {
                Decision::reply(()).with(timer(note))
            }
            (Command::Expire, _) => Decision::reply(()).with(Effect::erase()),
        }
    }

    fn evolve(state: &mut Option<Note>, note: &Note) {
        *state = Some(note.clone());
    }

    fn rows(state: &Option<Note>) -> Vec<Row> {
        state.iter().map(|note| Row::new(BY_QUEUE, note.queue.clone(), 0)).collect()
    }
}

pub fn rate_id(queue: &str) -> Arc<str> {
    [RATE_PREFIX, queue].concat().into()
}

/// The note of a lease that begins now, if the rate is below one a second. A new owner begins a faster rate with one burst.
pub fn of_lease(shard: &OwnedShard, queue: &str, settings: &Settings) -> Option<Note> {
    let per_second = settings.rate_per_second.filter(|per_second| *per_second < 1.0)?;
    let at_ms = shard.now_ms();
    let expires_at_ms = at_ms.saturating_add((1000.0 / per_second) as u64);
    Some(Note { queue: queue.to_owned(), expires_at_ms, subject: Subject::LastLease { at_ms } })
}

/// Replaces the note of a lease that was undone.
pub fn of_refund(shard: &OwnedShard, queue: &str, settings: &Settings) -> Option<Note> {
    let note = of_lease(shard, queue, settings)?;
    Some(Note { subject: Subject::LastLease { at_ms: 0 }, ..note })
}

/// The stored notes of a queue, by id.
pub fn read(shard: &OwnedShard, queue: &str) -> Result<BTreeMap<Arc<str>, Subject>, Unavailable> {
    let mut notes = BTreeMap::new();
    let mut after = None;
    loop {
        let mut places = shard.places::<OwnerNote>((BY_QUEUE, queue), after.as_ref(), STEP)?;
        for place in &places {
            if let Some(note) = shard.look::<OwnerNote, _>(&place.id, Clone::clone)?.flatten() {
                notes.insert(place.id.as_str().into(), note.subject);
            }
        }
        if places.len() < STEP {
            return Ok(notes);
        }
        after = places.pop();
    }
}

/// Stores the unsaved notes of an index.
pub struct Notes<E> {
    node: NodeHandle,
    tracker: Arc<Tracker<E>>,
    saving: tokio::sync::Mutex<()>,
}

impl<E: Leasable> Notes<E> {
    pub fn start(node: NodeHandle, tracker: &Arc<Tracker<E>>) -> Arc<Self> {
        let notes = Arc::new(Self { node, tracker: tracker.clone(), saving: tokio::sync::Mutex::default() });
        tracker.shard.spawn(notes.clone().keep_saved());
        notes
    }

    /// Stores the notes for which no request waits, and those that could not be stored at once.
    async fn keep_saved(self: Arc<Self>) {
        loop {
            self.tracker.notes_changed.notified().await;
            self.tracker.shard.until_not_held().await;
            if !self.save().await {
                tokio::time::sleep(ASK_PAUSE).await;
            }
        }
    }

    /// Stores the notes that exist now. Returns `false` if some are left for [`Self::keep_saved`].
    pub async fn save(&self) -> bool {
        // An older note must not overtake a newer one.
        let _one_at_a_time = self.saving.lock().await;
        let Some(cluster) = self.node.cluster() else { return false };
        // A note stays unsaved until it is stored, because this future may be dropped.
        let notes: Vec<_> = self.tracker.index.lock().unsaved.clone().into_iter().collect();
        for step in notes.chunks(STEP) {
            if !Box::pin(store(&cluster, step)).await {
                self.tracker.notes_changed.notify_one();
                return false;
            }
            let unsaved = &mut self.tracker.index.lock().unsaved;
            for (id, note) in step {
                if unsaved.get(id) == Some(note) {
                    unsaved.remove(id);
                }
            }
        }
        true
    }
}

impl Notes<Task> {
    pub async fn note_stopping(&self, notice: &Notice) -> Result<(), Unavailable> {
        if stopping::apply_notice(&self.tracker, notice)? {
            // The caller may be lost before the note is stored.
            self.tracker.notes_changed.notify_one();
            self.save().await;
        }
        Ok(())
    }
}

/// Returns `true` if the notes need not be sent again.
async fn store(cluster: &Cluster, notes: &[(Arc<str>, Note)]) -> bool {
    let mut asks = Vec::with_capacity(notes.len());
    for (id, note) in notes {
        let entity = cluster.entity::<OwnerNote>(&**id);
        asks.push(async move { entity.ask(Command::Store(note.clone())).await.is_ok() });
    }
    !join_all(asks).await.contains(&false)
}
