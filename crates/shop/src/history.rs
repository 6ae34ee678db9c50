//! Pages of an entity's history as the API shows them.
//!
//! Events are Rust enums; the API shows each as a `type` and `data`. Internal times are milliseconds in
//! fields named `…_ms`; the API shows them as RFC 3339, without that suffix.

use crate::without_prefix;
use quorate_http::{
    extract::{Params, invalid},
    problem::{Code, Problem},
    reply::List,
    time::rfc3339,
};
use serde::Serialize;
use serde_json::{Map, Value};
use utoipa::ToSchema;

const LIMIT_DEFAULT: u64 = 20;
const LIMIT_MAX: u64 = 100;

/// The requested page.
#[derive(Debug, PartialEq, Eq)]
pub struct Asked {
    /// The number of the last event that the client has seen.
    pub after: u64,
    pub limit: usize,
}

/// One entry of a history.
#[derive(Debug, Serialize, ToSchema)]
pub struct Event {
    #[schema(example = "evt_01h2xcejqtf2nbrexx3vqjhp41_1")]
    pub id: String,
    /// 1 for the first, without gaps. Only after a restore, it continues with a much higher number.
    pub sequence: u64,
    /// The type of the same event in webhooks, if they announce it.
    #[serde(rename = "type")]
    #[schema(example = "order.created")]
    pub kind: String,
    /// A step of an order. Several steps can have the same `type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(example = "placed")]
    pub step: Option<String>,
    #[schema(format = DateTime)]
    at: String,
    #[schema(value_type = Object)]
    data: Value,
}

impl Asked {
    /// Takes `limit` and `starting_after` for the history of the entity `id`.
    pub fn of(params: &mut Params, id: &str) -> Result<Self, Problem> {
        let limit = params.number("limit", 1..=LIMIT_MAX)?.unwrap_or(LIMIT_DEFAULT);
        Ok(Self { after: starting_after(params, id)?, limit: limit as usize })
    }

    /// The page, from up to `limit` + 1 events or more. The extra ones only show that there are more.
    pub fn page(&self, mut data: Vec<Event>) -> List<Event> {
        let has_more = data.len() > self.limit;
        data.truncate(self.limit);
        List { data, has_more }
    }
}

impl Event {
    pub fn of<F: Serialize>(id: &str, sequence: u64, at_ms: u64, fact: &F) -> Result<Self, Problem> {
        Self::shown(id, sequence, at_ms, fact).map_err(|error| {
            tracing::error!(%id, %error, "an event cannot be shown as JSON");
            Problem::new(Code::Internal, "an event cannot be shown")
        })
    }

    fn shown<F: Serialize>(id: &str, sequence: u64, at_ms: u64, fact: &F) -> Result<Self, serde_json::Error> {
        let (kind, data) = parts(fact)?;
        let (id, at) = (event_id(id, sequence), rfc3339(at_ms));
        Ok(Self { id, sequence, kind, step: None, at, data })
    }
}

/// The type and the data of a fact.
pub fn parts<F: Serialize>(fact: &F) -> Result<(String, Value), serde_json::Error> {
    // An enum's JSON is its variant's name, alone or as the only member of an object.
    let (kind, data) = match serde_json::to_value(fact)? {
        Value::String(kind) => (kind, Value::Object(Map::new())),
        Value::Object(members) if members.len() == 1 => members.into_iter().next().unwrap_or_default(),
        other => ("unknown".to_owned(), other),
    };
    // These contain a whole state in its stored form.
    let data = if matches!(kind.as_str(), "redacted" | "snapshot") { Value::Object(Map::new()) } else { data };
    Ok((kind, times_for_people(data)))
}

/// Takes `starting_after` and returns the number of that event of the entity `id`; 0 if it is absent.
pub fn starting_after(params: &mut Params, id: &str) -> Result<u64, Problem> {
    let Some(event) = params.take("starting_after")? else { return Ok(0) };
    sequence_of(id, &event).ok_or_else(|| invalid("starting_after", format!("`{event}` is no event of {id}")))
}

/// `evt_`, the suffix of the entity's id, and the number of the event.
pub fn event_id(id: &str, sequence: u64) -> String {
    format!("evt_{}_{sequence}", without_prefix(id))
}

/// The number of an event, if it belongs to the entity `id`.
pub fn sequence_of(id: &str, event: &str) -> Option<u64> {
    let (of, sequence) = event.strip_prefix("evt_")?.rsplit_once('_')?;
    let sequence = sequence.parse().ok()?;
    (of == without_prefix(id) && event == event_id(id, sequence)).then_some(sequence)
}

fn times_for_people(value: Value) -> Value {
    match value {
        Value::Object(members) => Value::Object(members.into_iter().map(time_for_people).collect()),
        Value::Array(items) => Value::Array(items.into_iter().map(times_for_people).collect()),
        other => other,
    }
}

fn time_for_people((name, value): (String, Value)) -> (String, Value) {
    match (name.strip_suffix("_ms"), value.as_u64()) {
        (Some(name), Some(ms)) => (name.to_owned(), rfc3339(ms).into()),
        _ => (name, times_for_people(value)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[derive(Serialize)]
    #[serde(rename_all = "snake_case")]
    enum Fact {
        Placed { total: u32, until_ms: u64 },
        StockReserved,
    }

    fn asked(query: &str) -> Result<Asked, Problem> {
        let mut params = Params::of(&format!("/x?{query}").parse().expect("a URI"))?;
        Asked::of(&mut params, "ord_a_b")
    }

    #[test]
    fn an_event_is_shown_with_its_type_its_data_and_times_for_people() {
        let events = [Fact::Placed { total: 3, until_ms: 1000 }, Fact::StockReserved];
        let show = |(at_ms, fact)| Event::of("ord_a_b", at_ms + 1, at_ms, &fact).expect("shown");
        let page = Asked { after: 0, limit: 2 }.page((0..).zip(events).map(show).collect());
        let expected = json!({"has_more": false, "data": [
            {"id": "evt_a_b_1", "sequence": 1, "type": "placed", "at": "1970-01-01T00:00:00.000Z",
             "data": {"total": 3, "until": "1970-01-01T00:00:01.000Z"}},
            {"id": "evt_a_b_2", "sequence": 2, "type": "stock_reserved", "at": "1970-01-01T00:00:00.001Z", "data": {}},
        ]});
        assert_eq!(json!(page), expected);
    }

    #[test]
    fn one_event_more_than_fits_says_that_there_is_more() {
        let events = (1..=3).map(|sequence| Event::of("ord_1", sequence, 0, &Fact::StockReserved).expect("shown"));
        let page = Asked { after: 0, limit: 2 }.page(events.collect());
        assert_eq!((page.data.len(), page.has_more), (2, true));
    }

    #[test]
    fn a_page_starts_after_an_event_of_the_same_entity() {
        assert_eq!(asked("").expect("valid"), Asked { after: 0, limit: 20 });
        assert_eq!(asked("limit=100&starting_after=evt_a_b_7").expect("valid"), Asked { after: 7, limit: 100 });
        for bad in ["evt_c_7", "evt_a_b_07", "evt_a_b_", "evt_a_b_-1", "7", "ord_a_b_7"] {
            let problem = asked(&format!("starting_after={bad}")).expect_err("refused");
            assert_eq!(problem.errors[0].field, "starting_after", "{bad}");
        }
        assert_eq!(asked("limit=101").expect_err("refused").errors[0].field, "limit");
    }
}
