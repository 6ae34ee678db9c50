//! [`Published`]: an entity type that the feed of changes can show.

use super::Entity;
use serde_json::{
    Value,
    value::{RawValue, to_raw_value},
};
use std::borrow::Cow;

/// An entity type that the feed of changes can show. Register it with `Builder::publish`.
///
/// The feed stores only pointers to events, and calls these functions when a page is read. So a new build also changes
/// the form of earlier changes. All functions are pure.
pub trait Published: Entity {
    /// Set it if [`Effect::forget_history`](crate::Effect::forget_history) only saves space. Such a change is then
    /// shown as `updated`. Otherwise it is `rewritten`, which tells consumers to delete their copies of the earlier
    /// events.
    const COMPACTS_HISTORY: bool = false;

    /// The state as consumers get it; `None` if the entity does not exist for them.
    fn view(id: &str, state: &Self::State, version: u64) -> Option<Value>;

    /// The type and the data of an event as consumers get it; `None` for an internal event, which is left out.
    fn event(_event: &Self::Event) -> Option<(String, Value)> {
        None
    }

    /// The id that consumers get.
    fn public_id(id: &str) -> Cow<'_, str> {
        Cow::Borrowed(id)
    }

    /// [`Published::view`] as text. Implement it to keep JSON exactly as it is stored, or to save the [`Value`].
    fn view_text(id: &str, state: &Self::State, version: u64) -> Option<Box<RawValue>> {
        to_raw_value(&Self::view(id, state, version)?).ok()
    }

    /// [`Published::event`] with its data as text.
    fn event_text(event: &Self::Event) -> Option<(String, Box<RawValue>)> {
        let (name, data) = Self::event(event)?;
        Some((name, to_raw_value(&data).ok()?))
    }
}
