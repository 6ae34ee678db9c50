//! Delivers a shard's effects while this node owns it.
//!
//! EFFECTS-WITH-EVENTS: an effect stays in the outbox until it is in its receiver's log. It may be sent more than once;
//! the receiver recognises it by (source, number).
//!
//! BOUNDED-CAUSES: the effects of different commands are sent in turn, and the length of a chain of tells is limited.

use super::{
    local_tells::LocalTells,
    retry_limit::{RetryLimit, refusal},
    session::Session,
    tasks,
    turns::{Turn, Turns},
};
use crate::{
    replica::{
        applied::{Delivery, Outgoing},
        entry::Item,
    },
    request::{CausalChain, Cause, CommandReply, CommandRequest, Unavailable},
};
use parking_lot::Mutex;
use quorate_entity::{EntityKey, Versioned};
use quorate_telemetry::Traceparent;
use std::{collections::BTreeMap, iter, sync::Arc, time::Duration};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, mpsc},
    time::Instant,
};

/// Number of effects read from the outbox at once.
const STEP: usize = 256;
/// Effects with one root may use 1/8 of `shard.tells_in_flight`.
const ROOT_SHARE: usize = 8;
/// Maximum number of deliveries recorded in one item.
const DONE_MAX: usize = 512;
/// Time for which deliveries are collected before they are recorded. Nothing waits for the record. If it is lost, the
/// effects are sent again and recognised.
const NOTE_AFTER: Duration = Duration::from_millis(200);
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(5);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
const TRACES_MAX: usize = 4096;

/// The limits and the bookkeeping of deliveries.
pub struct Outbox {
    /// One permit for each tell in progress.
    pub window: Arc<Semaphore>,
    pub turns: Turns,
    pub local: LocalTells,
    pub traces: Traces,
    /// Takes the numbers of effects that need no further delivery.
    pub done: mpsc::Sender<u64>,
}

impl Outbox {
    /// Also returns the receiver for [`run`].
    pub fn new(tells_in_flight: usize) -> (Self, mpsc::Receiver<u64>) {
        let (done, delivered) = mpsc::channel(DONE_MAX * 4);
        let window = Arc::new(Semaphore::new(tells_in_flight));
        let turns = Turns::new(tells_in_flight / ROOT_SHARE);
        (Self { window, turns, local: LocalTells::default(), traces: Traces::default(), done }, delivered)
    }
}

/// The trace contexts of the commands that caused the latest effects, by effect number. They are not worth a place in the
/// log: the next owner begins new traces.
#[derive(Default)]
pub struct Traces(Mutex<BTreeMap<u64, Traceparent>>);

impl Traces {
    /// Stores the cause of the `count` effects after `last_effect`.
    pub fn add(&self, last_effect: u64, count: usize, cause: Traceparent) {
        let mut traces = self.0.lock();
        traces.extend((last_effect + 1..).take(count).map(|number| (number, cause)));
        while traces.len() > TRACES_MAX {
            traces.pop_first();
        }
    }

    pub fn take(&self, number: u64) -> Option<Traceparent> {
        self.0.lock().remove(&number)
    }
}

pub async fn run(session: Arc<Session>, delivered: mpsc::Receiver<u64>) {
    session.spawn(note_deliveries(session.clone(), delivered));
    let (window, done) = (&session.outbox.window, &session.outbox.done);
    let mut seen = 0;
    loop {
        let (number, outgoing, turn) = next(&session, &mut seen).await;
        match outgoing.delivery {
            Delivery::Tell { .. } if outgoing.chain.length > session.options.chain_max => {
                session.spawn(end_chain(session.clone(), number));
            }
            Delivery::Tell { to, command } => {
                let Ok(place) = window.clone().acquire_owned().await else { return };
                let (session_, done, window) = (session.clone(), done.clone(), window.clone());
                let span = tracing::debug_span!("tell", entity = %to);
                session.spawn(Traceparent::run(session.outbox.traces.take(number), span, async move {
                    let tell = Tell { session: &session_, number, to, command, chain: outgoing.chain };
                    match tell.until_taken(&window, place, turn).await {
                        // The receiver lives as long as the session.
                        Ok(()) => _ = done.send(number).await,
                        Err(why) => give_up(&session_, number, why).await,
                    }
                }));
            }
            Delivery::Task(_) => tasks::start(&session, number, outgoing, done.clone()),
        }
    }
}

/// Number of effects with this root that count against `shard.outbox_per_cause`.
pub fn waiting_of(session: &Session, root: u32) -> usize {
    session.machine.look(|state| state.waiting_of(root))
}

/// Waits for the next effect to send. `seen` is the last number that was added to `turns`.
async fn next(session: &Session, seen: &mut u64) -> (u64, Outgoing, Turn) {
    let Outbox { turns, local, .. } = &session.outbox;
    loop {
        let (found, has_read) = session.machine.look(|state| {
            let before = *seen;
            let new = state.outbox.range(before + 1..).take(STEP).map(|(number, _)| *number);
            for number in local.left_to_outbox(new.inspect(|number| *seen = *number), before) {
                if let Some(outgoing) = state.outbox.get(&number) {
                    turns.add(number, outgoing.chain.root);
                }
            }
            // Some effects may have left the outbox meanwhile.
            let found = iter::from_fn(|| turns.next())
                .find_map(|(number, turn)| state.outbox.get(&number).map(|outgoing| (number, outgoing.clone(), turn)));
            (found, *seen != before)
        });
        if let Some(found) = found {
            return found;
        }
        if has_read {
            continue;
        }
        tokio::select! {
            () = session.machine.outbox_grew().notified() => {}
            () = turns.freed() => {}
        }
    }
}

/// BOUNDED-CAUSES: a chain of effects without an end is a defect of the entities.
async fn end_chain(session: Arc<Session>, number: u64) {
    let why = format!(
        "it follows {} effects in a row that one command has led to (`shard.chain_max`)",
        session.options.chain_max
    );
    give_up(&session, number, why).await;
}

async fn give_up(session: &Session, number: u64, why: String) {
    tasks::give_up(session, number, why).await;
    tasks::count_given_up("tell", "");
}

struct Tell<'a> {
    session: &'a Arc<Session>,
    number: u64,
    to: EntityKey,
    command: Versioned,
    chain: CausalChain,
}

impl Tell<'_> {
    /// Sends the effect until its receiver has it. Returns an error if the receiver refused it too often for too long.
    async fn until_taken(
        &self,
        window: &Arc<Semaphore>,
        place: OwnedSemaphorePermit,
        turn: Turn,
    ) -> Result<(), String> {
        let (mut place, mut turn, mut backoff) = (Some(place), Some(turn), BACKOFF_MIN);
        let mut retry_limit = RetryLimit::new(&self.session.options);
        loop {
            if place.is_none() {
                place = window.clone().acquire_owned().await.ok();
            }
            let reply = self.send().await;
            match &reply {
                CommandReply::Done { .. } | CommandReply::Duplicate => return Ok(()),
                CommandReply::Rejected(_) => {
                    tracing::debug!(to = %self.to, "a tell was rejected");
                    return Ok(());
                }
                other => tracing::debug!(to = %self.to, ?other, "a tell is not delivered yet"),
            }
            if let Some((reason, why)) = refusal(&reply) {
                metrics::counter!("quorate_tells_refused_total", "reason" => reason).increment(1);
                if retry_limit.ends_at(Instant::now()) {
                    return Err(why);
                }
                // Other effects need not wait for this one.
                drop((place.take(), turn.take()));
                tokio::time::sleep(retry_limit.pause()).await;
            } else {
                if matches!(reply, CommandReply::Unavailable(Unavailable::Overloaded { .. })) {
                    // Other effects with the same root keep waiting, because they would be held back as well.
                    drop(place.take());
                }
                tokio::time::sleep(backoff).await;
                backoff = (backoff * 2).min(BACKOFF_MAX);
            }
        }
    }

    async fn send(&self) -> CommandReply {
        let session = self.session;
        let done_below = session.machine.outbox_first();
        let cause = Cause::Effect { source: session.group_id, number: self.number, done_below };
        let request = CommandRequest::new(self.to.clone(), self.command.clone(), cause, self.chain);
        session.others.command(request, ATTEMPT_TIMEOUT).await
    }
}

/// Removes delivered effects from the outbox, many at a time.
async fn note_deliveries(session: Arc<Session>, mut delivered: mpsc::Receiver<u64>) {
    let mut numbers = Vec::with_capacity(DONE_MAX);
    loop {
        if delivered.recv_many(&mut numbers, DONE_MAX).await == 0 {
            return;
        }
        let until = tokio::time::Instant::now() + NOTE_AFTER;
        while numbers.len() < DONE_MAX {
            let room = DONE_MAX - numbers.len();
            match tokio::time::timeout_at(until, delivered.recv_many(&mut numbers, room)).await {
                Ok(0) => return,
                Ok(_) => {}
                Err(_) => break,
            }
        }
        // The item of a consequence in this shard has removed its effect.
        let left = session.machine.look(|state| {
            numbers.iter().copied().filter(|number| state.outbox.contains_key(number)).collect::<Vec<_>>()
        });
        if !left.is_empty() {
            session.submitter.upkeep(&Item::EffectsDone(left)).await;
        }
        session.outbox.local.removed(&numbers);
        numbers.clear();
    }
}
