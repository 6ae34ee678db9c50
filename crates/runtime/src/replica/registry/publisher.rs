//! [`Publisher`]: the functions of a [`Published`] type, behind a uniform interface.

use super::State;
use quorate_entity::{EntityKey, Published, Versioned, codec, decode_event};
use quorate_net::__private::supervision::guard;
use serde_json::value::RawValue;

/// The type and the data of an event; `None` for an internal one.
pub type ShownEvent = Option<(String, Box<RawValue>)>;

/// Shows the entities of one type in the feed.
#[derive(Clone, Copy)]
pub struct Publisher {
    pub compacts_history: bool,
    id: fn(&str) -> String,
    /// Takes the id, the state, its version, and the present time.
    view: fn(&str, &State, u64, u64) -> Option<Box<RawValue>>,
    event: fn(&Versioned) -> Result<ShownEvent, codec::Error>,
}

/// The app's code has panicked. That is logged.
pub struct Panicked;

impl Publisher {
    pub fn of<E: Published>() -> Self {
        Self { compacts_history: E::COMPACTS_HISTORY, id: id_of::<E>, view: view_of::<E>, event: event_of::<E> }
    }

    pub fn id(&self, key: &EntityKey) -> String {
        guarded(key, || (self.id)(&key.id)).unwrap_or_else(|Panicked| key.id.to_string())
    }

    /// `None` if the entity does not exist for consumers.
    pub fn view(
        &self,
        key: &EntityKey,
        state: &State,
        version: u64,
        now_ms: u64,
    ) -> Result<Option<Box<RawValue>>, Panicked> {
        guarded(key, || (self.view)(&key.id, state, version, now_ms))
    }

    pub fn event(&self, key: &EntityKey, event: &Versioned) -> Result<Result<ShownEvent, codec::Error>, Panicked> {
        guarded(key, || (self.event)(event))
    }
}

fn id_of<E: Published>(id: &str) -> String {
    E::public_id(id).into_owned()
}

fn view_of<E: Published>(id: &str, state: &State, version: u64, now_ms: u64) -> Option<Box<RawValue>> {
    let state = state.downcast_ref::<E::State>().filter(|state| E::exists(state, now_ms))?;
    E::view_text(id, state, version)
}

fn event_of<E: Published>(event: &Versioned) -> Result<ShownEvent, codec::Error> {
    Ok(E::event_text(&decode_event::<E>(event)?))
}

fn guarded<R>(key: &EntityKey, code: impl FnOnce() -> R) -> Result<R, Panicked> {
    guard("publish", &key.entity_type, code).map_err(|_| {
        tracing::error!(entity = %key, "the implementation of `Published` has panicked");
        Panicked
    })
}
