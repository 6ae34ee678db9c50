//! The state of an actor: its JSON, the position of its inbox in the history, its timers and its latest replies.

use super::{
    Json,
    limits::{INBOX_MAX, REPLY_BYTES_MAX, REPLY_KEPT_MS},
    messages::{Event, Fact, Message},
};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, sync::Arc};

/// In an inbox that tells have filled beyond its limit, one of this many messages has a mark.
const MARK_EVERY: u64 = 256;
/// The size that a kept reply counts in addition to its JSON.
const REPLY_OVERHEAD_BYTES: usize = 48;
/// The history is replaced by a snapshot after this many turns or bytes, once the inbox is empty.
const HISTORY_TURNS_MAX: u32 = 100;
const HISTORY_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Actor {
    pub state: Option<Json>,
    /// The number of the last message.
    pub received: u64,
    /// The messages up to this number have taken effect. The inbox is the rest, and is only in the history.
    pub done: u64,
    /// The first mark is that of the first waiting message, or of one before it.
    pub marks: VecDeque<Mark>,
    pub timers: Vec<Timer>,
    /// Sorted by number. Shared, so that a message does not copy them.
    pub replies: Arc<VecDeque<KeptReply>>,
    pub expires_at_ms: Option<u64>,
    /// The turns and their bytes since the last snapshot.
    pub history: (u32, usize),
}

/// The event of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mark {
    pub number: u64,
    pub sequence: u64,
    pub bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Timer {
    pub name: Arc<str>,
    pub at_ms: u64,
    pub message: Message,
}

/// An actor's reply to a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub number: u64,
    /// The result or the error.
    pub json: Json,
    pub is_error: bool,
}

/// An answer and its time.
pub type KeptReply = (Answer, u64);

/// The fate of a message.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Replied {
    /// No message has this number.
    Unknown,
    NotYet,
    With(Answer),
    Forgotten,
    /// The workflow has ended or restarted without a reply.
    Never,
}

impl Actor {
    /// Number of messages in the inbox.
    pub fn waiting(&self) -> u64 {
        self.received - self.done
    }

    pub fn is_full(&self) -> bool {
        self.waiting() >= INBOX_MAX as u64
    }

    pub fn next_timer(&self) -> Option<&Timer> {
        self.timers.iter().min_by_key(|timer| timer.at_ms)
    }

    pub fn replied(&self, number: u64, now_ms: u64) -> Replied {
        let kept = self.replies.binary_search_by_key(&number, |(answer, _)| answer.number).ok();
        match kept.map(|index| &self.replies[index]) {
            Some((answer, at_ms)) if now_ms < at_ms + REPLY_KEPT_MS => Replied::With(answer.clone()),
            _ if number == 0 || number > self.received => Replied::Unknown,
            _ if number > self.done => Replied::NotYet,
            _ => Replied::Forgotten,
        }
    }

    pub(super) fn wants_snapshot(&self) -> bool {
        self.waiting() == 0 && (self.history.0 >= HISTORY_TURNS_MAX || self.history.1 >= HISTORY_BYTES_MAX)
    }

    pub(super) fn summary(&self) -> Self {
        let (received, done, expires_at_ms) = (self.received, self.done, self.expires_at_ms);
        Self { received, done, expires_at_ms, timers: self.timers.clone(), ..Self::default() }
    }

    pub(super) fn apply(&mut self, event: &Event) {
        match &event.fact {
            Fact::Received { message, number, sequence, timer, .. } => {
                if !self.is_full() || number.is_multiple_of(MARK_EVERY) {
                    self.marks.push_back(Mark { number: *number, sequence: *sequence, bytes: message.bytes() });
                }
                self.received = *number;
                self.history.1 += message.bytes();
                self.timers.retain(|set| Some(&set.name) != timer.as_ref());
            }
            Fact::Turned { through, state, answers, expires_at_ms } => {
                self.take_through(*through);
                self.expires_at_ms = *expires_at_ms;
                self.history.0 = self.history.0.saturating_add(1);
                self.history.1 += answers.iter().map(|answer| answer.json.len()).sum::<usize>();
                if let Some((state, _)) = state {
                    self.state = Some(state.clone());
                    self.history.1 += state.len();
                }
                self.keep_replies(answers, event.at_ms);
            }
            Fact::TimerSet(timer) => {
                self.timers.retain(|set| set.name != timer.name);
                self.timers.push(timer.clone());
            }
            Fact::TimerRemoved { name } => self.timers.retain(|set| set.name != *name),
            Fact::Cleared { has_inbox } => {
                (self.state, self.timers, self.expires_at_ms) = (None, Vec::new(), None);
                // The next snapshot removes the state from the history, too.
                self.history.0 = HISTORY_TURNS_MAX;
                if *has_inbox {
                    self.take_through(self.received);
                    self.replies = Arc::default();
                }
                self.keep_replies(&[], event.at_ms);
            }
            _ => {}
        }
    }

    fn take_through(&mut self, number: u64) {
        self.done = number;
        while self.marks.get(1).is_some_and(|second| second.number <= number + 1) {
            self.marks.pop_front();
        }
        if self.waiting() == 0 {
            self.marks.clear();
        }
    }

    fn keep_replies(&mut self, answers: &[Answer], now_ms: u64) {
        let size = |(answer, _): &KeptReply| answer.json.len() + REPLY_OVERHEAD_BYTES;
        let replies = Arc::make_mut(&mut self.replies);
        replies.extend(answers.iter().map(|answer| (answer.clone(), now_ms)));
        let mut bytes: usize = replies.iter().map(size).sum();
        while let Some(oldest) = replies.front()
            && (bytes > REPLY_BYTES_MAX || oldest.1 + REPLY_KEPT_MS <= now_ms)
        {
            bytes -= size(oldest);
            replies.pop_front();
        }
    }
}
