//! The effect of some pages on the tables. A statement may change a row only once, so only the last state of an entity
//! is kept.

use crate::{
    feed::Change,
    json::{storable, storable_text},
};
use serde_json::value::RawValue;
use std::collections::BTreeMap;

/// The changes by type, and then by id.
#[derive(Debug, Default)]
pub(crate) struct Batch<'a> {
    pub types: BTreeMap<&'a str, BTreeMap<String, Entity<'a>>>,
}

#[derive(Debug)]
pub(crate) struct Entity<'a> {
    pub part: i32,
    pub last: &'a Change,
    /// The events that the table has of this entity are deleted first.
    pub forgets_events: bool,
    pub events: BTreeMap<i64, EventRow<'a>>,
}

#[derive(Debug)]
pub(crate) struct EventRow<'a> {
    pub name: String,
    pub at: Option<&'a str>,
    pub data: String,
}

impl<'a> Batch<'a> {
    pub fn add(&mut self, part: i32, change: &'a Change) {
        let entities = self.types.entry(change.entity_type.as_str()).or_default();
        let entity = entities.entry(storable_text(&change.id)).or_insert_with(|| Entity {
            part,
            last: change,
            forgets_events: false,
            events: BTreeMap::new(),
        });
        entity.last = change;
        if matches!(change.change.as_str(), "rewritten" | "erased") {
            entity.forgets_events = true;
            entity.events.clear();
        }
        for event in &change.events {
            let (name, data) = (storable_text(&event.name), jsonb(event.data.as_deref()));
            entity.events.insert(event.sequence, EventRow { name, at: change.at.as_deref(), data });
        }
    }
}

impl Entity<'_> {
    /// The version and the data of its row, or `None` if the row is to be deleted.
    pub fn row(&self) -> Option<(i64, String)> {
        Some((self.last.state_version?, jsonb(self.last.state.as_deref())))
    }
}

fn jsonb(value: Option<&RawValue>) -> String {
    storable(value.map_or("null", RawValue::get))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn change(id: &str, kind: &str, sequence: i64, state_version: Option<i64>) -> Change {
        let events = if kind == "erased" { json!([]) } else { json!([{"sequence": sequence, "type": "x"}]) };
        let change = json!({"type": "t", "id": id, "change": kind, "events": events, "state_version": state_version});
        serde_json::from_str(&change.to_string()).expect("a change")
    }

    #[test]
    fn the_last_state_counts_and_forgotten_events_are_not_written() {
        let changes = [
            change("kept", "updated", 1, Some(1)),
            change("redacted", "updated", 1, Some(3)),
            change("erased", "updated", 1, Some(1)),
            change("kept", "updated", 2, Some(2)),
            change("redacted", "rewritten", 2, Some(3)),
            change("redacted", "updated", 3, Some(3)),
            change("erased", "erased", 1, None),
        ];
        let mut batch = Batch::default();
        changes.iter().for_each(|change| batch.add(0, change));
        let outcome = |id: &str| {
            let entity = &batch.types["t"][id];
            (entity.row(), entity.forgets_events, entity.events.keys().copied().collect::<Vec<_>>())
        };
        assert_eq!(outcome("kept"), (Some((2, "null".into())), false, vec![1, 2]));
        assert_eq!(outcome("redacted"), (Some((3, "null".into())), true, vec![2, 3]));
        assert_eq!(outcome("erased"), (None, true, vec![]));
    }
}
