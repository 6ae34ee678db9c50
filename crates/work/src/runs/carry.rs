//! Copies unread signals to the end of the history, so that a workflow with a backlog can forget its earlier events.
//!
//! A decision cannot read events. So the owner reads the signals' data before, and adds it to the commit. If a signal
//! arrives in between, the history stays until the next restart.

use super::{
    Json,
    events::Events,
    journal::{Stored, Unread, Workflow},
    limits::CARRIED_BYTES_MAX,
    messages::Fact,
};
use std::collections::BTreeMap;

/// The size that a copied signal counts in addition to its name and its data.
const SIGNAL_OVERHEAD_BYTES: usize = 96;

/// The data of unread signals by their events, if the owner has added it to a commit.
#[derive(Default)]
pub(super) struct Carried(pub Option<BTreeMap<u64, Json>>);

impl Workflow {
    /// The events of the signals that a worker who has seen the outcomes up to `seen` has not got. There are none if
    /// they do not fit into one decision.
    pub fn signals_to_carry(&self, seen: u64) -> Vec<u64> {
        let unseen = self.news(seen).filter_map(|entry| entry.taken_signal());
        let signals: Vec<Unread> = self.signals.iter().cloned().chain(unseen).collect();
        let bytes: usize = signals.iter().map(|one| one.name.len() + one.data.bytes + SIGNAL_OVERHEAD_BYTES).sum();
        signals.iter().filter(|_| bytes <= CARRIED_BYTES_MAX).map(|signal| signal.data.sequence).collect()
    }

    /// Makes all that points to the event of a signal point to another one.
    fn move_signal(&mut self, index: usize, sequence: u64) {
        let old = self.signals[index].data;
        self.signals[index].data = Stored { sequence, ..old };
        let held = self.successor.iter_mut().flat_map(|successor| &mut successor.held);
        let asked = self.questions.iter_mut().flat_map(|questions| &mut questions.open).map(|(_, event)| event);
        held.chain(asked).filter(|event| **event == old.sequence).for_each(|event| *event = sequence);
    }
}

impl Carried {
    /// True if the commit has brought the data of all unread signals.
    pub fn is_complete(&self, workflow: &Workflow) -> bool {
        let is_there = |signal: &Unread| self.0.as_ref().is_some_and(|all| all.contains_key(&signal.data.sequence));
        workflow.signals.iter().all(is_there)
    }

    /// Emits a copy of each unread signal, and makes `workflow` point to it. A snapshot must follow.
    pub fn copy(&mut self, workflow: &mut Workflow, events: &mut Events) {
        let mut carried = self.0.take().unwrap_or_default();
        for index in 0..workflow.signals.len() {
            if let Some(data) = carried.remove(&workflow.signals[index].data.sequence) {
                workflow.move_signal(index, events.next_sequence());
                events.emit(Fact::SignalCopied { data });
            }
        }
    }
}
