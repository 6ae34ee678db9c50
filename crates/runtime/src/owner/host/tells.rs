//! Takes batches of tells from other shards. Also waits until an entity has settled, and until its tells have taken
//! effect: a caller would need a request for each step otherwise.

use super::ShardHost;
use crate::{
    owner::{
        entities::Entities,
        outbox::{BatchedTell, Fate, Fates, Pair, Pipeline, TELLS_MAX},
        proposer::Sender,
        session::Session,
    },
    probe::{self, Point},
    replica::applied::AppliedState,
    request::{
        BatchLane, CommandReply, Settled, StoredEvent, TellBatch,
        settle::{LaterEvent, SettleReply, SettleRequest, ToldRequest},
    },
};
use futures::FutureExt as _;
use quorate_entity::{EntityKey, codec::VALUE_BYTES_MAX};
use quorate_net::__private::supervision::guard;
use smallvec::SmallVec;
use std::{
    ops::Range,
    pin::{Pin, pin},
    sync::{Arc, OnceLock},
    time::Duration,
};
use tokio::{sync::oneshot, time::Instant};

/// Maximum number of events in a reply.
const EVENTS_MAX: u64 = 64;
/// Maximum size of a command's reply and its later events together, in bytes.
const REPLY_BYTES_MAX: usize = VALUE_BYTES_MAX / 2;
/// A lane that has ended waits for the other lanes of its batch for at least this long, and at most twice as long.
const SLOW_LANE_WAIT: Duration = Duration::from_millis(250);

impl ShardHost {
    /// Passes the tells of each lane to their receiver, up to the first one that it does not settle. Settles nothing
    /// if this node does not own the shard.
    pub async fn tells(&self, TellBatch { source, done_below, lanes, .. }: TellBatch) -> Settled {
        let count: usize = lanes.iter().map(|lane| lane.tells.len()).sum();
        let Some(owner) = self.owner().filter(|_| count <= TELLS_MAX) else { return Settled::default() };
        let (session, entities) = (&owner.session, &owner.entities);
        let fates: Fates = (0..count).map(|_| OnceLock::new()).collect();
        let (in_progress, mut ended) = oneshot::channel();
        let (in_progress, mut ranges) =
            (Arc::new(in_progress), SmallVec::<Range<usize>, 4>::with_capacity(lanes.len()));
        for BatchLane { to, tells } in lanes {
            let first = ranges.last().map_or(0, |range| range.end);
            ranges.push(first..first + tells.len());
            // A sender that does not know the type cannot know its placement either.
            let mut is_open = session.machine.registry().entity_type(&to.entity_type).is_some()
                && session.others.group_of(&to) == Some(session.group_id);
            let pipeline = (tells.len() > 1).then(Pipeline::default);
            for (index, tell) in (first..).zip(tells) {
                let (pipeline, fates, in_progress) = (pipeline.clone(), fates.clone(), in_progress.clone());
                let sender = BatchedTell {
                    number: tell.number,
                    pipeline,
                    is_ask: tell.ask.is_some(),
                    fates,
                    index,
                    in_progress,
                };
                if is_open {
                    let request = tell.into_request(to.clone(), source, done_below);
                    is_open = entities.scheduler.deliver(entities, request, Sender::Batch(sender), None).is_ok();
                }
            }
        }
        drop((in_progress, owner));
        let lanes = || ranges.iter().map(|range| &fates[range.clone()]);
        // TELLS-IN-ORDER: a slow receiver must not hold back the later tells of other pairs.
        let mut has_ended_lane = false;
        while tokio::time::timeout(SLOW_LANE_WAIT, &mut ended).await.is_err() && !has_ended_lane {
            has_ended_lane = lanes().any(|lane| lane.iter().all(|fate| fate.get().is_some()));
        }
        let mut settled = Settled::default();
        for lane in lanes() {
            let mut count = 0;
            while let Some(Fate::Settled(outcome)) = lane.get(count).and_then(OnceLock::get) {
                settled.outcomes.extend(outcome.clone());
                count += 1;
            }
            settled.counts.push(count);
        }
        if !settled.outcomes.is_empty() {
            probe::reached(Point::AskDecided, self.group().me());
        }
        settled
    }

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
            let events = match (&reply, self.owner()) {
                (CommandReply::Done { reply, version, replayed: false, .. }, Some(owner)) => {
                    let settled = pin!(async {
                        let events =
                            until_settled(&owner.session, &key, *version, REPLY_BYTES_MAX.checked_sub(reply.len())?)
                                .await?;
                        until_told(&owner.entities, &key, &receivers, since).await?;
                        Some(events)
                    });
                    within(&owner.session, deadline, settled).await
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
        let Some(owner) = self.owner().filter(|_| has_decision) else { return false };
        within(&owner.session, deadline, pin!(until_told(&owner.entities, &from, &receivers, 0))).await.is_some()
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
async fn until_told(entities: &Entities, from: &EntityKey, receivers: &str, since: u64) -> Option<()> {
    let unsettled = |state: &AppliedState| -> SmallVec<oneshot::Receiver<()>, 2> {
        let effects = state.outbox.range(since.max(state.first_waiting_tell())..);
        let own = effects.filter(|(_, outgoing)| outgoing.from.id == from.id && outgoing.from == *from);
        let watches = own.filter_map(|(number, outgoing)| {
            let (to, _) = outgoing.delivery.tell().filter(|(to, _)| *to.entity_type == *receivers)?;
            entities.outbox.lanes.watch(&Pair { from: from.clone(), to: to.clone() }, *number)
        });
        watches.collect()
    };
    let watches = entities.session.machine.look(unsettled);
    for settled in watches {
        settled.await.ok()?;
    }
    Some(())
}
