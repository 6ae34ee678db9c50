//! The requests to one id, from their arrival until their reply.
//!
//! ```text
//! queue ─▶ sent: in ractor's mailbox, behind a marker ─▶ begun: the actor handles it ─▶ open: its caller waits
//! ```
//!
//! A request that has begun never returns to the queue or to its caller. Any other one can go to the next instance.

use super::{
    ASK_AGAIN, Answer,
    code::{Message, Reply},
    marker::Marker,
};
use crate::clock::deadline_after;
use bytes::Bytes;
use futures::FutureExt;
use quorate_net::__private::supervision;
use ractor::ActorCell;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    time::Duration,
};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

#[derive(Default)]
pub struct Mailbox {
    queue: VecDeque<(Request, Message)>,
    /// A request without a marker has not reached ractor's mailbox.
    sent: VecDeque<(Request, Option<Marker>)>,
    /// The requests that have begun, and whose callers wait, by their numbers.
    open: BTreeMap<u64, Open>,
    /// The numbers of the requests whose reply ports have closed without a reply, while the cause is not known.
    closed_ports: BTreeSet<u64>,
    handling: Option<Handling>,
    last_number: u64,
}

pub struct Request {
    number: u64,
    times: Times,
    /// Gets the answer if that is not the actor's reply. A cast without it is accepted.
    caller: Option<oneshot::Sender<Answer>>,
    cast: Option<Box<Cast>>,
}

/// A request whose caller does not wait for the actor: a tell, or one to which `Hosted::message` has replied.
pub struct Cast {
    pub request: Bytes,
    /// The caller's timeout.
    pub time: Duration,
    /// The caller gets this when the cast is accepted.
    pub receipt: Answer,
    /// Keeps the reply port open, because an actor may treat a closed one as an error.
    pub reply: Option<Reply>,
}

#[derive(Clone, Copy)]
pub struct Times {
    pub arrived: Instant,
    pub deadline: Instant,
}

/// A request that has begun, and whose caller waits.
struct Open {
    times: Times,
    /// Gets the failure of the actor. Dropping it tells the caller that the outcome is unknown for another reason.
    caller: Option<oneshot::Sender<Answer>>,
}

/// The message that the actor is handling.
struct Handling {
    since: Instant,
    /// `None` for a message that has not come through the cluster.
    request: Option<Request>,
    /// True if the request counts as waiting, although no caller waits for it.
    holds_place: bool,
}

impl Mailbox {
    /// Returns the request's number, and the receiver of an answer that is not the actor's reply.
    pub fn push(&mut self, message: Message, time: Duration, cast: Option<Cast>) -> (u64, oneshot::Receiver<Answer>) {
        let (caller, answer) = oneshot::channel();
        self.last_number += 1;
        let times = Times { arrived: Instant::now(), deadline: deadline_after(time) };
        let request = Request { number: self.last_number, times, caller: Some(caller), cast: cast.map(Box::new) };
        self.queue.push_back((request, message));
        (self.last_number, answer)
    }

    /// True if `limit` requests have not ended.
    pub fn is_full(&self, limit: usize) -> bool {
        let holds_place = self.handling.as_ref().is_some_and(|handling| handling.holds_place);
        self.queue.len() + self.sent.len() + self.open.len() + usize::from(holds_place) >= limit
    }

    pub fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    /// True if a caller waits for a request in the queue.
    pub fn has_callers(&self) -> bool {
        self.queue.iter().any(|(request, _)| request.caller.is_some())
    }

    /// True if the present instance has a request that has not ended.
    pub fn is_in_use(&self) -> bool {
        !self.sent.is_empty() || !self.open.is_empty() || self.handled().is_some()
    }

    /// The times of the request that the actor is handling.
    pub fn handled(&self) -> Option<Times> {
        Some(self.handling.as_ref()?.request.as_ref()?.times)
    }

    pub fn handling_since(&self) -> Option<Instant> {
        self.handling.as_ref().map(|handling| handling.since)
    }

    /// The times of the requests that the present instance has.
    pub fn in_use(&self) -> impl Iterator<Item = Times> {
        let sent = self.sent.iter().map(|(request, _)| request.times);
        sent.chain(self.open.values().map(|open| open.times)).chain(self.handled())
    }

    /// The times of all requests.
    pub fn times(&self) -> impl Iterator<Item = Times> {
        self.queue.iter().map(|(request, _)| request.times).chain(self.in_use())
    }

    /// Accepts the casts that have arrived since the last accepted one.
    pub fn accept_casts(&mut self) {
        for (request, _) in self.queue.iter_mut().rev() {
            let Some(cast) = &request.cast else { continue };
            let Some(caller) = request.caller.take() else { return };
            _ = caller.send(cast.receipt.clone());
        }
    }

    /// Answers the callers of requests in the queue, and removes these requests. Accepted casts stay.
    pub fn refuse(&mut self, answer: &Answer, is_refused: impl Fn(Times) -> bool) {
        self.queue.retain_mut(|(request, _)| {
            let Some(caller) = request.caller.take_if(|_| is_refused(request.times)) else { return true };
            _ = caller.send(answer.clone());
            false
        });
    }

    /// Removes a request that is still in the queue, unless it is an accepted cast. Returns `true` if it has.
    pub fn withdraw(&mut self, number: u64) -> bool {
        let at = self.queue.iter().position(|(request, _)| request.number == number && request.caller.is_some());
        at.and_then(|at| self.queue.remove(at)).is_some()
    }

    /// Notes that a reply port has closed without a reply. If the actor is handling a message, it may be failing, so the
    /// caller waits for the end of that message.
    pub fn note_closed_port(&mut self, number: u64) {
        self.closed_ports.insert(number);
        if self.handling.is_none() {
            self.release_closed_ports();
        }
    }

    /// Gives the callers of the requests that have begun the answer that counts if no reply comes.
    pub fn answer_open(&mut self, answer: &Answer) {
        for caller in self.open.values_mut().filter_map(|open| open.caller.take()) {
            _ = caller.send(answer.clone());
        }
    }

    /// Notes that a caller does not wait any more.
    pub fn end_wait(&mut self, number: u64, is_answered: bool) {
        self.closed_ports.remove(&number);
        let was_open = self.open.remove(&number).is_some();
        if is_answered {
            return;
        }
        if !was_open {
            self.withdraw(number);
        } else if let Some(handling) = &mut self.handling {
            handling.holds_place |= handling.request.as_ref().is_some_and(|request| request.number == number);
        }
    }

    /// Sends the next request to an actor that has nothing to do.
    pub fn send_next(&mut self, actor: &ActorCell) {
        if self.sent.is_empty() && self.handling.is_none() {
            self.send(actor);
        }
    }

    pub fn send_all(&mut self, actor: &ActorCell) {
        while self.send(actor) {}
    }

    /// Notes that the actor begins to handle a message. Returns `true` if that is a request.
    pub fn begin(&mut self) -> bool {
        let is_request = self.sent.front_mut().and_then(|(_, marker)| marker.as_mut()).is_some_and(Marker::is_passed);
        let mut request = if is_request { self.sent.pop_front().map(|(request, _)| request) } else { None };
        let mut holds_place = is_request;
        if let Some(request) = &mut request {
            if let Some(cast) = &request.cast {
                request.times.deadline = deadline_after(cast.time);
            }
            if let Some(caller) = request.caller.take()
                && !caller.is_closed()
            {
                self.open.insert(request.number, Open { times: request.times, caller: Some(caller) });
                holds_place = false;
            }
        }
        self.handling = Some(Handling { since: Instant::now(), request, holds_place });
        is_request
    }

    /// Notes that the actor has handled its message. Returns the time that this took, unless it was a request.
    pub fn finish(&mut self) -> Option<Duration> {
        let Handling { since, request, .. } = self.handling.take()?;
        self.release_closed_ports();
        let Some(request) = request else { return Some(since.elapsed()) };
        if let Some(cast) = request.cast
            && let Some(mut reply) = cast.reply
            && (&mut reply).now_or_never().is_none()
        {
            supervision::spawn(timeout(cast.time, reply));
        }
        None
    }

    /// Takes back the requests that an instance has not begun. Call it only after that instance's Tokio task has ended.
    /// `remake` makes the message of a cast again.
    pub fn take_back(&mut self, remake: impl Fn(&mut Cast) -> Option<Message>) {
        self.handling = None;
        while let Some((mut request, _)) = self.sent.pop_back() {
            if let Some(caller) = request.caller.take() {
                _ = caller.send(ASK_AGAIN);
            } else if let Some(message) = request.cast.as_deref_mut().and_then(&remake) {
                self.queue.push_front((request, message));
            }
        }
    }

    /// Empties the queue. Its callers ask again, and the accepted casts are returned.
    pub fn take_casts(&mut self) -> Vec<Bytes> {
        self.refuse(&ASK_AGAIN, |_| true);
        self.queue.drain(..).filter_map(|(request, _)| Some(request.cast?.request)).collect()
    }

    /// Ends the wait of the callers whose ports the actor has dropped without a failure.
    fn release_closed_ports(&mut self) {
        for number in &self.closed_ports {
            if let Some(open) = self.open.get_mut(number) {
                open.caller = None;
            }
        }
    }

    /// Returns `false` if the queue is empty, or if the actor takes no more messages.
    fn send(&mut self, actor: &ActorCell) -> bool {
        if self.queue.is_empty() {
            return false;
        }
        let Some(marker) = Marker::send(actor) else { return false };
        let (request, message) = self.queue.pop_front().expect("the queue has a request");
        let is_sent = message.send(actor);
        self.sent.push_back((request, is_sent.then_some(marker)));
        is_sent
    }
}
