//! Runs in the feed of changes. The state is the workflow or the actor, as a read shows it.

use super::{
    Run,
    journal::EntryStatus,
    messages::{Event, Fact},
    state::State,
    view::{ActorView, WorkflowView},
};
use crate::tasks::End;
use quorate_entity::Published;
use serde_json::{
    Value, json,
    value::{RawValue, to_raw_value},
};

impl Published for Run {
    const COMPACTS_HISTORY: bool = true;

    fn view(id: &str, state: &State, version: u64) -> Option<Value> {
        serde_json::from_str(Self::view_text(id, state, version)?.get()).ok()
    }

    fn view_text(id: &str, state: &State, version: u64) -> Option<Box<RawValue>> {
        match WorkflowView::of(id, state, version) {
            Some(workflow) => to_raw_value(&workflow).ok(),
            None => to_raw_value(&ActorView::of(id, state, version)?).ok(),
        }
    }

    /// Events have names but no values.
    fn event(event: &Event) -> Option<(String, Value)> {
        let (name, data) = match &event.fact {
            Fact::Started { .. } => ("started", json!({})),
            Fact::Recorded { entry, .. } if entry.status != EntryStatus::Open => {
                ("recorded", json!({"name": &*entry.name, "type": entry.of, "status": entry.status}))
            }
            Fact::Signalled { signal, .. } => ("signalled", json!({"name": &*signal.name})),
            Fact::CancelRequested => ("cancel_requested", json!({})),
            Fact::Blocked { .. } => ("blocked", json!({})),
            Fact::Resumed => ("resumed", json!({})),
            Fact::Ended { end: End::Succeeded, .. } => ("succeeded", json!({})),
            Fact::Ended { end: End::Failed, .. } => ("failed", json!({})),
            Fact::Ended { end: End::Cancelled, .. } => ("cancelled", json!({})),
            Fact::Received { message, number, .. } => {
                ("received", json!({"number": number, "method": &*message.method}))
            }
            _ => return None,
        };
        Some((name.to_owned(), data))
    }
}
