//! The queue of frames for one peer, and its credit. Pure: no clock, no I/O.
//!
//! ```text
//! request ─▶ lane raft ────┐                       position, ack
//! reply   ─▶ lane commands ┴▶ next_batch ≤ 64 KiB ───────────────▶ line
//!             (bounded)         while sent − acked < pipe
//! ```
//!
//! Invariants:
//! - Queued requests plus unacknowledged bytes fit into the window; only a single request may exceed it.
//! - Queued replies fit into the window, per lane.
//! - Raft goes first, but commands get every fifth batch.

use super::{
    BATCH_BYTES_MAX, Class, Options,
    frame::{self, Envelope, Header, Malformed, Outcome, Report},
};
use bytes::Bytes;
use std::collections::VecDeque;
use tokio::time::Instant;

/// Number of consumed bytes after which an acknowledgement is sent even if there are no frames.
const ACK_EVERY_BYTES: u64 = BATCH_BYTES_MAX as u64;
/// Number of batches with Raft alone after which waiting commands go first once.
const RAFT_STREAK_MAX: u32 = 4;

/// The window or the queue is used up.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Full;

#[derive(Debug, Default)]
struct Lane {
    items: VecDeque<Item>,
    requests: usize,
    request_bytes: u64,
    reply_bytes: u64,
}

#[derive(Debug)]
enum Item {
    Request { correlation: u64, deadline: Instant, envelope: Option<Envelope>, body: Bytes },
    Reply { correlation: u64, outcome: Outcome },
}

#[derive(Debug)]
pub(super) struct Outbox {
    link: u64,
    window: u64,
    pipe: u64,
    queue_frames_max: usize,
    raft: Lane,
    commands: Lane,
    raft_streak: u32,
    /// Bytes handed to the line, and the part of them that the peer has consumed.
    sent: u64,
    acked: u64,
    /// The end of the last batch that a stopping node must see acknowledged: one with frames, or the first that asks.
    awaited: u64,
    /// Position up to which the peer's bytes were consumed, and the last such position that was sent to the peer.
    consumed: u64,
    told: u64,
    /// `speak` sends a batch even without frames; `ask` also requests one in return.
    speak: bool,
    ask: bool,
    /// True once a batch has asked for an answer, which tells the peer that this node stops.
    pub has_asked: bool,
    /// The report that waits to be sent. A newer one replaces it.
    report: Option<Report>,
}

impl Outbox {
    pub fn new(link: u64, options: &Options) -> Self {
        Self {
            link,
            window: options.window.as_u64(),
            pipe: options.pipe.as_u64(),
            queue_frames_max: options.queue_frames_max,
            raft: Lane::default(),
            commands: Lane::default(),
            raft_streak: 0,
            sent: 0,
            acked: 0,
            awaited: 0,
            consumed: 0,
            told: 0,
            speak: false,
            ask: false,
            has_asked: false,
            report: None,
        }
    }

    /// Queues a request. Refuses it if the window is used up; for commands, three quarters of the window.
    pub fn push_request(
        &mut self,
        class: Class,
        correlation: u64,
        deadline: Instant,
        envelope: Option<Envelope>,
        body: Bytes,
    ) -> Result<(), Full> {
        let request = Item::Request { correlation, deadline, envelope, body };
        let bytes = request.len() as u64;
        let limit = match class {
            Class::Raft => self.window,
            Class::Command => self.window / 4 * 3,
        };
        let outstanding = self.raft.request_bytes + self.commands.request_bytes + self.in_transit();
        // Heartbeats that are not acknowledged yet must not keep out the largest frame.
        let idle = outstanding < BATCH_BYTES_MAX as u64;
        let queue_frames_max = self.queue_frames_max;
        let lane = self.lane(class);
        if (outstanding + bytes > limit && !idle) || lane.requests >= queue_frames_max {
            return Err(Full);
        }
        lane.requests += 1;
        lane.request_bytes += bytes;
        lane.items.push_back(request);
        Ok(())
    }

    /// Queues a reply, or returns it if there is no room now.
    pub fn push_reply(&mut self, class: Class, correlation: u64, outcome: Outcome) -> Result<(), Outcome> {
        let bytes = frame::reply_len(&outcome) as u64;
        let window = self.window;
        let lane = self.lane(class);
        if lane.reply_bytes > 0 && lane.reply_bytes + bytes > window {
            return Err(outcome);
        }
        lane.reply_bytes += bytes;
        lane.items.push_back(Item::Reply { correlation, outcome });
        Ok(())
    }

    /// Sends a report in the next batch, even if the pipe is full.
    pub fn push_report(&mut self, report: Report) {
        self.report = Some(report);
    }

    /// The next batch to send, if there is one and the pipe has room. Requests past their deadline are left out.
    pub fn next_batch(&mut self, now: Instant) -> Option<Vec<u8>> {
        let blocked = self.in_transit() >= self.pipe;
        let idle = self.raft.items.is_empty() && self.commands.items.is_empty();
        let speak = self.speak || self.ask || self.ack_due() || self.report.is_some();
        if (blocked || idle) && !speak {
            return None;
        }
        let queued = if blocked { 0 } else { self.raft.bytes() + self.commands.bytes() };
        // A single append can be larger than a usual batch.
        let bytes_max = self.raft.items.front().map_or(0, Item::len).max(BATCH_BYTES_MAX);
        let mut batch = Vec::with_capacity(frame::HEADER_BYTES + queued.min(bytes_max as u64) as usize);
        self.header().put(&mut batch);
        if let Some(report) = self.report.take() {
            frame::put_report(&mut batch, &report);
        } else if !blocked {
            self.pack(&mut batch, now);
        }
        if batch.len() == frame::HEADER_BYTES && !speak {
            return None;
        }
        self.sent += batch.len() as u64;
        if batch.len() > frame::HEADER_BYTES || self.ask && !self.has_asked {
            self.awaited = self.sent;
        }
        self.speak = false;
        self.has_asked |= self.ask;
        self.ask = false;
        self.told = self.consumed;
        Some(batch)
    }

    /// Sends a batch soon, even an empty one. With `ask`, the peer answers it.
    pub fn heartbeat(&mut self, ask: bool) {
        self.speak = true;
        self.ask |= ask;
    }

    /// Notes that the peer has consumed everything before `position`. Returns `true` if that may unblock the sender.
    pub fn acknowledged(&mut self, position: u64) -> Result<bool, Malformed> {
        if position > self.sent {
            return Err(Malformed("acknowledges data that was never sent"));
        }
        let was_blocked = self.in_transit() >= self.pipe;
        self.acked = self.acked.max(position);
        Ok(was_blocked && self.in_transit() < self.pipe)
    }

    /// Notes that a batch of `len` bytes was consumed. Returns `true` if the sender should wake up to acknowledge it.
    /// Returns an error if the batch is older than those consumed before.
    pub fn consume(&mut self, header: &Header, len: u64) -> Result<bool, Malformed> {
        if header.position < self.consumed {
            return Err(Malformed("comes out of order"));
        }
        let Some(end) = header.position.checked_add(len) else {
            return Err(Malformed("position out of range"));
        };
        self.consumed = end;
        if header.flags & frame::ACK_WANTED != 0 {
            self.speak = true;
        }
        Ok(self.speak || self.ack_due())
    }

    /// Returns `true` if all frames were sent and acknowledged. Later heartbeats do not count, because a slow link always
    /// has one on its way.
    pub fn drained(&self) -> bool {
        self.raft.items.is_empty() && self.commands.items.is_empty() && self.acked >= self.awaited
    }

    fn in_transit(&self) -> u64 {
        self.sent - self.acked
    }

    fn ack_due(&self) -> bool {
        self.consumed - self.told >= ACK_EVERY_BYTES
    }

    fn lane(&mut self, class: Class) -> &mut Lane {
        match class {
            Class::Raft => &mut self.raft,
            Class::Command => &mut self.commands,
        }
    }

    fn header(&self) -> Header {
        let flags = if self.ask { frame::ACK_WANTED } else { 0 };
        Header { flags, link: self.link, position: self.sent, ack: self.consumed }
    }

    fn pack(&mut self, batch: &mut Vec<u8>, now: Instant) {
        let commands_first = self.raft_streak >= RAFT_STREAK_MAX && !self.commands.items.is_empty();
        if commands_first {
            self.commands.pack(Class::Command, batch, now);
            self.raft.pack(Class::Raft, batch, now);
            self.raft_streak = 0;
            return;
        }
        self.raft.pack(Class::Raft, batch, now);
        self.raft_streak = if batch.len() > frame::HEADER_BYTES { self.raft_streak + 1 } else { 0 };
        let before = batch.len();
        self.commands.pack(Class::Command, batch, now);
        if batch.len() > before || self.commands.items.is_empty() {
            self.raft_streak = 0;
        }
    }
}

impl Lane {
    fn bytes(&self) -> u64 {
        self.request_bytes + self.reply_bytes
    }

    /// Moves frames into `batch` until it is full or the lane is empty.
    fn pack(&mut self, class: Class, batch: &mut Vec<u8>, now: Instant) {
        while let Some(item) = self.items.front() {
            let expired = matches!(item, Item::Request { deadline, .. } if *deadline <= now);
            let fits = batch.len() + item.len() <= BATCH_BYTES_MAX || batch.len() == frame::HEADER_BYTES;
            if !expired && !fits {
                return;
            }
            let Some(item) = self.items.pop_front() else { return };
            self.forget(&item);
            match item {
                Item::Request { .. } if expired => {}
                Item::Request { correlation, deadline, envelope, body } => {
                    let left = u32::try_from((deadline - now).as_millis()).unwrap_or(u32::MAX);
                    match envelope {
                        Some(envelope) => frame::put_relayed(batch, correlation, class, left.max(1), envelope, &body),
                        None => frame::put_request(batch, correlation, class, left.max(1), &body),
                    }
                }
                Item::Reply { correlation, outcome } => frame::put_reply(batch, correlation, &outcome),
            }
        }
    }

    fn forget(&mut self, item: &Item) {
        let bytes = item.len() as u64;
        match item {
            Item::Request { .. } => {
                self.requests -= 1;
                self.request_bytes -= bytes;
            }
            Item::Reply { .. } => self.reply_bytes -= bytes,
        }
    }
}

impl Item {
    /// Bytes in a batch.
    fn len(&self) -> usize {
        match self {
            Self::Request { body, envelope: None, .. } => frame::request_len(body.len()),
            Self::Request { body, .. } => frame::request_len(body.len()) + frame::ENVELOPE_BYTES,
            Self::Reply { outcome, .. } => frame::reply_len(outcome),
        }
    }
}

#[cfg(test)]
#[path = "tests/outbox.rs"]
mod tests;
