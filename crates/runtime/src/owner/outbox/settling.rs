//! Waits at the owner until an entity has settled, and until its tells have taken effect. A caller would need a request
//! for each step otherwise.

use super::Pair;
use crate::{
    owner::{ShardHost, session::Session},
    replica::applied::{AppliedState, Delivery},
    request::{
        CommandReply, StoredEvent,
        settle::{SettleReply, SettleRequest, ToldRequest},
    },
};
use quorate_entity::{EntityKey, codec::VALUE_BYTES_MAX};
use quorate_net::supervision::guard;
use smallvec::SmallVec;
use std::time::Duration;
use tokio::{sync::oneshot, time::Instant};

/// Maximum number of events in a reply.
const EVENTS_MAX: u64 = 64;
/// Maximum size of a command's reply and its later events together, in bytes.
const REPLY_BYTES_MAX: usize = VALUE_BYTES_MAX / 2;

impl ShardHost {
    /// Handles a command, and then waits until its entity has settled. A repeated command is answered at once, because
    /// its entity may have settled long ago.
    pub async fn settle(&self, SettleRequest { command, receivers, wait_ms }: SettleRequest) -> SettleReply {
        let (key, deadline) = (command.key.clone(), Instant::now() + Duration::from_millis(wait_ms));
        // A new entity has no earlier tells.
        let since = self.machine().look_mut(|state| {
            let is_new = state.entity_without_rebuild(&key).is_ok_and(|entity| entity.version == 0);
            if is_new { state.meta.next_effect + 1 } else { 0 }
        });
        let reply = self.command(command).await;
        let answered = Instant::now();
        let events = match (&reply, self.session()) {
            (CommandReply::Done { reply, version, replayed: false, .. }, Some(session)) => {
                let settled = async {
                    let events = until_settled(&session, &key, *version).await?;
                    let bytes = reply.len() + events.iter().map(StoredEvent::bytes).sum::<usize>();
                    until_told(&session, &key, &receivers, since).await?;
                    (bytes <= REPLY_BYTES_MAX).then_some(events)
                };
                within(&session, deadline, settled).await
            }
            _ => None,
        };
        SettleReply { reply, events, waited: answered.elapsed() }
    }

    /// Returns `true` when the tells have taken effect, and `false` if that is not known in time.
    pub async fn told(&self, ToldRequest { from, version, receivers, wait_ms }: ToldRequest) -> bool {
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        // An owner that was replaced may lack the decision.
        let has_decision = self.machine().version(&from).is_ok_and(|applied| applied >= version);
        let Some(session) = self.session().filter(|_| has_decision) else { return false };
        within(&session, deadline, until_told(&session, &from, &receivers, 0)).await.is_some()
    }
}

/// `None` at the deadline, and at the end of the session.
async fn within<T>(session: &Session, deadline: Instant, wait: impl Future<Output = Option<T>>) -> Option<T> {
    tokio::select! {
        biased;
        result = tokio::time::timeout_at(deadline, wait) => result.ok().flatten(),
        () = session.stop.cancelled() => None,
    }
}

/// Waits until the entity is not in progress. Returns all its events after `after`; `None` if there are too many.
async fn until_settled(session: &Session, key: &EntityKey, after: u64) -> Option<Vec<StoredEvent>> {
    let entity_type = session.machine.registry().entity_type(&key.entity_type)?;
    let version = loop {
        // Begins before the state is read, so that no change between the two is missed.
        let watch = session.machine.watch(key);
        let (version, is_in_progress) = session.machine.look_mut(|state| {
            let entity = state.entity_without_rebuild(key).ok()?;
            let state = entity.state.as_ref()?;
            Some((
                entity.version,
                guard("is_in_progress", &key.entity_type, || entity_type.is_in_progress(state)).ok()?,
            ))
        })?;
        if !is_in_progress {
            break version;
        }
        watch.changed().await;
    };
    let count = version.checked_sub(after).filter(|count| *count <= EVENTS_MAX)? as usize;
    session
        .machine
        .history(key, after, count)
        .ok()
        .filter(|events| events.len() == count && events.last().is_none_or(|last| last.sequence == version))
}

/// Waits until the committed tells from an entity to those of the type `receivers` are settled. None of them has a number
/// below `since`.
async fn until_told(session: &Session, from: &EntityKey, receivers: &str, since: u64) -> Option<()> {
    let unsettled = |state: &AppliedState| -> SmallVec<[oneshot::Receiver<()>; 2]> {
        let effects = state.outbox.range(since.max(state.first_waiting_tell())..);
        let watches = effects.filter_map(|(number, outgoing)| match &outgoing.delivery {
            Delivery::Tell { to, .. } if outgoing.from.id == from.id && outgoing.from == *from => {
                let pair = (*to.entity_type == *receivers).then(|| Pair { from: from.clone(), to: to.clone() })?;
                session.outbox.lanes.watch(&pair, *number)
            }
            _ => None,
        });
        watches.collect()
    };
    let watches = session.machine.look(unsettled);
    for settled in watches {
        settled.await.ok()?;
    }
    Some(())
}
