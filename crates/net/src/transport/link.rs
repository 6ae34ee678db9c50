//! One open link: its queue, the requests that wait for replies, and the handling of incoming frames.
//!
//! A link is created when a connection opens, and never outlives it. A reconnect creates a new link, so nothing of an
//! earlier connection, or of an earlier process at the other end, can be confused with the present one.

use super::{
    Class, Error, FRAME_BYTES_MAX, Handler, Options, PROTOCOLS,
    frame::{ACK_WANTED, Envelope, Frame, Frames, Header, Leg, Malformed, Outcome, Report},
    impaired::Gate,
    links::Links,
    outbox::Outbox,
    slot::Slot,
    wire::{Line, LinkId, Process},
};
use crate::__private::supervision;
use bytes::Bytes;
use futures::FutureExt as _;
use parking_lot::Mutex;
use quorate_entity::NodeId;
use std::{
    collections::HashMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{
    sync::{Notify, oneshot},
    time::{Instant, timeout_at},
};

/// The longest timeout of a request.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// An incoming batch: its header, its frames, and its length with the header.
pub(super) type Arrived = (Header, Bytes, u64);

/// A request that has come in, without its body.
#[derive(Clone, Copy)]
pub(super) struct Incoming {
    correlation: u64,
    pub class: Class,
    pub timeout: Duration,
    /// The link was draining when the request came.
    draining: bool,
}

pub(super) struct Link {
    pub id: LinkId,
    pub process: Process,
    pub slot: Arc<Slot>,
    /// Incoming batches pass this gate, if they can be impaired on purpose.
    pub inlet: Option<Gate<Arrived>>,
    line: Arc<dyn Line>,
    handler: Arc<dyn Handler>,
    state: Mutex<State>,
    /// Wakes the sender.
    wake: Notify,
    /// Wakes replies that wait for room.
    room: Notify,
    /// Wakes `drained`.
    progress: Notify,
}

struct State {
    outbox: Outbox,
    pending: HashMap<u64, oneshot::Sender<Outcome>>,
    correlation: u64,
    last_heard: Instant,
    closed: bool,
    /// Incoming requests are answered "overloaded".
    draining: bool,
    /// The peer drains. It could close the link before a further request arrives, whose outcome would then be unknown.
    is_peer_draining: bool,
    /// The last report of the peer, and the last one of this node.
    heard: Report,
    told: Report,
}

impl Link {
    pub fn new(
        id: LinkId,
        process: Process,
        slot: Arc<Slot>,
        line: Arc<dyn Line>,
        inlet: Option<Gate<Arrived>>,
        handler: Arc<dyn Handler>,
        options: &Options,
    ) -> Arc<Self> {
        let state = State {
            outbox: Outbox::new(id.0, options),
            pending: HashMap::new(),
            correlation: 0,
            last_heard: Instant::now(),
            closed: false,
            draining: false,
            is_peer_draining: false,
            heard: Report::default(),
            told: Report::default(),
        };
        Arc::new(Self {
            id,
            process,
            slot,
            inlet,
            line,
            handler,
            state: Mutex::new(state),
            wake: Notify::new(),
            room: Notify::new(),
            progress: Notify::new(),
        })
    }

    /// See [`super::Transport::request`]. Errors name the receiver, also if the peer is only its relay.
    pub async fn request(
        self: Arc<Self>,
        class: Class,
        envelope: Option<Envelope>,
        body: Bytes,
        timeout: Duration,
    ) -> Result<Bytes, Error> {
        let node = envelope.filter(|envelope| envelope.leg == Leg::To).map_or(self.slot.node, |to| to.address.node);
        if body.len() > FRAME_BYTES_MAX {
            let detail = format!("a request of {} bytes exceeds the limit of {FRAME_BYTES_MAX} bytes", body.len());
            return Err(Error::Refused { node, detail });
        }
        let deadline = Instant::now() + timeout.min(TIMEOUT_MAX);
        let (correlation, reply) = self.enqueue(node, class, envelope, body, deadline)?;
        let _forget = Forget { link: &self, correlation };
        match timeout_at(deadline, reply).await {
            Ok(Ok(Outcome::Done(body))) => Ok(body),
            Ok(Ok(Outcome::Refused(detail))) => {
                Err(Error::Refused { node, detail: String::from_utf8_lossy(&detail).into_owned() })
            }
            Ok(Ok(Outcome::Overloaded)) => Err(Error::Overloaded(node)),
            Ok(Ok(Outcome::Unreachable)) => Err(Error::NotConnected(node)),
            Ok(Ok(Outcome::Lost) | Err(_)) => Err(Error::Broken(node)),
            Err(_) => Err(Error::TimedOut(node)),
        }
    }

    fn enqueue(
        &self,
        node: NodeId,
        class: Class,
        envelope: Option<Envelope>,
        body: Bytes,
        deadline: Instant,
    ) -> Result<(u64, oneshot::Receiver<Outcome>), Error> {
        let (sender, receiver) = oneshot::channel();
        let mut state = self.state.lock();
        if state.closed || state.draining {
            return Err(Error::NotConnected(node));
        }
        if state.is_peer_draining {
            return Err(Error::Overloaded(node));
        }
        state.correlation += 1;
        let correlation = state.correlation;
        if state.outbox.push_request(class, correlation, deadline, envelope, body).is_err() {
            metrics::counter!("quorate_link_overloaded_total").increment(1);
            return Err(Error::Overloaded(node));
        }
        state.pending.insert(correlation, sender);
        drop(state);
        self.wake.notify_one();
        Ok((correlation, receiver))
    }

    /// Sends queued frames until the link closes. It yields between two batches, so that under load many frames gather
    /// in the next one. On an idle link, a frame is sent at once.
    pub async fn send_loop(self: Arc<Self>) {
        loop {
            self.wake.notified().await;
            loop {
                let batch = {
                    let mut state = self.state.lock();
                    if state.closed {
                        return;
                    }
                    state.outbox.next_batch(Instant::now())
                };
                let Some(batch) = batch else { break };
                if !self.line.send(batch) {
                    break;
                }
                self.room.notify_waiters();
                crate::yielding::yield_now().await;
            }
        }
    }

    /// Handles a batch. After an error, the link must be closed.
    pub fn receive(self: &Arc<Self>, links: &Links, (header, frames, batch_len): Arrived) -> Result<(), Malformed> {
        let is_peer_draining = header.flags & ACK_WANTED != 0;
        if is_peer_draining {
            self.slot.is_stopping.store(true, Ordering::Relaxed);
        }
        let (wake, draining) = {
            let mut state = self.state.lock();
            state.last_heard = Instant::now();
            state.is_peer_draining |= is_peer_draining;
            let room = state.outbox.acknowledged(header.ack)?;
            let speak = state.outbox.consume(&header, batch_len)?;
            (room || speak, state.draining)
        };

        let mut result = Ok(());
        let incoming = |correlation, class, timeout_ms| {
            let timeout = Duration::from_millis(u64::from(timeout_ms)).min(TIMEOUT_MAX);
            Incoming { correlation, class, timeout, draining }
        };
        // The log's cache keeps the body of an append. A small one must not hold a large batch in memory.
        let kept = |class, body: Bytes| match class == Class::Raft && (body.len() as u64) < batch_len / 2 {
            true => Bytes::copy_from_slice(&body),
            false => body,
        };
        for frame in Frames(frames) {
            match frame {
                Ok(Frame::Reply { correlation, outcome }) => self.resolve(correlation, outcome),
                Ok(Frame::Request { correlation, class, timeout_ms, body }) => {
                    self.handle(incoming(correlation, class, timeout_ms), self.slot.node, kept(class, body));
                }
                Ok(Frame::Relayed { correlation, class, timeout_ms, envelope, body }) => {
                    links.relayed(self, incoming(correlation, class, timeout_ms), envelope, kept(class, body));
                }
                Ok(Frame::Report(report)) => {
                    if std::mem::replace(&mut self.state.lock().heard, report.clone()) != report {
                        links.note_change();
                    }
                }
                Err(malformed) => result = Err(malformed),
            }
        }

        if wake {
            self.wake.notify_one();
        }
        if draining {
            self.progress.notify_waiters();
        }
        result
    }

    fn resolve(&self, correlation: u64, outcome: Outcome) {
        // If it is absent, the caller gave up.
        let Some(sender) = self.state.lock().pending.remove(&correlation) else { return };
        let _ = sender.send(outcome);
    }

    /// Gives a request of the node `from` to the handler.
    pub fn handle(self: &Arc<Self>, incoming: Incoming, from: NodeId, body: Bytes) {
        let handler = self.handler.clone();
        self.serve(incoming, async move {
            let handled = async { handler.handle(from, incoming.class, body).await };
            let handled = supervision::watch(supervision::TASK, "request of a peer", handled).await;
            Some(outcome_of(handled.unwrap_or_else(|_| Err("the handler panicked".into()))))
        });
    }

    /// Starts the work on a request and sends its outcome, if it has one; or answers that there are too many requests.
    pub fn serve(self: &Arc<Self>, incoming: Incoming, work: impl Future<Output = Option<Outcome>> + Send + 'static) {
        let Incoming { correlation, class, timeout, draining } = incoming;
        let running = if draining { None } else { self.slot.admit(class) };
        let Some(running) = running else {
            // If there is no room for this answer either, the caller's request times out.
            let _ = self.try_reply(class, correlation, Outcome::Overloaded);
            return;
        };
        let (link, deadline) = (self.clone(), Instant::now() + timeout);
        // A block that awaits `work` would contain it twice.
        supervision::spawn(work.then(move |outcome| async move {
            // The handler counts as running until its reply is queued. So a peer that does not read replies uses up its
            // own handlers, not this node's memory.
            if let Some(Err(outcome)) = outcome.map(|outcome| link.try_reply(class, correlation, outcome)) {
                let _ = Box::pin(timeout_at(deadline, link.reply(class, correlation, outcome))).await;
            }
            drop(running);
            link.progress.notify_waiters();
        }));
    }

    async fn reply(&self, class: Class, correlation: u64, mut outcome: Outcome) {
        loop {
            let room = self.room.notified();
            tokio::pin!(room);
            room.as_mut().enable();
            let Err(back) = self.try_reply(class, correlation, outcome) else { return };
            outcome = back;
            room.await;
        }
    }

    /// Returns the outcome if it must wait for room.
    fn try_reply(&self, class: Class, correlation: u64, outcome: Outcome) -> Result<(), Outcome> {
        let mut state = self.state.lock();
        if !state.closed {
            state.outbox.push_reply(class, correlation, outcome)?;
            drop(state);
            self.wake.notify_one();
        }
        Ok(())
    }

    /// Sends this node's report if it has changed, or if `again` is set.
    pub fn tell(&self, report: &Report, again: bool) {
        let mut state = self.state.lock();
        if again || state.told != *report {
            state.told.clone_from(report);
            state.outbox.push_report(report.clone());
            drop(state);
            self.wake.notify_one();
        }
    }

    /// The last report of the peer.
    pub fn report(&self) -> Report {
        self.state.lock().heard.clone()
    }

    /// The process of `node` to which the peer can relay, with the newest version that all three speak.
    pub fn reported(&self, node: NodeId) -> Option<Process> {
        let (_, process) = *self.state.lock().heard.links.iter().find(|(linked, _)| *linked == node)?;
        let version = process.version.min(self.process.version);
        // A relay of the last release also has links with older nodes.
        PROTOCOLS.contains(&version).then_some(Process { version, ..process })
    }

    /// Time since the peer was last heard.
    pub fn silence(&self) -> Duration {
        let since_batch = self.state.lock().last_heard.elapsed();
        self.line.since_last_part().map_or(since_batch, |since_part| since_part.min(since_batch))
    }

    pub fn heartbeat(&self) {
        self.state.lock().outbox.heartbeat(false);
        self.wake.notify_one();
    }

    /// Refuses new requests, and completes when every reply was sent and acknowledged.
    pub async fn drained(&self) {
        {
            let mut state = self.state.lock();
            state.draining = true;
            state.outbox.heartbeat(true);
        }
        self.wake.notify_one();
        loop {
            let progress = self.progress.notified();
            tokio::pin!(progress);
            progress.as_mut().enable();
            {
                let mut state = self.state.lock();
                let idle = self.slot.idle();
                if state.closed || (idle && state.outbox.has_asked && state.outbox.drained()) {
                    return;
                }
                if idle {
                    state.outbox.heartbeat(true);
                }
            }
            self.wake.notify_one();
            progress.await;
        }
    }

    /// Closes the link. Callers that wait for a reply get an error at once. The line is not closed.
    pub fn close(&self) {
        let pending = {
            let mut state = self.state.lock();
            state.closed = true;
            std::mem::take(&mut state.pending)
        };
        drop(pending);
        self.wake.notify_one();
        self.room.notify_waiters();
        self.progress.notify_waiters();
    }

    pub fn hang_up(&self) {
        self.line.hang_up();
    }
}

/// Removes a request when its caller has the reply, or has stopped waiting.
struct Forget<'a> {
    link: &'a Link,
    correlation: u64,
}

impl Drop for Forget<'_> {
    fn drop(&mut self) {
        self.link.state.lock().pending.remove(&self.correlation);
    }
}

/// The reply for a handler's result, within the size of a frame.
pub(super) fn outcome_of(result: Result<Bytes, String>) -> Outcome {
    match result {
        Ok(body) if body.len() <= FRAME_BYTES_MAX => Outcome::Done(body),
        Ok(body) => {
            let detail = format!("the reply of {} bytes exceeds the limit of {FRAME_BYTES_MAX} bytes", body.len());
            Outcome::Refused(detail.into())
        }
        Err(detail) => Outcome::Refused(clip(detail).into()),
    }
}

/// Truncates a handler's error to the longest frame.
fn clip(mut detail: String) -> String {
    if detail.len() > FRAME_BYTES_MAX {
        let end = (0..=FRAME_BYTES_MAX).rev().find(|&at| detail.is_char_boundary(at)).unwrap_or(0);
        detail.truncate(end);
    }
    detail
}
