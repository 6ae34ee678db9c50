//! Implements [`EntityType`] for each [`Entity`].
//!
//! READ-BACK: an entity's decision is encoded and decoded again before it is proposed. An event that no node can read
//! would make its entity unusable forever.

use super::{Accepted, Decided, EntityType, Events, State, json, partial};
use crate::{
    replica::{
        entry::EncodedEvents,
        tap::{Tap, Tapped},
        transfer::backup::TypeVersions,
    },
    request::{PartlyRead, Unavailable},
};
use quorate_entity::{
    __private::{ListSource, RowBuffer},
    Context, Decision, Entity, Replies, Row, TaskOutcome, Versioned, codec,
    compare::{self, Loss},
    decode_command, decode_event, encode_command,
    wire::Buffer,
};
use quorate_net::__private::supervision::guard;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    any::{TypeId, type_name},
    marker::PhantomData,
    sync::Arc,
};

pub(super) struct Typed<E> {
    pub taps: Vec<Arc<dyn Tap<E>>>,
    usage: partial::Usage,
    _entity: PhantomData<fn() -> E>,
}

impl<E: Entity> Typed<E> {
    pub fn new(taps: Vec<Arc<dyn Tap<E>>>) -> Self {
        Self { taps, usage: partial::Usage::default(), _entity: PhantomData }
    }

    fn state<'a>(&self, state: &'a State) -> Result<&'a E::State, codec::Error> {
        state.downcast_ref().ok_or_else(foreign_state)
    }

    fn state_mut<'a>(&self, state: &'a mut State) -> Result<&'a mut E::State, codec::Error> {
        state.downcast_mut().ok_or_else(foreign_state)
    }
}

fn foreign_state() -> codec::Error {
    codec::Error::Malformed { what: "state", detail: "it belongs to another entity type".into() }
}

impl<E: Entity> EntityType for Typed<E> {
    fn name(&self) -> &'static str {
        E::TYPE
    }

    fn rust_type(&self) -> (TypeId, &'static str) {
        (TypeId::of::<E>(), type_name::<E>())
    }

    fn placement<'a>(&self, id: &'a str) -> &'a str {
        E::placement(id)
    }

    fn versions(&self) -> TypeVersions {
        TypeVersions { event: E::EVENT_VERSION, command: E::COMMAND_VERSION }
    }

    fn state_version(&self) -> u16 {
        E::STATE_VERSION
    }

    fn is_built_in(&self) -> bool {
        E::IS_BUILT_IN
    }

    fn usage(&self) -> &partial::Usage {
        &self.usage
    }

    fn codec(&self) -> codec::Codec {
        E::CODEC
    }

    fn skips_undone_versions(&self) -> bool {
        E::SKIPS_UNDONE_VERSIONS
    }

    fn handles_erasure(&self) -> bool {
        E::HANDLES_ERASURE
    }

    fn is_plain_value(&self) -> bool {
        E::IS_PLAIN_VALUE
    }

    fn is_predictable(&self) -> bool {
        E::IS_PREDICTABLE
    }

    fn has_tap(&self) -> bool {
        !self.taps.is_empty()
    }

    fn exists(&self, state: &State, now_ms: u64) -> bool {
        self.state(state).is_ok_and(|state| E::exists(state, now_ms))
    }

    fn is_in_progress(&self, state: &State) -> bool {
        self.state(state).is_ok_and(E::is_in_progress)
    }

    fn empty(&self) -> State {
        Box::new(E::State::default())
    }

    fn copy(&self, state: &State) -> State {
        match self.state(state) {
            Ok(state) => Box::new(state.clone()),
            Err(_) => self.empty(),
        }
    }

    fn save_in_buffer(&self, state: &State) -> Result<Buffer, codec::Error> {
        coded::<E, _>("encode", || codec::encode_state_in_buffer::<E>(self.state(state)?))
    }

    fn is_deeper(&self, state: &State, levels: u16) -> bool {
        self.state(state).is_ok_and(|state| codec::is_deeper::<E>(state, levels))
    }

    fn is_same(&self, a: &State, b: &State) -> bool {
        matches!((self.state(a), self.state(b)), (Ok(a), Ok(b)) if compare::same::<E, _>(a, b))
    }

    fn check_event(&self, event: &Versioned) -> Result<(), codec::Error> {
        decode_event::<E>(event).map(drop)
    }

    fn load(&self, stored: &Versioned) -> Result<Option<State>, codec::Error> {
        let Some(bytes) = partial::own_state::<E>(stored) else { return Ok(None) };
        Ok(Some(Box::new(coded::<E, _>("decode", || codec::decode_as::<E, E::State>("state", bytes))?)))
    }

    fn has_other_fields(&self, state: &State, stored: &Versioned) -> bool {
        let differs = || Ok(partial::has_other_fields::<E>(self.state(state)?, &stored.bytes));
        stored.version == E::STATE_VERSION && coded::<E, _>("encode", differs).unwrap_or(false)
    }

    fn evolve_checked(&self, state: &mut State, event: &Versioned) -> Result<Option<Loss>, codec::Error> {
        let decoded = decode_event::<E>(event)?;
        // An upcaster reads the event of an earlier build, and knows its fields.
        let loss = if event.version == E::EVENT_VERSION { partial::loss::<E, _>(&decoded, &event.bytes) } else { None };
        E::evolve_owned(self.state_mut(state)?, decoded);
        Ok(loss)
    }

    fn partly_read(&self, command: &Versioned) -> Option<PartlyRead> {
        guard("decode", E::TYPE, || partial::read_command::<E>(command)).ok()?
    }

    fn is_same_command(&self, a: &Versioned, b: &Versioned) -> bool {
        guard("decode", E::TYPE, || partial::is_same_command::<E>(a, b)).unwrap_or(false)
    }

    fn evolve(&self, state: &mut State, event: &Versioned) -> Result<(), codec::Error> {
        E::evolve_owned(self.state_mut(state)?, decode_event::<E>(event)?);
        Ok(())
    }

    fn decide(
        &self,
        state: &State,
        command: &Versioned,
        context: &Context<'_>,
        may_ask: bool,
    ) -> Result<Decided, Unavailable> {
        let command = decode_command::<E>(command).map_err(|error| Unavailable::undecodable_command(&error))?;
        let state = self.state(state).map_err(|error| Unavailable::Invalid { detail: error.to_string() })?;
        let decide = if may_ask { E::decide } else { E::decide_without_asks };
        match decide(state, command, context) {
            Decision::Reject(rejection) => {
                let (rejection, _) = read_back::<E, _>("rejection", &rejection, context.id)?;
                Ok(Decided::Reject(rejection.to_vec()))
            }
            Decision::Accept { mut events, mut effects, reply } => {
                for tap in self.taps.iter().filter(|_| !events.is_empty()) {
                    effects.extend(tap.effects(&Tapped { context, state, events: &events }));
                }
                let mut encoded = EncodedEvents::new(E::EVENT_VERSION);
                for event in &mut events {
                    let (bytes, decoded) = read_back::<E, E::Event>("event", event, context.id)?;
                    encoded.push(bytes);
                    *event = decoded;
                }
                let (reply, _) = read_back::<E, _>("reply", &reply, context.id)?;
                Ok(Decided::Accept(Accepted { events: encoded, read_back: Box::new(events), effects, reply }))
            }
        }
    }

    fn evolve_decided(&self, state: &mut State, events: &Events) -> Result<(), codec::Error> {
        let state = self.state_mut(state)?;
        let events = events.downcast_ref::<Vec<E::Event>>().ok_or_else(foreign_state)?;
        events.iter().for_each(|event| E::evolve(state, event));
        Ok(())
    }

    fn evolve_owned(&self, state: &mut State, events: Events) -> Result<(), codec::Error> {
        let state = self.state_mut(state)?;
        let events = events.downcast::<Vec<E::Event>>().map_err(|_| foreign_state())?;
        events.into_iter().for_each(|event| E::evolve_owned(state, event));
        Ok(())
    }

    fn follows_from(&self, state: &State, events: &Events) -> bool {
        let mut rebuilt = self.empty();
        self.evolve_decided(&mut rebuilt, events).is_ok() && self.is_same(&rebuilt, state)
    }

    fn check_command(&self, command: &Versioned) -> Result<(), codec::Error> {
        coded::<E, _>("decode", || decode_command::<E>(command).map(drop))
    }

    fn replied(&self, replies: Replies) -> Result<Option<Versioned>, codec::Error> {
        E::replied(replies).map(|command| encode_command::<E>(&command)).transpose()
    }

    fn task_finished(&self, outcome: TaskOutcome) -> Result<Option<Versioned>, codec::Error> {
        E::task_finished(outcome).map(|command| encode_command::<E>(&command)).transpose()
    }

    fn task_discarded(&self, handler: &str, tag: &str) -> Result<Option<Versioned>, codec::Error> {
        let Some(command) = E::task_discarded(handler, tag) else { return Ok(None) };
        let command = encode_command::<E>(&command)?;
        self.check_command(&command)?;
        Ok(Some(command))
    }

    fn state_json(&self, stored: &Versioned) -> Result<serde_json::Value, codec::Error> {
        coded::<E, _>("decode", || {
            let json = serde_json::to_value(codec::decode_as::<E, E::State>("state", &stored.bytes)?);
            json.map_err(|e| codec::Error::Malformed { what: "state", detail: e.to_string() })
        })
    }

    fn json(&self) -> json::JsonForms {
        json::JsonForms::of::<E>()
    }

    fn lists_version(&self) -> u16 {
        E::LISTS_VERSION
    }

    fn list_query_version(&self) -> u16 {
        E::LIST_QUERY_VERSION
    }

    fn write_rows(&self, state: &State, buffer: &mut RowBuffer) -> Result<(), codec::Error> {
        self.state(state).map(|state| E::write_rows(state, buffer))
    }

    fn rows_of_id(&self, id: &str) -> Vec<Row> {
        E::rows_of_id(id)
    }

    fn list_source(&self, list: &str, of: &str) -> ListSource {
        E::list_source(list, of)
    }

    fn index_keys(&self, definition: &str, id: &str, state: &State) -> Vec<Vec<u8>> {
        self.state(state).map(|state| E::index_keys(definition, id, state)).unwrap_or_default()
    }

    fn save_listed(&self, state: &State) -> Result<Versioned, codec::Error> {
        let bytes = coded::<E, _>("listed", || codec::encode_state::<E>(&E::listed(self.state(state)?)))?;
        Ok(Versioned { version: E::STATE_VERSION, bytes })
    }

    fn check(&self, state: &State) -> Result<(), String> {
        E::check(self.state(state).map_err(|error| error.to_string())?)
    }

    fn recode(&self, value: codec::format_1::Value, bytes: &[u8]) -> Result<Versioned, codec::Error> {
        coded::<E, _>("decode", || codec::format_1::recode::<E>(value, bytes))
    }
}

/// Encodes or decodes a value of `E`, and returns a panic as an error.
fn coded<E: Entity, R>(kind: &'static str, code: impl FnOnce() -> Result<R, codec::Error>) -> Result<R, codec::Error> {
    guard(kind, E::TYPE, code).map_err(|panic| codec::Error::Malformed { what: "value", detail: panic.to_string() })?
}

/// Encodes a value that the entity `id` decided, and decodes it again.
fn read_back<E: Entity, T: Serialize + DeserializeOwned>(
    what: &'static str,
    value: &T,
    id: &str,
) -> Result<(Buffer, T), Unavailable> {
    let encoded = codec::encode_in_buffer::<E, _>(what, value);
    let read = encoded.and_then(|bytes| codec::decode_as::<E, _>(what, bytes.as_ref()).map(|value| (bytes, value)));
    read.map_err(|error| {
        let key = format!("{}/{id}", E::TYPE);
        match error {
            codec::Error::TooLarge { bytes, limit, .. } => Unavailable::DecisionTooLarge { key, bytes, limit },
            error => {
                let value = type_name::<T>();
                let detail = format!(
                    "a value of `{value}` cannot be read again; change the type or its serde attributes: {error}"
                );
                Unavailable::InvalidDecision { key, detail }
            }
        }
    })
}
