//! Fires the durable timers of a shard while this node owns it, and deletes expired idempotency keys.

mod refused;

use super::{
    retry_limit::refusal,
    session::Session,
    unreadable::{UnreadCommands, UnreadablePart},
};
use crate::{
    replica::{applied::Timer, entry::Item},
    request::{Cause, CommandReply, CommandRequest, Unavailable},
};
use futures::{StreamExt, stream::FuturesUnordered};
use parking_lot::Mutex;
use refused::RefusedTimers;
use std::{collections::BTreeSet, sync::Arc, time::Duration};

/// Maximum number of timers fired at once.
const STEP: usize = 128;
/// Later timers wait no longer than this for those of a slow entity,
const STEP_WAIT_MAX: Duration = Duration::from_millis(250);
/// unless this many are in progress.
const FIRING_MAX: usize = 1024;
const FIRE_TIMEOUT: Duration = Duration::from_secs(5);
/// Wait before timers that could not be fired are tried again.
const RETRY_AFTER: Duration = Duration::from_millis(100);
const FORGET_INTERVAL_MS: u64 = 60_000;
/// Maximum number of answers deleted by one item.
const FORGET_STEP: u32 = 2000;
/// Answers are kept this much longer than necessary, because the clock of the owner that deletes them may be ahead of
/// the clock of the owner that stored them.
const FORGET_SLACK_MS: u64 = 60_000;
/// Interval between checks for a new checkpoint.
const CHECKPOINT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Default)]
struct Firing {
    /// The numbers of the timers in progress.
    numbers: Mutex<BTreeSet<u64>>,
    refused: Mutex<RefusedTimers>,
    unread: Arc<UnreadCommands>,
}

pub async fn run(session: Arc<Session>, unread: Arc<UnreadCommands>) {
    let firing = Arc::new(Firing { unread, ..Firing::default() });
    loop {
        session.machine.hold().until_off().await;
        let changed = session.machine.timers_changed().notified();
        let now_ms = session.clock.now_ms();
        match session.machine.next_timer_at_ms() {
            Some(due_ms) if due_ms <= now_ms => {
                if !fire_due(&session, &firing, now_ms).await {
                    tokio::time::sleep(RETRY_AFTER).await;
                }
            }
            Some(due_ms) => {
                tokio::select! {
                    () = session.clock.sleep_until(due_ms) => {}
                    () = changed => {}
                }
            }
            None => changed.await,
        }
    }
}

/// Fires the next due timers. Returns `false` if some of them must be tried again, or if all are in progress.
async fn fire_due(session: &Arc<Session>, firing: &Arc<Firing>, now_ms: u64) -> bool {
    let in_progress = firing.numbers.lock().clone();
    let mut due = match session.machine.due_timers(now_ms, (in_progress.len() + STEP).min(FIRING_MAX)) {
        Ok(due) => due,
        Err(error) => {
            tracing::error!(%error, "timers cannot be read");
            return false;
        }
    };
    due.retain(|(_, number, _)| !in_progress.contains(number));
    due.truncate(STEP.min(FIRING_MAX - in_progress.len()));
    if due.is_empty() {
        return in_progress.is_empty();
    }
    let mut fired = FuturesUnordered::new();
    for (at_ms, number, timer) in due {
        let (session, firing) = (session.clone(), firing.clone());
        firing.numbers.lock().insert(number);
        fired.push(async move {
            let is_fired = fire(&session, &firing, at_ms, number, timer).await;
            firing.numbers.lock().remove(&number);
            is_fired
        });
    }
    let mut are_fired = true;
    let all = async {
        while let Some(is_fired) = fired.next().await {
            are_fired &= is_fired;
        }
    };
    if tokio::time::timeout(STEP_WAIT_MAX, all).await.is_err() {
        session.spawn(async move { while fired.next().await.is_some() {} });
    }
    are_fired
}

async fn fire(session: &Arc<Session>, firing: &Firing, at_ms: u64, number: u64, timer: Timer) -> bool {
    if timer.chain.length > session.options.chain_max {
        return session.submitter.upkeep(&Item::TimerToOutbox { at_ms, number }).await;
    }
    let request = CommandRequest::new(timer.entity, timer.command, Cause::Timer { at_ms, number }, timer.chain);
    let entity = request.key.clone();
    let put_off = |refusal| firing.refused.lock().next_step(at_ms, number, refusal, session);
    let reply = session.others.command(request, FIRE_TIMEOUT).await;
    firing.unread.note(&entity, UnreadablePart::Timer, &reply);
    match reply {
        CommandReply::Done { .. } | CommandReply::Duplicate => true,
        CommandReply::Rejected(_) => {
            // Nothing was committed, so the timer would fire again forever.
            tracing::debug!(%entity, "a timer's command was rejected; the timer is dropped");
            session.submitter.upkeep(&Item::TimerDone { at_ms, number }).await
        }
        CommandReply::Unavailable(Unavailable::Held) => false,
        // The command had no effect, and other due timers must not wait for it.
        refused if refusal(&refused).is_some() => session.submitter.upkeep(&put_off(refusal(&refused))).await,
        CommandReply::Unavailable(Unavailable::Overloaded { .. } | Unavailable::SettingDiffers { .. }) => {
            session.submitter.upkeep(&put_off(None)).await
        }
        other => {
            tracing::debug!(%entity, ?other, "a timer could not be fired yet");
            false
        }
    }
}

/// Deletes expired answers, a bounded number at a time. The expiry time is part of the applied state, so every owner
/// can continue.
pub async fn forget_answers(session: Arc<Session>) {
    loop {
        let now_ms = session.clock.now_ms();
        let before_ms = now_ms.saturating_sub(FORGET_SLACK_MS);
        while matches!(session.machine.has_expired_answers(before_ms), Ok(true)) {
            room_for_changes(&session).await;
            if !session.submitter.upkeep(&Item::ForgetKeys { before_ms, limit: FORGET_STEP }).await {
                break;
            }
        }
        session.clock.sleep_until(now_ms + FORGET_INTERVAL_MS).await;
    }
}

/// Waits while a checkpoint is due. Each search for expired answers must skip the rows that were deleted since the last
/// checkpoint.
async fn room_for_changes(session: &Session) {
    while session.machine.dirty_bytes() as u64 >= session.options.checkpoint_bytes.as_u64() {
        tokio::time::sleep(CHECKPOINT_PAUSE).await;
    }
}
