//! Delivers the committed tells at the fronts of lanes.
//!
//! Several tells go together: within the shard through their lane's pipeline, and to another shard in a batch, which
//! all lanes that are ready share. A tell that is not settled that way is sent alone, until it is settled.

use crate::{
    owner::{
        entities::{Entities, answer_ask, send_local_tell},
        jobs,
        outbox::{COMMAND_BYTES_MAX, Numbers, Outbox, Pair, Permit, TELLS_MAX},
        retry_limit::refusal,
        session::Session,
        unreadable::{UnreadCommands, UnreadablePart},
    },
    replica::{applied::Outgoing, entry::Item},
    request::{AskPlace, BatchLane, CommandReply, Settled, Tell, TellBatch, Tells, Unavailable},
};
use quorate_entity::{__private::backoff, GroupId};
use quorate_telemetry::Traceparent;
use smallvec::SmallVec;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(5);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// The handles that the delivery of a tell needs.
pub struct Sender {
    pub session: Arc<Session>,
    pub outbox: Arc<Outbox>,
    pub entities: Arc<Entities>,
    pub unread: Arc<UnreadCommands>,
}

/// Collects the lanes that are ready into one batch for each other shard.
#[derive(Default)]
pub struct Deliveries {
    batches: BTreeMap<GroupId, Batch>,
}

#[derive(Default)]
struct Batch {
    fronts: Vec<Front>,
    tells: usize,
    command_bytes: usize,
}

/// The first tells of a lane, during its delivery.
struct Front {
    pair: Pair,
    numbers: Numbers,
    /// Empty if the first one has left the outbox, and once a batch has taken them.
    tells: Tells,
    /// One for each tell.
    permits: Permits,
}

type Permits = SmallVec<Permit, 1>;

impl Deliveries {
    /// Begins the delivery of a lane. Call [`Deliveries::send`] before you wait for anything.
    pub fn add(&mut self, sender: &Arc<Sender>, pair: Pair, permit: Permit) {
        let numbers = sender.outbox.lanes.front(&pair, TELLS_MAX);
        // A tell without a known shard goes alone, and is refused.
        let target = sender.session.others.group_of(&pair.to).unwrap_or(sender.session.group_id);
        let (tells, permits) = read(sender, &numbers, Some(permit));
        let front = Front { pair, numbers, tells, permits };
        if target == sender.session.group_id || !front.suits_batch(&sender.session) {
            return sender.session.spawn(front.deliver(sender.clone()));
        }
        let bytes: usize = front.tells.iter().map(|tell| tell.command.bytes.len()).sum();
        let batch = self.batches.entry(target).or_default();
        let is_full = batch.tells + front.tells.len() > TELLS_MAX || batch.command_bytes + bytes > COMMAND_BYTES_MAX;
        if is_full && batch.tells > 0 {
            sender.session.spawn(std::mem::take(batch).deliver(sender.clone(), target));
        }
        batch.tells += front.tells.len();
        batch.command_bytes += bytes;
        batch.fronts.push(front);
    }

    /// Sends the batches.
    pub fn send(&mut self, sender: &Arc<Sender>) {
        while let Some((target, batch)) = self.batches.pop_first() {
            sender.session.spawn(batch.deliver(sender.clone(), target));
        }
    }
}

impl Batch {
    async fn deliver(mut self, sender: Arc<Sender>, target: GroupId) {
        let tells = self.fronts.iter().flat_map(|front| &front.tells);
        let places: SmallVec<Option<AskPlace>, 4> = tells.map(|tell| tell.ask).collect();
        let lane = |front: &mut Front| BatchLane { to: front.pair.to.clone(), tells: std::mem::take(&mut front.tells) };
        let lanes = self.fronts.iter_mut().map(lane).collect();
        let batch =
            TellBatch { target, source: sender.session.group_id, done_below: done_below(&sender.session), lanes };
        let Settled { counts, outcomes } = sender.session.others.tells(batch, ATTEMPT_TIMEOUT).await;
        let (mut counts, mut outcomes, mut places) = (counts.into_iter(), outcomes.into_iter(), &places[..]);
        for mut front in self.fronts {
            let count = counts.next().unwrap_or(0).min(front.permits.len());
            let asks =
                places[..count].iter().zip(&front.numbers).filter_map(|(place, number)| place.zip(Some(*number)));
            for ((place, number), outcome) in asks.zip(&mut outcomes) {
                answer_ask(&sender.entities, place, outcome, Some(number));
            }
            places = &places[front.permits.len()..];
            match count {
                0 => {
                    (front.tells, front.permits) = read(&sender, &front.numbers[..1], front.permits.into_iter().next());
                    sender.session.spawn(front.deliver(sender.clone()));
                }
                count => front.end(&sender, count).await,
            }
        }
    }
}

impl Front {
    /// A single tell of a recorded trace goes alone, so that it has its own span.
    fn suits_batch(&self, session: &Session) -> bool {
        let Some(first) = self.tells.first() else { return false };
        let is_traced = self.tells.len() == 1
            && first.traceparent.is_some_and(|trace| trace.sampled)
            && tracing::span_enabled!(tracing::Level::DEBUG);
        first.chain.length <= session.options.chain_max && !is_traced
    }

    /// Delivers the tells through the pipeline, or else the first one alone.
    async fn deliver(mut self, sender: Arc<Sender>) {
        let tells = self.tells.drain(..).zip(self.permits.drain(..)).collect();
        if let Some(settled) = deliver(&sender, &self.pair, tells).await {
            self.end(&sender, settled).await;
        }
    }

    /// Ends the delivery, which has settled this number of tells.
    async fn end(&mut self, sender: &Sender, settled: usize) {
        // The next delivery of the lane can use the permits.
        self.permits.clear();
        self.numbers.truncate(settled);
        sender.outbox.lanes.end_delivery(&self.pair, &self.numbers);
        sender.outbox.note(&self.numbers).await;
    }
}

/// Reads as many of these tells as may go together. Returns none if the first one has left the outbox.
fn read(sender: &Sender, numbers: &[u64], mut first_permit: Option<Permit>) -> (Tells, Permits) {
    let (mut tells, mut bytes, mut permits) = (Tells::with_capacity(numbers.len()), 0, Permits::new());
    sender.session.machine.look(|state| {
        for &number in numbers {
            let Some(Outgoing { delivery, chain, .. }) = state.outbox.get(&number) else { break };
            let Some((_, command)) = delivery.tell() else { break };
            bytes += command.bytes.len();
            if !tells.is_empty() && (bytes > COMMAND_BYTES_MAX || chain.length > sender.session.options.chain_max) {
                break;
            }
            let Some(permit) = first_permit.take().or_else(|| sender.outbox.try_permit(chain.root)) else { break };
            let traceparent = sender.outbox.traces.get(number);
            tells.push(Tell {
                number,
                command: command.clone(),
                chain: *chain,
                traceparent,
                ask: delivery.ask_place(),
            });
            permits.push(permit);
        }
    });
    (tells, permits)
}

/// Returns the number of settled tells; `None` if the session is ending, and later tells must not be sent.
async fn deliver(sender: &Arc<Sender>, pair: &Pair, mut tells: Vec<(Tell, Permit)>) -> Option<usize> {
    let Some((number, chain)) = tells.first().map(|(tell, _)| (tell.number, tell.chain)) else { return Some(1) };
    // BOUNDED-CAUSES
    if let Err(why) = chain.check_length(sender.session.options.chain_max) {
        drop(tells);
        return give_up(&sender.session, number, why).await.then_some(1);
    }
    if sender.session.others.group_of(&pair.to) == Some(sender.session.group_id)
        && let Some(pipeline) = sender.outbox.lanes.enter_pipeline(pair, tells.len())
    {
        for (tell, permit) in tells {
            send_local_tell(&sender.entities, pair.clone(), tell, pipeline.clone(), permit);
        }
        return Some(0);
    }
    tells.truncate(1);
    let (tell, permit) = tells.pop()?;
    let span = tracing::debug_span!("tell", entity = %pair.to);
    Traceparent::run(tell.traceparent, span, deliver_alone(sender, pair, tell, permit)).await.then_some(1)
}

/// Sends a tell until it is settled. Returns `false` if the session is ending.
async fn deliver_alone(sender: &Sender, pair: &Pair, tell: Tell, permit: Permit) -> bool {
    let (outbox, number) = (&sender.outbox, tell.number);
    let (mut window, mut turn, mut pause) = (Some(permit.window), Some(permit.turn), BACKOFF_MIN);
    let mut retry_permit = None;
    loop {
        if window.is_none() {
            window = outbox.window.clone().acquire_owned().await.ok();
        }
        let request = tell.clone().into_request(pair.to.clone(), sender.session.group_id, done_below(&sender.session));
        let reply = sender.session.others.command(request, ATTEMPT_TIMEOUT).await;
        if let Some(place) = tell.ask.filter(|_| reply.settles_tell()) {
            let is_remote = sender.session.others.group_of(&pair.to) != Some(sender.session.group_id);
            // The gathering has stored the outcome of an ask within the shard that took effect before.
            if is_remote || !matches!(reply, CommandReply::Duplicate) {
                answer_ask(&sender.entities, place, reply.into_outcome(), is_remote.then_some(number));
            }
            return true;
        }
        match &reply {
            CommandReply::Done { .. } | CommandReply::Duplicate => return true,
            CommandReply::Rejected(_) => {
                tracing::debug!(to = %pair.to, "a tell was rejected");
                // The next owner here must not repeat the tell.
                return !is_in_outbox(&sender.session, number)
                    || sender.session.submitter.upkeep(&Item::EffectsDone(vec![number])).await;
            }
            other => tracing::debug!(to = %pair.to, ?other, "a tell is not delivered yet"),
        }
        if let Some((reason, why)) = refusal(&reply) {
            sender.unread.note(&pair.to, UnreadablePart::Tell, &reply);
            metrics::counter!("quorate_tells_refused_total", "reason" => reason).increment(1);
            // The effects of other pairs need not wait for this one.
            drop((window.take(), turn.take(), retry_permit.take()));
            let refused = outbox.lanes.count_refusal(pair, number, refuses_all(&reply), &sender.session.options);
            let Some(refused) = refused else { return false };
            if refused.is_given_up {
                return give_up(&sender.session, number, why).await;
            }
            tokio::time::sleep(refused.pause).await;
        } else {
            if must_make_way(&reply) {
                // Other effects of its root may have to go first, to make room.
                drop((window.take(), turn.take()));
                outbox.lanes.block(pair, tell.chain);
                if retry_permit.is_none()
                    && let Some(target) = sender.session.others.group_of(&pair.to)
                {
                    retry_permit = outbox.room.retry_permit(tell.chain, target).await;
                }
            }
            tokio::time::sleep(pause).await;
            pause = backoff(pause, BACKOFF_MAX, 1);
        }
    }
}

/// True if the receiver refuses the tell for a while, in which the tells of other pairs may succeed.
fn must_make_way(reply: &CommandReply) -> bool {
    use Unavailable::{Held, Overloaded, SettingDiffers};
    matches!(reply, CommandReply::Unavailable(Overloaded { .. } | Held | SettingDiffers { .. }))
}

/// True for a refusal that does not depend on the command.
fn refuses_all(reply: &CommandReply) -> bool {
    use Unavailable::{Frozen, Stopped, UnknownType};
    matches!(reply, CommandReply::Unavailable(Frozen { .. } | Stopped { .. } | UnknownType { .. }))
}

/// Makes a tell a dead letter. Returns `false` if that was not committed.
async fn give_up(session: &Session, number: u64, why: String) -> bool {
    jobs::give_up(session, number, why).await;
    jobs::count_given_up("tell", "");
    !is_in_outbox(session, number)
}

fn is_in_outbox(session: &Session, number: u64) -> bool {
    session.machine.look(|state| state.outbox.contains_key(&number))
}

fn done_below(session: &Session) -> u64 {
    session.machine.look(|state| state.first_waiting_tell())
}
