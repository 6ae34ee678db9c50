//! Waits at the owner until an entity has settled, and until its tells have taken effect. A caller would need a request
//! for each step otherwise.

use super::Pair;
use crate::{
    owner::{ShardHost, session::Session},
    replica::applied::{AppliedState, Delivery},
    request::{
        CommandReply, StoredEvent,
        settle::{LaterEvent, SettleReply, SettleRequest, ToldRequest},
    },
};
use futures::FutureExt as _;
use quorate_entity::{EntityKey, codec::VALUE_BYTES_MAX};
use quorate_net::__private::supervision::guard;
use smallvec::SmallVec;
use std::{
    pin::{Pin, pin},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// Maximum number of events in a reply.
const EVENTS_MAX: u64 = 64;
/// Maximum size of a command's reply and its later events together, in bytes.
const REPLY_BYTES_MAX: usize = VALUE_BYTES_MAX / 2;

impl ShardHost {
    /// Handles a command, and then waits until its entity has settled. A repeated command is answered at once, because
    /// its entity may have settled long ago.
    pub fn settle(
        &self,
        SettleRequest { command, receivers, wait_ms }: SettleRequest,
    ) -> impl Future<Output = SettleReply> {
        let (key, deadline) = (command.key.clone(), Instant::now() + Duration::from_millis(wait_ms));
        // A new entity has no earlier tells.
        let since = self.machine().look_mut(|state| {
            let is_new = state.entity_writer().entity_without_rebuild(&key).is_ok_and(|entity| entity.version == 0);
            if is_new { state.meta.next_effect + 1 } else { 0 }
        });
        // A block that awaits the command would contain it during the wait, too.
        self.command(command).then(move |reply| async move {
            let answered = Instant::now();
            let events = match (&reply, self.session()) {
                (CommandReply::Done { reply, version, replayed: false, .. }, Some(session)) => {
                    let settled = pin!(async {
                        let events =
                            until_settled(&session, &key, *version, REPLY_BYTES_MAX.checked_sub(reply.len())?).await?;
                        until_told(&session, &key, &receivers, since).await?;
                        Some(events)
                    });
                    within(&session, deadline, settled).await
                }
                _ => None,
            };
            SettleReply { reply, events, waited: answered.elapsed() }
        })
    }

    /// Returns `true` when the tells have taken effect, and `false` if that is not known in time.
    pub async fn told(&self, ToldRequest { from, version, receivers, wait_ms }: ToldRequest) -> bool {
        let deadline = Instant::now() + Duration::from_millis(wait_ms);
        // An owner that was replaced may lack the decision.
        let has_decision = self.machine().version(&from).is_ok_and(|applied| applied >= version);
        let Some(session) = self.session().filter(|_| has_decision) else { return false };
        within(&session, deadline, pin!(until_told(&session, &from, &receivers, 0))).await.is_some()
    }
}

/// `None` at the deadline, and at the end of the session. A future that is passed by value would be stored twice.
async fn within<T>(session: &Session, deadline: Instant, wait: Pin<&mut impl Future<Output = Option<T>>>) -> Option<T> {
    tokio::select! {
        biased;
        result = tokio::time::timeout_at(deadline, wait) => result.ok().flatten(),
        () = session.stop.cancelled() => None,
    }
}

/// Waits until the entity is not in progress. Returns all its events after `after`; `None` if there are too many, if
/// one is missing, or if they have more than `room` bytes.
async fn until_settled(session: &Session, key: &EntityKey, after: u64, mut room: usize) -> Option<Vec<LaterEvent>> {
    let entity_type = session.machine.registry().entity_type(&key.entity_type)?;
    let version = loop {
        let (version, watch) = session.machine.look_mut(|state| {
            let mut entities = state.entity_writer();
            let entity = entities.entity_without_rebuild(key).ok()?;
            let state = entity.state.as_ref()?;
            let is_in_progress =
                guard("is_in_progress", &key.entity_type, || entity_type.is_in_progress(state)).ok()?;
            // It begins while the state is locked, so that no change is missed.
            Some((entity.version, is_in_progress.then(|| session.machine.watch(key))))
        })?;
        let Some(watch) = watch else { break version };
        watch.changed().await;
    };
    let count = version.checked_sub(after).filter(|count| *count <= EVENTS_MAX)? as usize;
    let mut events = Vec::with_capacity(count);
    session.machine.look(|state| {
        for sequence in after + 1..=version {
            let event = state.entity_reader().later_event(key, sequence).ok()??;
            room = room.checked_sub(StoredEvent::HEAD_BYTES_MAX + event.bytes.len())?;
            events.push(event);
        }
        Some(events)
    })
}

/// Waits until the committed tells from an entity to those of the type `receivers` are settled. None of them has a number
/// below `since`.
async fn until_told(session: &Session, from: &EntityKey, receivers: &str, since: u64) -> Option<()> {
    let unsettled = |state: &AppliedState| -> SmallVec<oneshot::Receiver<()>, 2> {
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
