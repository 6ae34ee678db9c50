//! Effects with which an entity reaches workflows and actors.

use super::{
    Json, Run,
    children::told,
    id::RunType,
    messages::{Command, Start},
    request::{checked_signal, message, sized},
};
use crate::json::JsonText;
use quorate_entity::Effect;
use quorate_http::problem::Problem;
use serde::Serialize;

/// A name or a value that a workflow or an actor cannot take.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Invalid(String);

/// Starts a workflow with `input` as JSON. If the key exists with the same input, nothing happens. With another input,
/// the tell becomes a dead letter.
///
/// ```
/// # fn main() -> Result<(), quorate_work::runs::Invalid> {
/// let effect = quorate_work::runs::start_workflow("fulfil", "ord_1", &"ord_1")?;
/// # Ok(()) }
/// ```
///
/// # Errors
/// The kind or the key is not valid, or the input is no JSON of up to 64 KiB.
pub fn start_workflow(kind: &str, key: &str, input: &impl Serialize) -> Result<Effect, Invalid> {
    let id = RunType::Workflow.checked_id("", kind, key).map_err(invalid)?;
    let input: Json = sized("input", Some(&json("input", input)?)).map_err(invalid)?;
    let start = Start { input, priority: 0, run_at_ms: 0, deadline_ms: None, signal: None, parent: None, trace: None };
    Ok(told(&id, Command::Start(Box::new(start))))
}

/// Sends a signal to a workflow. If there is none, or its inbox is full, the tell becomes a dead letter.
///
/// # Errors
/// The kind, the key or the name is not valid, or the data is no JSON of up to 64 KiB.
pub fn signal_workflow(kind: &str, key: &str, name: &str, data: &impl Serialize) -> Result<Effect, Invalid> {
    let id = RunType::Workflow.checked_id("", kind, key).map_err(invalid)?;
    let signal = checked_signal("name", name, Some(&json("data", data)?)).map_err(invalid)?;
    Ok(told(&id, Command::Signal(signal)))
}

/// Sends a message to an actor, which never refuses it. `args` is a sequence or a tuple, such as `&("mug", 2)`.
///
/// # Errors
/// The kind, the key or the method is not valid, or the arguments are no JSON array of up to 64 KiB.
pub fn tell_actor(kind: &str, key: &str, method: &str, args: &impl Serialize) -> Result<Effect, Invalid> {
    let id = RunType::Actor.checked_id("", kind, key).map_err(invalid)?;
    // The empty tuple becomes `null`.
    let args = Some(json("args", args)?).filter(|args| args.as_str() != "null");
    Ok(Effect::tell::<Run>(id, &Command::Tell(message(method, args.as_ref(), None).map_err(invalid)?)))
}

fn json(field: &str, value: &impl Serialize) -> Result<JsonText, Invalid> {
    serde_json::to_string(value).map(JsonText::from_checked).map_err(|error| Invalid(format!("{field}: {error}")))
}

fn invalid(problem: Problem) -> Invalid {
    Invalid(problem.detail)
}
