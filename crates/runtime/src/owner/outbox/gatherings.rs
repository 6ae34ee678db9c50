//! Collects the replies to a shard's asks in the owner's memory.
//!
//! ASKS-ARE-ANSWERED-ONCE: nothing is lost with this memory. An ask to another shard stays in the outbox until the sender's
//! log has its reply, so the next owner asks again, and gets the reply that the receiver has stored. The change that answers
//! an ask within the shard stores the reply in its gathering.
//!
//! A reply comes back in the response to its batch. As a tell of its own, it would need an outbox row, a request and a
//! log item more. If some asks of a gathering are slow, the owner stores the other replies, because waiting asks would
//! keep every receiver from forgetting later numbers.

use super::Outbox;
use crate::{
    owner::retry_limit::{RetryLimit, refusal},
    replica::{
        Options,
        applied::{AppliedState, Delivery, Gathering, Outgoing},
    },
    request::{AskPlace, CausalChain, CommandReply},
};
use foldhash::HashMap;
use parking_lot::Mutex;
use quorate_entity::{AskOutcome, EntityKey, Replies};
use std::sync::Arc;
use tokio::{sync::Notify, time::Instant};

#[derive(Default)]
pub struct Gatherings {
    state: Mutex<State>,
    opened: Notify,
}

#[derive(Default)]
struct State {
    /// By effect number. A gathering stays until its replies have taken effect.
    open: HashMap<u64, Open>,
    /// True while a Tokio task waits in [`Gatherings::until_open`].
    is_watched: bool,
}

struct Open {
    from: EntityKey,
    chain: CausalChain,
    gathering: Gathering,
    /// Number of asks without an outcome.
    missing: usize,
    /// The numbers of the asks that other shards have answered.
    remote: Vec<u64>,
    /// True while the replies are on their way to the sender.
    is_sent: bool,
    /// The last reason for which the sender has not taken the replies.
    refusal: Option<String>,
    /// The limit of refusals, and the time of the next attempt.
    retry: Option<(RetryLimit, Instant)>,
}

/// The replies to all asks of a gathering.
pub struct Gathered {
    pub number: u64,
    pub from: EntityKey,
    pub chain: CausalChain,
    pub replies: Replies,
    /// The numbers of the asks that other shards have answered.
    pub remote: Vec<u64>,
}

/// The work that [`Gatherings::sweep`] has found.
#[derive(Default)]
pub struct Swept {
    pub to_send: Vec<Gathered>,
    /// Gatherings whose sender has refused them for too long, with the reason.
    pub to_give_up: Vec<(u64, String)>,
}

/// Replies on their way to the sender's decision. They are sent again if this is dropped before they are settled.
pub struct SentReplies {
    outbox: Arc<Outbox>,
    number: u64,
    is_settled: bool,
}

impl Gatherings {
    /// Adds a gathering, unless it is known.
    pub fn open(&self, number: u64, from: &EntityKey, chain: CausalChain, gathering: impl FnOnce() -> Gathering) {
        let state = &mut *self.state.lock();
        state.open.entry(number).or_insert_with(|| {
            let gathering = gathering();
            let (from, missing) = (from.clone(), gathering.missing());
            Open { from, chain, gathering, missing, remote: Vec::new(), is_sent: false, refusal: None, retry: None }
        });
        if std::mem::take(&mut state.is_watched) {
            self.opened.notify_one();
        }
    }

    /// Returns the replies of a gathering that has all of them, unless they are on their way.
    pub fn take(&self, number: u64) -> Option<Gathered> {
        self.state.lock().open.get_mut(&number)?.take(number)
    }

    /// Notes the outcome of an ask, and returns all replies if it was the last one. `remote` is the number of the ask if
    /// another shard has answered it.
    pub fn answer(&self, place: AskPlace, outcome: AskOutcome, remote: Option<u64>) -> Option<Gathered> {
        let mut state = self.state.lock();
        let open = state.open.get_mut(&place.gathering)?;
        if !open.fill(place.index.into(), outcome) {
            return None;
        }
        open.remote.extend(remote);
        open.take(place.gathering)
    }

    /// `None` unless the ask is answered, and its gathering is open.
    pub fn outcome(&self, place: AskPlace) -> Option<AskOutcome> {
        self.state.lock().open.get(&place.gathering)?.gathering.outcomes.get(usize::from(place.index))?.clone()
    }

    /// Waits until there is a gathering.
    pub async fn until_open(&self) {
        let is_empty = {
            let state = &mut *self.state.lock();
            state.is_watched = state.open.is_empty();
            state.is_watched
        };
        if is_empty {
            self.opened.notified().await;
        }
    }

    /// Takes the outcomes that only the applied state has, such as that of a deleted dead letter. Finds the replies that
    /// are complete and not on their way.
    pub fn sweep(&self, applied: &AppliedState, options: &Options) -> Swept {
        let (mut swept, now) = (Swept::default(), Instant::now());
        self.state.lock().open.retain(|&number, open| {
            let Some(Outgoing { delivery: Delivery::Gathering(stored), .. }) = applied.outbox.get(&number) else {
                return number > applied.meta.next_effect;
            };
            for (index, outcome) in stored.outcomes.iter().enumerate() {
                if let (Some(outcome), None) = (outcome, &open.gathering.outcomes[index]) {
                    open.fill(index, outcome.clone());
                }
            }
            if let Some(why) = open.refusal.take() {
                let (limit, next) = open.retry.get_or_insert_with(|| (RetryLimit::new(options), now));
                // A dead letter must have all its replies.
                if limit.ends_at(now) && stored.missing() == 0 {
                    swept.to_give_up.push((number, why));
                    return true;
                }
                *next = now + limit.pause();
            }
            if open.retry.as_ref().is_none_or(|(_, next)| *next <= now) {
                swept.to_send.extend(open.take(number));
            }
            true
        });
        // The table has no order of its own, and the simulation must repeat itself.
        swept.to_send.sort_unstable_by_key(|gathered| gathered.number);
        swept.to_give_up.sort_unstable();
        swept
    }
}

impl Open {
    /// Returns `false` if the ask has its outcome already.
    fn fill(&mut self, index: usize, outcome: AskOutcome) -> bool {
        let is_new = self.gathering.fill(index, outcome);
        self.missing -= usize::from(is_new);
        is_new
    }

    fn take(&mut self, number: u64) -> Option<Gathered> {
        if self.missing > 0 || std::mem::replace(&mut self.is_sent, true) {
            return None;
        }
        let (from, remote) = (self.from.clone(), self.remote.clone());
        Some(Gathered { number, from, chain: self.chain, replies: self.gathering.clone().into_replies(), remote })
    }
}

impl SentReplies {
    pub fn new(outbox: Arc<Outbox>, number: u64) -> Self {
        Self { outbox, number, is_settled: false }
    }

    pub fn answer(mut self, reply: &CommandReply) {
        self.is_settled = reply.settles_tell();
        if let Some((reason, why)) = refusal(reply) {
            metrics::counter!("quorate_tells_refused_total", "reason" => reason).increment(1);
            self.refuse(why);
        }
    }

    /// Counts a refusal. The replies become a dead letter after too many.
    pub fn refuse(self, why: String) {
        if let Some(open) = self.outbox.gatherings.state.lock().open.get_mut(&self.number) {
            open.refusal = Some(why);
        }
    }
}

impl Drop for SentReplies {
    fn drop(&mut self) {
        let open = &mut self.outbox.gatherings.state.lock().open;
        if self.is_settled {
            open.remove(&self.number);
        } else if let Some(open) = open.get_mut(&self.number) {
            open.is_sent = false;
        }
    }
}
