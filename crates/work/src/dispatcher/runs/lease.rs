//! Leases runs to workers.
//!
//! No answer is stored for an idempotency key, which would cost a log entry. A lease names its request instead, so a
//! repeated request finds the leases that no worker has used yet.

use super::{Runs, render, timers};
use crate::{
    dispatcher::{LeaseRequest, Refused, leasable::Leasable, lease::Try, open_queue::Seen, running::SeenLease},
    json::JsonText,
    queues::Settings,
    runs::{
        Run, id,
        journal::Entry,
        limits::{ANSWER_BYTES_MAX, STATE_BYTES_MAX, TURN_MESSAGES_MAX, VALUE_BYTES_MAX},
        messages::{Command, Reply},
        state::{Phase, State},
        view::leased,
    },
    tasks::{Lease, token},
};
use quorate_entity::Retry;
use quorate_runtime::cluster::{OwnedShard, Unavailable};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::time::Instant;

/// The size of a leased run without its values, at most.
const RUN_OVERHEAD_BYTES: usize = 768;
/// The same for a message.
pub(super) const MESSAGE_OVERHEAD_BYTES: usize = 256;
/// The room that a run is sure to get for its journal or its messages.
const SHARE_BYTES: usize = VALUE_BYTES_MAX + 1024;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct LeasedRun {
    pub id: String,
    pub token: u64,
    /// A [`leased::LeasedRun`].
    pub json: JsonText,
}

/// The result of reading a leased run for its worker.
enum Found {
    Run(JsonText),
    /// The run was deleted meanwhile.
    Deleted,
    /// The actor's first message came from a timer that it has withdrawn. The lease is over.
    DroppedMessage,
}

impl Leasable for Run {
    /// With it, the offers of an answer stay within [`ANSWER_BYTES_MAX`].
    const OFFER_BYTES_MAX: usize =
        RUN_OVERHEAD_BYTES + STATE_BYTES_MAX + SHARE_BYTES + ((512 << 10) - ANSWER_BYTES_MAX);
    type Leased = (Arc<str>, Lease);

    fn queue_of(id: &str) -> Option<&str> {
        id::parse(id).map(|(_, kind, _)| kind)
    }

    fn seen(_: &str, state: &State) -> Seen {
        let lease = state.running().map(|held| SeenLease {
            request: held.request.unwrap_or(0),
            until_ms: held.lease.until_ms,
            key: None,
            worker: held.lease.worker.as_str().into(),
            updated_at_ms: state.updated_at_ms,
        });
        Seen { ready: state.ready_place(), lease, due: state.due_at_ms(), ..Seen::default() }
    }

    fn offer(state: &State, _: u64, _: u64) -> Option<(usize, Option<Arc<str>>)> {
        Some((fixed_bytes(state) + share_bytes(state), None))
    }

    fn lease_command(request: &LeaseRequest, settings: &Settings) -> Command {
        Command::Lease {
            worker: request.worker.clone(),
            lease_ms: request.lease_ms.unwrap_or(settings.lease_ms()),
            request: request.idempotency.as_ref().map(token::request),
            retention_ms: settings.policy(Retry::BUILT_IN).retention_ms,
        }
    }

    fn leased(_: &OwnedShard, id: &Arc<str>, reply: Reply) -> Result<Option<Self::Leased>, Unavailable> {
        match reply {
            Reply::Leased(lease) => Ok(Some((id.clone(), lease))),
            _ => Ok(None),
        }
    }

    fn count_leases(count: u64) {
        metrics::counter!("quorate_run_leases_total").increment(count);
    }

    fn wake_commands(shard: &OwnedShard, ids: &[Arc<str>]) -> Vec<Command> {
        vec![Command::Wake { resumed_at_ms: shard.resumed_at_ms() }; ids.len()]
    }

    fn has_ended(state: &State) -> bool {
        matches!(state.phase, Phase::Ended { .. } | Phase::Deleted { .. })
    }
}

impl Runs {
    pub(super) async fn lease(&self, request: &LeaseRequest) -> Result<Vec<LeasedRun>, Refused> {
        let began = Instant::now();
        let mut rest = request.clone();
        loop {
            let (leases, _) = self.leases.wait_for_leases(&rest, |_| self.try_lease(request)).await?;
            let (leased, has_dropped) = self.hand_out(leases).await?;
            if !leased.is_empty() || !has_dropped {
                return Ok(leased);
            }
            let waited_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
            rest.wait_ms = request.wait_ms.saturating_sub(waited_ms);
        }
    }

    /// Returns the runs for the worker, and true if a lease has served only to drop the message of a timer.
    async fn hand_out(&self, leases: Vec<(Arc<str>, Lease)>) -> Result<(Vec<LeasedRun>, bool), Unavailable> {
        let mut runs = Vec::with_capacity(leases.len());
        for (id, lease) in leases {
            // It may have been cancelled or deleted since.
            let is_held = |state: &&State| state.running().is_some_and(|held| held.lease.token == lease.token);
            let state = self.shard.look::<Run, _>(&id, |state| Some(state).filter(is_held).cloned())?.flatten();
            runs.extend(state.map(|state| (id, lease, state)));
        }
        let reserved: usize = runs.iter().map(|(.., state)| fixed_bytes(state) + share_bytes(state)).sum();
        let (mut spare, mut leased) = (ANSWER_BYTES_MAX.saturating_sub(reserved), Vec::with_capacity(runs.len()));
        let mut has_dropped = false;
        for (id, lease, state) in runs {
            let mut room = spare + share_bytes(&state);
            match self.for_worker(&id, &state, &lease, &mut room).await? {
                Found::Run(json) => leased.push(LeasedRun { id: id.to_string(), token: lease.token, json }),
                Found::DroppedMessage => has_dropped = true,
                Found::Deleted => {}
            }
            spare = room;
        }
        Ok((leased, has_dropped))
    }

    async fn try_lease(&self, request: &LeaseRequest) -> Result<Try<(Arc<str>, Lease)>, Refused> {
        match self.unused_leases(request)? {
            leases if leases.is_empty() => Ok(self.leases.try_lease(request).await?),
            leases => Ok(Try::Replayed(leases)),
        }
    }

    /// The leases of an earlier try of this request, whose answer was lost.
    fn unused_leases(&self, request: &LeaseRequest) -> Result<Vec<(Arc<str>, Lease)>, Unavailable> {
        let Some(number) = request.idempotency.as_ref().map(token::request) else { return Ok(Vec::new()) };
        let now_ms = self.shard.now_ms();
        self.tracker.leased_for(&request.queue, number, |id, state: &State| {
            let held = state.running().filter(|held| held.request == Some(number) && held.commits == 0)?;
            (now_ms < held.lease.until_ms).then(|| (id.clone(), held.lease.clone()))
        })
    }

    /// Uses up to `room` for the journal or the messages.
    async fn for_worker(&self, id: &str, state: &State, lease: &Lease, room: &mut usize) -> Result<Found, Unavailable> {
        let mut run = leased::LeasedRun::of(id, state, lease, self.shard.now_ms());
        if let Some(workflow) = &state.workflow {
            let fitting = super::history::fitting(&workflow.entries, room);
            let Some(journal) = self.history.entries(id, fitting).await? else { return Ok(Found::Deleted) };
            (run.has_more, run.journal) = (Some(fitting.len() < workflow.entries.len()), Some(journal));
        }
        if let Some(actor) = &state.actor {
            let inbox = self.history.inbox(id, actor, room).await?;
            if inbox.messages.is_empty() {
                return Ok(Found::Deleted);
            }
            if let Some(fired) = &inbox.fired
                && Box::pin(timers::drop_if_withdrawn(&self.commands, &self.history, id, actor, lease, fired)).await?
            {
                return Ok(Found::DroppedMessage);
            }
            run.messages = Some(inbox.messages);
        }
        render(&run).map(Found::Run)
    }
}

/// The size of a leased run without its journal and its messages.
fn fixed_bytes(state: &State) -> usize {
    let input = state.workflow.as_ref().and_then(|workflow| workflow.input.as_ref());
    let json = input.or(state.actor.as_ref().and_then(|actor| actor.state.as_ref()));
    RUN_OVERHEAD_BYTES + json.map_or(0, |json| json.len())
}

/// The room that is reserved for its journal or its messages.
fn share_bytes(state: &State) -> usize {
    let wanted = match (&state.workflow, &state.actor) {
        (Some(workflow), _) => workflow.entries.iter().map(Entry::shown_bytes).sum(),
        (_, Some(actor)) if actor.marks.front().is_some_and(|mark| mark.number == actor.done + 1) => {
            actor.marks.iter().take(TURN_MESSAGES_MAX).map(|mark| mark.bytes + MESSAGE_OVERHEAD_BYTES).sum()
        }
        _ => SHARE_BYTES,
    };
    SHARE_BYTES.min(wanted)
}
