//! Drops the waiting message of a timer that its actor has since removed or replaced.
//!
//! A timer's message is always the first one of a lease. So the turns before it are in the history, which tells if one
//! of them has changed the timer. Neither the state nor a worker needs to know which messages came from timers.

use super::history::{History, INBOX_STEP};
use crate::{
    dispatcher::commands::Commands,
    runs::{
        Run,
        commit::{Commit, Op, Then},
        mailbox::Actor,
        messages::{Command, Fact},
    },
    tasks::Lease,
};
use quorate_runtime::cluster::{AskError, AskOptions, Unavailable};
use std::sync::Arc;

/// A timer whose message is the first in its actor's inbox.
pub(super) struct Fired {
    pub name: Arc<str>,
    /// The event of the message.
    pub sequence: u64,
}

/// The changes of an actor since a timer has fired.
#[derive(Default)]
struct Since {
    is_timer_changed: bool,
    /// True if the last turn has deleted the actor.
    is_deleted: bool,
}

/// Returns true if it has dropped the message. That ends the lease.
pub(super) async fn drop_if_withdrawn(
    commands: &Commands<Run>,
    history: &History,
    id: &str,
    actor: &Actor,
    lease: &Lease,
    fired: &Fired,
) -> Result<bool, Unavailable> {
    let since = changes_since(history, id, fired, lease).await?;
    if !since.is_timer_changed {
        return Ok(false);
    }
    let expires_ms = actor.expires_at_ms.map(|at_ms| at_ms.saturating_sub(commands.shard.now_ms()));
    let turn = Op::Turn { through: actor.done + 1, state: None, answers: Vec::new(), expires_ms };
    // A deleted actor has stayed only for its inbox.
    let then = if since.is_deleted { Then::Delete } else { Then::Park };
    let commit = Commit { number: Some(1), ops: vec![turn], then, ..Commit::release(lease.token) };
    let cluster = commands.cluster()?;
    match commands.ask(&cluster, id, Command::Commit(Box::new(commit)), AskOptions::default()).await {
        Err(AskError::Unavailable(unavailable)) => Err(unavailable),
        // After a rejection, the lease is over, too.
        _ => Ok(true),
    }
}

/// Reads the events between the timer's message and the lease.
async fn changes_since(history: &History, id: &str, fired: &Fired, lease: &Lease) -> Result<Since, Unavailable> {
    let mut since = Since::default();
    let mut from = fired.sequence + 1;
    loop {
        let events = history.events(id, from, INBOX_STEP).await?;
        let Some(last) = events.last() else { return Ok(since) };
        from = last.sequence + 1;
        for recorded in &events {
            match &recorded.event.fact {
                Fact::Leased { held, .. } if held.lease.token == lease.token => return Ok(since),
                Fact::TimerSet(timer) => {
                    since.is_timer_changed |= timer.name == fired.name;
                    since.is_deleted = false;
                }
                Fact::TimerRemoved { name } => since.is_timer_changed |= *name == fired.name,
                Fact::Turned { .. } => since.is_deleted = false,
                Fact::Cleared { .. } => since = Since { is_timer_changed: true, is_deleted: true },
                _ => {}
            }
        }
    }
}
