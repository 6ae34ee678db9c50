//! The output of a workflow: values that its steps emit. They are only in events, and make no entries.
//!
//! A step that runs again emits again. So the state remembers which execution of each open step has emitted last, and
//! the first event of another execution says that it is a retry.

use super::{
    Json,
    events::Events,
    journal::{EntryStatus, EntryType},
    limits::OUTPUT_BYTES_MAX,
    messages::{Fact, Rejection},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Output {
    /// The size of the values since the last restart.
    pub bytes: usize,
    pub is_truncated: bool,
    /// The events up to this number belong to earlier workflows with this key.
    pub after: u64,
    pub executions: Vec<Execution>,
}

/// One attempt at a step, in one lease.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Execution {
    pub step: Arc<str>,
    pub token: u64,
    pub attempt: u32,
    /// Grows with each execution of the step. Unlike `attempt`, it counts those that were lost with their worker.
    pub number: u32,
}

impl Output {
    /// Its size in the state, at most.
    pub(super) fn state_bytes(&self) -> usize {
        self.executions.iter().map(|execution| execution.step.len() + 64).sum()
    }

    pub(super) fn apply(output: &mut Option<Box<Self>>, fact: &Fact) {
        match (fact, output) {
            (Fact::Emitted { execution, values, .. }, output) => {
                let output = output.get_or_insert_default();
                output.bytes += bytes_of(values);
                output.executions.retain(|other| other.step != execution.step);
                output.executions.push(execution.clone());
            }
            (Fact::OutputTruncated, output) => output.get_or_insert_default().is_truncated = true,
            (Fact::Recorded { entry, .. }, Some(output)) if entry.status != EntryStatus::Open => {
                output.executions.retain(|execution| execution.step != entry.name);
            }
            (Fact::Restarted { .. }, Some(output)) => **output = Self { after: output.after, ..Self::default() },
            _ => {}
        }
    }
}

pub(super) fn emit(events: &mut Events, step: &Arc<str>, mut values: Vec<Json>) -> Result<(), Rejection> {
    let workflow = events.workflow();
    if workflow.index_of(step).is_some_and(|index| !workflow.entries[index].is_open(EntryType::Step)) {
        return Err(Rejection::Conflict(format!("`{step}` is no step that may still run")));
    }
    let (mut bytes, was_truncated) = workflow.output.as_ref().map_or((0, false), |o| (o.bytes, o.is_truncated));
    if was_truncated {
        return Ok(());
    }
    let given = values.len();
    values.retain(|value| {
        bytes += value.len();
        bytes <= OUTPUT_BYTES_MAX
    });
    let (kept, (execution, is_retry)) = (values.len(), execution_of(events, step));
    if kept > 0 {
        events.emit(Fact::Emitted { execution, is_retry, values });
    }
    if kept < given {
        events.emit(Fact::OutputTruncated);
    }
    Ok(())
}

/// Tells readers of an execution that ends without having emitted, if an earlier one has.
pub(super) fn note_silent_retry(events: &mut Events, step: &Arc<str>) {
    if events.workflow().output.as_ref().is_some_and(|output| !output.is_truncated)
        && let (execution, true) = execution_of(events, step)
    {
        events.emit(Fact::Emitted { execution, is_retry: true, values: Vec::new() });
    }
}

/// The present execution of a step, and true if it replaces one that has emitted.
fn execution_of(events: &Events, step: &Arc<str>) -> (Execution, bool) {
    let (workflow, token) = (events.workflow(), events.state.running().map_or(0, |held| held.lease.token));
    let attempt = workflow.index_of(step).map_or(0, |index| workflow.entries[index].attempts).saturating_add(1);
    let last = workflow.output.iter().flat_map(|output| &output.executions).find(|last| last.step == *step);
    match last {
        Some(last) if (last.token, last.attempt) == (token, attempt) => (last.clone(), false),
        _ => {
            let number = last.map_or(0, |last| last.number.saturating_add(1)).max(attempt);
            (Execution { step: step.clone(), token, attempt, number }, last.is_some())
        }
    }
}

fn bytes_of(values: &[Json]) -> usize {
    values.iter().map(|value| value.len()).sum()
}
