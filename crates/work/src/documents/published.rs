//! Documents in the feed of changes. The state is the document itself, as it was sent.

use super::{Document, Event, State};
use crate::json::JsonText;
use quorate_entity::Published;
use quorate_http::time::rfc3339;
use serde::Serialize;
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};

/// The type of the only event.
const STORED: &str = "stored";

#[derive(Serialize)]
struct Stored<'a> {
    document: &'a JsonText,
    expires_at: Option<String>,
}

impl Published for Document {
    const COMPACTS_HISTORY: bool = true;

    fn view(_: &str, state: &State, _: u64) -> Option<Value> {
        serde_json::from_str(state.json.as_ref()?.as_str()).ok()
    }

    fn view_text(_: &str, state: &State, _: u64) -> Option<Box<RawValue>> {
        to_raw_value(state.json.as_ref()?).ok()
    }

    fn event(event: &Event) -> Option<(String, Value)> {
        let (name, data) = Self::event_text(event)?;
        Some((name, serde_json::from_str(data.get()).ok()?))
    }

    fn event_text(event: &Event) -> Option<(String, Box<RawValue>)> {
        let data = Stored { document: &event.json, expires_at: event.expires_at_ms.map(rfc3339) };
        Some((STORED.to_owned(), to_raw_value(&data).ok()?))
    }
}
