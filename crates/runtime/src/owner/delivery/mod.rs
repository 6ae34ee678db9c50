//! Delivers a shard's effects while this node owns it.
//!
//! ```text
//! outbox ─▶ tell ─▶ lane of its pair ─▶ turns ─▶ delivery ─▶ pipeline here, or batch to another shard
//!        ─▶ job ─────────────────────▶ turns ─▶ jobs
//!        ─▶ gathering ◀─ the outcomes of its asks, which travel as tells
//! ```
//!
//! EFFECTS-WITH-EVENTS: an effect stays in the outbox until it is in its receiver's log. It may be sent more than once;
//! the receiver recognises it by (source, number).
//!
//! TELLS-IN-ORDER: a tell is decided only after all earlier tells of its pair are settled or proposed.
//!
//! BOUNDED-CAUSES: the effects of different commands are sent in turn, and the length of a chain of tells is limited.

mod tells;

use super::{
    entities::{Entities, send_replies},
    jobs::{self, Jobs},
    outbox::{DONE_MAX, Outbox, Pair, Permit, Turn},
    session::Session,
    unreadable::UnreadCommands,
};
use crate::replica::{applied::Delivery, entry::Item};
use futures::future::join_all;
use std::{sync::Arc, time::Duration};
use tells::{Deliveries, Sender};

/// Number of effects read from the outbox at once.
const STEP: usize = 256;
/// Time for which deliveries are collected before they are recorded. Nothing waits for the record. If it is lost, the
/// effects are sent again and recognised.
const NOTE_AFTER: Duration = Duration::from_millis(200);
/// Interval between searches for replies that must be sent again.
const SWEEP_INTERVAL: Duration = Duration::from_millis(50);

/// Reads the outbox, and returns the Tokio task that delivers it. Call it before the session takes commands, or their
/// tells could overtake those of earlier sessions.
pub fn run(
    entities: Arc<Entities>,
    jobs: Arc<Jobs>,
    unread: Arc<UnreadCommands>,
) -> impl Future<Output = ()> + Send + 'static {
    let sender =
        Arc::new(Sender { session: entities.session.clone(), outbox: entities.outbox.clone(), entities, unread });
    let mut seen = 0;
    while read_new(&sender, &mut seen) {}
    async move {
        let Sender { session, outbox, .. } = &*sender;
        session.spawn(note_deliveries(session.clone(), outbox.clone()));
        session.spawn(sweep_gatherings(sender.entities.clone()));
        let mut deliveries = Deliveries::default();
        loop {
            let first = next(&sender, &mut seen).await;
            for (number, turn) in std::iter::once(first).chain(std::iter::from_fn(|| outbox.turns.next())).take(STEP) {
                if let Some(pair) = outbox.lanes.begin_delivery(number) {
                    let window = match outbox.window.clone().try_acquire_owned() {
                        Ok(window) => window,
                        Err(_) => {
                            deliveries.send(&sender);
                            let Ok(window) = outbox.window.clone().acquire_owned().await else { return };
                            window
                        }
                    };
                    deliveries.add(&sender, pair, Permit { window, turn });
                } else if let Some(task) = session.machine.outgoing(number) {
                    jobs.start(number, task);
                }
            }
            deliveries.send(&sender);
        }
    }
}

/// Waits for the turn of a job or of a lane. `seen` is the number of the last effect that was read.
async fn next(sender: &Sender, seen: &mut u64) -> (u64, Turn) {
    let Outbox { turns, lanes, .. } = &*sender.outbox;
    loop {
        let has_more = read_new(sender, seen);
        if let Some(next) = turns.next() {
            return next;
        }
        if has_more {
            continue;
        }
        tokio::select! {
            () = sender.session.machine.outbox_grew().notified() => {}
            () = turns.freed() => {}
            () = lanes.scheduled() => {}
        }
    }
}

/// Adds the effects after `seen` to the lanes and the turns. Returns `true` if there may be more.
fn read_new(sender: &Sender, seen: &mut u64) -> bool {
    let Outbox { turns, lanes, senders, gatherings, .. } = &*sender.outbox;
    sender.session.machine.look(|state| {
        let mut senders = senders.lock();
        let mut count = 0;
        for (&number, outgoing) in state.outbox.range(*seen + 1..).take(STEP) {
            let chain = outgoing.chain;
            match &outgoing.delivery {
                Delivery::Tell { to, .. } | Delivery::Ask { to, .. } => {
                    if !senders.contains(&outgoing.from.entity_type) {
                        senders.push(outgoing.from.entity_type.clone());
                    }
                    lanes.add_committed(&Pair { from: outgoing.from.clone(), to: to.clone() }, number, chain);
                }
                Delivery::Task(_) => turns.add(number, chain.root),
                Delivery::Gathering(stored) => gatherings.open(number, &outgoing.from, chain, || stored.clone()),
            }
            *seen = number;
            count += 1;
        }
        count == STEP
    })
}

/// Sends the replies that no ask's end has sent, or that their entity has not taken.
async fn sweep_gatherings(entities: Arc<Entities>) {
    let (session, gatherings) = (&entities.session, &entities.outbox.gatherings);
    loop {
        gatherings.until_open().await;
        let swept = session.machine.look(|state| gatherings.sweep(state, &session.options));
        swept.to_send.into_iter().for_each(|gathered| send_replies(&entities, gathered));
        let give_up = async |(number, why)| {
            jobs::give_up(session, number, why).await;
            jobs::count_given_up("tell", "");
        };
        join_all(swept.to_give_up.into_iter().map(give_up)).await;
        tokio::time::sleep(SWEEP_INTERVAL).await;
    }
}

/// Removes delivered effects from the outbox, many at a time. An ask is still there if others of its gathering are slow. Its
/// outcome is then stored, so that it does not hold back the watermark.
async fn note_deliveries(session: Arc<Session>, outbox: Arc<Outbox>) {
    let mut delivered = outbox.delivered.lock().await;
    let mut numbers = Vec::with_capacity(DONE_MAX);
    loop {
        if delivered.recv_many(&mut numbers, DONE_MAX).await == 0 {
            return;
        }
        if numbers.len() < DONE_MAX {
            // Later deliveries do not wake this task.
            _ = tokio::time::timeout(NOTE_AFTER, outbox.room_wanted.notified()).await;
            let room = DONE_MAX - numbers.len();
            numbers.extend(std::iter::from_fn(|| delivered.try_recv().ok()).take(room));
        }
        let (mut left, mut outcomes) = (Vec::new(), Vec::new());
        session.machine.look(|state| {
            // The item of a consequence in this shard has removed its effect.
            for (&number, outgoing) in numbers.iter().filter_map(|number| state.outbox.get_key_value(number)) {
                match outgoing.delivery.ask_place().filter(|place| state.outbox.contains_key(&place.gathering)) {
                    None => left.push(number),
                    Some(place) => outcomes.extend(outbox.gatherings.outcome(place).map(|outcome| (number, outcome))),
                }
            }
        });
        let done = (!left.is_empty()).then_some(Item::EffectsDone(left));
        let items = [done, (!outcomes.is_empty()).then_some(Item::Replies(outcomes))];
        join_all(items.iter().flatten().map(|item| session.submitter.upkeep(item))).await;
        numbers.clear();
    }
}
