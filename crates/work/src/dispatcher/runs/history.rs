//! Reads the values of entries and messages from the events of a run.

use super::{lease::MESSAGE_OVERHEAD_BYTES, render, timers::Fired};
use crate::{
    json::JsonText,
    runs::{
        Run,
        journal::{Entry, EntryType},
        limits::{ANSWER_BYTES_MAX, TURN_MESSAGES_MAX},
        mailbox::Actor,
        messages::{Event, Fact},
        view::leased::{EntryView, MessageView},
    },
};
use quorate_runtime::cluster::{Consistency, EntityRef, NodeHandle, Recorded, Unavailable};
use serde::{Deserialize, Serialize};
use std::{collections::HashMap, sync::Arc};

/// Wanted events that are at most this far apart are read together.
const GAP_MAX: u64 = 4;
/// Maximum number of events that are read at once for an inbox.
pub(super) const INBOX_STEP: usize = 32;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum JournalPage {
    NoWorkflow,
    /// The journal has no entry with the name after which the page should begin.
    NoEntry,
    Page {
        entries: Vec<JsonText>,
        has_more: bool,
        input: Option<JsonText>,
        code_version: Option<u32>,
    },
}

/// The messages of one lease.
#[derive(Default)]
pub(super) struct Inbox {
    pub messages: Vec<MessageView>,
    /// The timer that has sent the first one.
    pub fired: Option<Fired>,
}

/// The first entries that fit into `room`. It takes their size from `room`.
pub(super) fn fitting<'a>(entries: &'a [Entry], room: &mut usize) -> &'a [Entry] {
    let mut count = 0;
    while let Some(left) = entries.get(count).and_then(|entry| room.checked_sub(entry.shown_bytes())) {
        (*room, count) = (left, count + 1);
    }
    &entries[..count]
}

/// Reads runs and their events through this node.
pub(super) struct History(pub NodeHandle);

impl History {
    pub fn run(&self, id: &str) -> Result<EntityRef<Run>, Unavailable> {
        Ok(self.0.cluster().ok_or(Unavailable::ShuttingDown)?.entity(id))
    }

    pub async fn journal(&self, id: &str, after: Option<&str>, limit: usize) -> Result<JournalPage, Unavailable> {
        let state = self.run(id)?.state(Consistency::Linearizable).await?.state;
        let Some(workflow) = &state.workflow else { return Ok(JournalPage::NoWorkflow) };
        let first = match after.map(|name| workflow.index_of(name)) {
            None => 0,
            Some(Some(index)) => index + 1,
            Some(None) => return Ok(JournalPage::NoEntry),
        };
        let input = workflow.input.clone().filter(|_| after.is_none()).map(JsonText::from_checked);
        let (rest, mut room) = (&workflow.entries[first..], ANSWER_BYTES_MAX - input.as_ref().map_or(0, JsonText::len));
        let page = fitting(&rest[..limit.min(rest.len())], &mut room);
        // The workflow was deleted or restarted during the read, so it had no entries at some moment.
        let (mut entries, has_more) =
            self.entries(id, page).await?.map_or((Vec::new(), false), |views| (views, page.len() < rest.len()));
        for (view, entry) in entries.iter_mut().zip(page) {
            view.rejected = self.is_rejection(id, entry).await?.then_some(true);
        }
        let entries = entries.iter().map(render).collect::<Result<_, _>>()?;
        Ok(JournalPage::Page { entries, has_more, input, code_version: state.code_version })
    }

    /// True if the entry is a reply that has rejected its question. Only the event after the entry's own says so.
    async fn is_rejection(&self, id: &str, entry: &Entry) -> Result<bool, Unavailable> {
        let (EntryType::Send, Some(stored)) = (entry.of, entry.stored) else { return Ok(false) };
        let next = self.events(id, stored.sequence + 1, 1).await?;
        Ok(next.iter().any(|next| matches!(&next.event.fact, Fact::Replied(answer) if answer.is_error)))
    }

    /// The entries with their values. `None` if the events are gone.
    pub async fn entries(&self, id: &str, entries: &[Entry]) -> Result<Option<Vec<EntryView>>, Unavailable> {
        let sequences = entries.iter().filter_map(|entry| Some(entry.stored?.sequence)).collect();
        let Some(values) = self.values(id, sequences).await? else { return Ok(None) };
        let view = |entry: &Entry| match entry.stored {
            Some(stored) => Some(EntryView::of(entry, Some(values.get(&stored.sequence)?))),
            None => Some(EntryView::of(entry, None)),
        };
        Ok(entries.iter().map(view).collect())
    }

    /// The values of these events, and of some between them. `None` if the events are gone.
    pub async fn values(
        &self,
        id: &str,
        mut sequences: Vec<u64>,
    ) -> Result<Option<HashMap<u64, Arc<str>>>, Unavailable> {
        sequences.sort_unstable();
        let near = sequences.chunk_by(|one, next| next - one <= GAP_MAX);
        let ranges: Vec<(u64, u64)> = near.map(|near| (near[0], near[near.len() - 1])).collect();
        let mut values: HashMap<u64, Arc<str>> = HashMap::new();
        for (mut first, last) in ranges {
            while first <= last {
                let events = self.events(id, first, usize::try_from(last - first + 1).unwrap_or(usize::MAX)).await?;
                let Some(read_to) = events.last().map(|recorded| recorded.sequence) else { return Ok(None) };
                values.extend(
                    events.iter().filter_map(|found| Some((found.sequence, found.event.fact.value()?.clone()))),
                );
                first = read_to + 1;
            }
        }
        Ok(Some(values))
    }

    /// The first waiting messages that fit into `room`, and at least one, unless the events are gone. They end before
    /// the message of a timer, because one of them may remove that timer.
    pub async fn inbox(&self, id: &str, actor: &Actor, room: &mut usize) -> Result<Inbox, Unavailable> {
        let mut inbox = Inbox::default();
        let Some(mark) = actor.marks.front() else { return Ok(inbox) };
        let (last, mut from) = (actor.received.min(actor.done + TURN_MESSAGES_MAX as u64), mark.sequence);
        let mut next = actor.done + 1;
        while next <= last {
            // Other events may be between the messages.
            let step =
                if from == mark.sequence { usize::try_from(last - mark.number + 1).unwrap_or(1) } else { INBOX_STEP };
            let events = self.events(id, from, step.min(INBOX_STEP)).await?;
            let Some(read_to) = events.last().map(|recorded| recorded.sequence) else { break };
            for recorded in &events {
                let Fact::Received { message, number, id: random, timer, .. } = &recorded.event.fact else { continue };
                let bytes = message.bytes() + MESSAGE_OVERHEAD_BYTES;
                if *number < next {
                    continue;
                }
                let must_be_first = bytes > *room || timer.is_some();
                if *number > next.min(last) || (must_be_first && !inbox.messages.is_empty()) {
                    return Ok(inbox);
                }
                if let Some(name) = timer {
                    inbox.fired = Some(Fired { name: name.clone(), sequence: recorded.sequence });
                }
                (*room, next) = (room.saturating_sub(bytes), next + 1);
                inbox.messages.push(MessageView::of(message, *number, *random));
            }
            from = read_to + 1;
        }
        Ok(inbox)
    }

    /// Up to `limit` events from number `first` on. This replica has applied the state that points to them.
    pub async fn events(&self, id: &str, first: u64, limit: usize) -> Result<Vec<Recorded<Event>>, Unavailable> {
        let run = self.run(id)?;
        Box::pin(run.history(first - 1, limit, Consistency::Local)).await
    }
}
