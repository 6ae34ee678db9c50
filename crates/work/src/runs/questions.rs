//! Questions: signals with a number, whose caller waits for the workflow's reply.

use super::{
    entries::Entries,
    events::Outcome,
    journal::Unread,
    limits::{INBOX_MAX, QUESTION_REPLY_BYTES_MAX},
    mailbox::{Answer, Replied},
    messages::{Fact, Rejection, Reply, Signal},
};
use serde::{Deserialize, Serialize};
use std::{collections::VecDeque, sync::Arc};

/// The size that a kept reply counts in addition to its JSON.
const REPLY_OVERHEAD_BYTES: usize = 48;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Questions {
    /// The number of the last question.
    pub asked: u64,
    /// The number of each question without a reply, and the event of its signal.
    pub open: Vec<(u64, u64)>,
    /// The latest questions that an end or a restart has left without a reply.
    pub dropped: VecDeque<u64>,
    /// The latest replies. Shared, so that a step does not copy them.
    pub replies: Arc<VecDeque<Answer>>,
}

impl Questions {
    pub fn replied(&self, number: u64) -> Replied {
        match self.replies.iter().find(|answer| answer.number == number) {
            Some(answer) => Replied::With(answer.clone()),
            None if number == 0 || number > self.asked => Replied::Unknown,
            None if self.is_open(number) => Replied::NotYet,
            None if self.dropped.contains(&number) => Replied::Never,
            None => Replied::Forgotten,
        }
    }

    /// Its size in the state, at most.
    pub(super) fn state_bytes(&self) -> usize {
        20 * self.open.len() + 9 * self.dropped.len() + self.reply_bytes()
    }

    /// `unread` are the signals after the fact.
    pub(super) fn apply(questions: &mut Option<Box<Self>>, fact: &Fact, unread: &VecDeque<Unread>) {
        match (fact, questions) {
            (Fact::Asked { number, sequence }, questions) => {
                let questions = questions.get_or_insert_default();
                questions.asked = *number;
                questions.open.push((*number, *sequence));
            }
            (Fact::Replied(answer), Some(questions)) => questions.keep(answer),
            (Fact::Ended { .. } | Fact::Restarted { .. }, Some(questions)) => questions.drop_all_but(unread),
            _ => {}
        }
    }

    fn is_open(&self, number: u64) -> bool {
        self.open.iter().any(|(open, _)| *open == number)
    }

    fn reply_bytes(&self) -> usize {
        self.replies.iter().map(|answer| answer.json.len() + REPLY_OVERHEAD_BYTES).sum()
    }

    fn keep(&mut self, answer: &Answer) {
        self.open.retain(|(number, _)| *number != answer.number);
        Arc::make_mut(&mut self.replies).push_back(answer.clone());
        while self.replies.len() > 1 && self.reply_bytes() > QUESTION_REPLY_BYTES_MAX {
            Arc::make_mut(&mut self.replies).pop_front();
        }
    }

    fn drop_all_but(&mut self, unread: &VecDeque<Unread>) {
        let is_unread = |(_, at): &(u64, u64)| unread.binary_search_by_key(at, |signal| signal.data.sequence).is_ok();
        let (open, dropped): (Vec<_>, Vec<_>) = self.open.iter().copied().partition(is_unread);
        self.open = open;
        self.dropped.extend(dropped.into_iter().map(|(number, _)| number));
        self.dropped.drain(..self.dropped.len().saturating_sub(INBOX_MAX));
    }
}

impl Entries<'_> {
    /// The signal's data gets the number, so the entry of a wait has it, too.
    pub(super) fn ask(&mut self, Signal { name, data }: Signal) -> Outcome {
        let number = self.events.workflow().questions.as_ref().map_or(0, |questions| questions.asked) + 1;
        let data = format!(r#"{{"$quorate":"question","number":{number},"data":{data}}}"#).into();
        let sequence = self.events.next_sequence();
        self.signal(Signal { name, data })?;
        self.events.emit(Fact::Asked { number, sequence });
        match self.events.workflow().is_overfull() {
            true => Err(Rejection::InboxFull),
            false => Ok(Reply::Received(number)),
        }
    }

    /// Only the first reply to a question counts.
    pub(super) fn reply(&mut self, answer: Answer) {
        if self.events.workflow().questions.as_ref().is_some_and(|questions| questions.is_open(answer.number)) {
            self.events.emit(Fact::Replied(answer));
        }
    }
}
