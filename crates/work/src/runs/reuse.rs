//! A start with `reuse`: a key whose workflow has ended gets a new one, and the signal of such a start is *held*. If a
//! workflow ends without having read its held signals, a new one begins with them in the same decision.
//!
//! A workflow that began for held signals and reads none of them has no successor. Otherwise it would repeat for ever.

use super::{
    events::Outcome,
    journal::{Unread, Workflow},
    messages::{Fact, Rejection, Start},
    output::Output,
    workflow::{WorkflowChange, fingerprint_of},
};
use quorate_entity::Effect;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The workflow that begins if this one leaves held signals unread.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Successor {
    /// The latest start with `reuse`, and its time.
    pub start: Start,
    pub asked_at_ms: u64,
    /// The events of the held signals, in their order. Waits may have taken some.
    pub held: Vec<u64>,
    /// True if a held signal came after the workflow began, or was read before its last restart.
    pub is_owed: bool,
}

impl Successor {
    pub(super) fn holds(&self, signal: &Unread) -> bool {
        self.held.binary_search(&signal.data.sequence).is_ok()
    }

    /// Forgets the signals that are not among `unread`.
    pub(super) fn keep(&mut self, unread: &VecDeque<Unread>) {
        let held: Vec<u64> = unread.iter().filter(|one| self.holds(one)).map(|one| one.data.sequence).collect();
        self.is_owed |= held.len() < self.held.len();
        self.held = held;
    }

    /// Its size in the state, at most.
    pub(super) fn bytes(&self) -> usize {
        512 + self.start.input.len() + 9 * self.held.len()
    }
}

impl WorkflowChange<'_> {
    pub(super) fn start_or_reuse(&mut self, kind: &str, mut start: Start) -> Outcome {
        let (signal, has_ended) = (start.signal.take(), self.events.state.status().has_ended());
        let is_new = has_ended || self.events.state.workflow.is_none();
        if has_ended {
            self.start_again(start.clone(), None, VecDeque::new());
        } else if is_new || signal.is_none() {
            self.start(kind, start.clone())?;
        }
        if let Some(signal) = signal {
            let sequence = self.events.next_sequence();
            self.entries().signal(signal)?;
            self.events.emit(Fact::SignalHeld { sequence, start: Box::new(start), is_owed: !is_new });
            if self.events.workflow().is_overfull() {
                return Err(Rejection::InboxFull);
            }
        }
        Ok(self.events.summary(is_new))
    }

    /// The successor of a workflow that ends now, and its signals.
    pub(super) fn successor(&self) -> Option<(Successor, VecDeque<Unread>)> {
        let Workflow { successor, signals, .. } = self.events.workflow();
        let mut successor = successor.as_deref()?.clone();
        successor.keep(signals);
        let signals: VecDeque<Unread> = signals.iter().filter(|signal| successor.holds(signal)).cloned().collect();
        (successor.is_owed && !signals.is_empty()).then_some((successor, signals))
    }

    pub(super) fn start_successor(&mut self, successor: Successor, signals: VecDeque<Unread>) {
        let waited_ms = self.context.now_ms.saturating_sub(successor.asked_at_ms);
        let deadline_ms = successor.start.deadline_ms.map(|at_ms| at_ms.saturating_add(waited_ms));
        let start = Start { deadline_ms, ..successor.start.clone() };
        self.start_again(start, Some(Box::new(Successor { is_owed: false, ..successor })), signals);
    }

    /// Returns the signals to the inbox that waits have taken after `seen`. The worker has not got them.
    pub(super) fn return_unseen_signals(&mut self, seen: u64) {
        for index in self.events.workflow().indexes(|entry| entry.resolved > seen && entry.taken_signal().is_some()) {
            self.events.emit(Fact::SignalReturned { index });
        }
    }

    /// Replaces the workflow that has ended.
    fn start_again(&mut self, start: Start, successor: Option<Box<Successor>>, signals: VecDeque<Unread>) {
        let (closed, resolved) = (self.events.state.closed.clone(), self.events.workflow().resolved);
        let questions = self.events.workflow().questions.clone();
        let (kind, fingerprint) = (self.events.state.kind.clone(), fingerprint_of(&start.input));
        self.events.emit(Fact::Started { kind, start: Box::new(start), fingerprint, instance: self.context.random });
        let mut state = self.events.state.clone();
        // The worker of the ended workflow may repeat its last commit.
        state.closed = closed;
        if let Some(workflow) = &mut state.workflow {
            (workflow.unread, workflow.signals) = (signals.len(), signals);
            (workflow.resolved, workflow.successor, workflow.questions) = (resolved, successor, questions);
            if self.carried.is_complete(workflow) {
                self.carried.copy(workflow, self.events);
                self.effects.push(Effect::forget_history());
            }
            workflow.output = Some(Box::new(Output { after: self.events.next_sequence(), ..Output::default() }));
        }
        self.events.emit(Fact::Snapshot(Box::new(state)));
    }
}
