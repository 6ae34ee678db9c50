//! A task that a workflow or an actor has started tells that run its end.

use super::{End, Fact, Task};
use quorate_entity::{Decision, Effect, Versioned, codec};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The entity type of runs. Their module is above this one.
pub const RUN_TYPE: &str = "run";

/// The end of a child, for its parent.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChildEnd {
    /// The name of the parent's journal entry, or of the actor's method.
    pub name: Arc<str>,
    /// The id of the task or the workflow.
    pub child: Arc<str>,
    /// The parent's instance that started the child; `None` if the child's id follows from it.
    pub instance: Option<u64>,
    pub end: End,
    /// The result or the error, as JSON.
    pub outcome: Arc<str>,
}

/// The one command of a run that a task sends. Variants are encoded by their names.
#[derive(Serialize)]
enum ToRun {
    ChildEnded(ChildEnd),
}

/// The `requested_by` of a run's task.
pub fn requested_by(run: &str, name: &str) -> String {
    format!("{RUN_TYPE}/{run}#{}", name.replace('%', "%25").replace('#', "%23"))
}

/// The id of the run in a `requested_by`; `None` for the job of an entity.
pub fn run_of(requested_by: &str) -> Option<&str> {
    parse(requested_by).map(|(run, _)| run)
}

/// The run and the name in a `requested_by`. The jobs of a program's own type `run` have other ids.
fn parse(requested_by: &str) -> Option<(&str, String)> {
    let (run, name) = requested_by.strip_prefix(RUN_TYPE)?.strip_prefix('/')?.rsplit_once('#')?;
    (run.starts_with("w:") || run.starts_with("a:")).then(|| (run, name.replace("%23", "#").replace("%25", "%")))
}

/// Adds the tell to a decision that ends or erases the task `id`, which had not ended.
pub(super) fn tell_end(decision: Decision<Task>, id: &str, requested_by: &str) -> Decision<Task> {
    let (Decision::Accept { events, .. }, Some((run, name))) = (&decision, parse(requested_by)) else {
        return decision;
    };
    let text = |error: &str| serde_json::Value::from(error).to_string();
    let ended = events.iter().find_map(|event| match &event.fact {
        Fact::Succeeded { result } => {
            Some((End::Succeeded, result.as_ref().map_or("null", |json| json.as_str()).into()))
        }
        Fact::Failed { error } => Some((End::Failed, text(error))),
        Fact::Cancelled => Some((End::Cancelled, text("the task was cancelled"))),
        Fact::Deleted { .. } => Some((End::Cancelled, text("the task was erased"))),
        _ => None,
    });
    let Some((end, outcome)) = ended else { return decision };
    let ended = ChildEnd { name: name.into(), child: id.into(), instance: None, end, outcome: outcome.into() };
    let bytes = codec::encode("command", &ToRun::ChildEnded(ended)).expect("a result is smaller than a command");
    decision.with(Effect::Tell {
        entity_type: RUN_TYPE.into(),
        id: run.into(),
        command: Versioned { version: 1, bytes },
    })
}
