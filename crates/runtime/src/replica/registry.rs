//! The entity types and job handlers of this node, behind uniform interfaces.

pub mod app_code;
mod build;
mod entity_type;
mod handlers;
pub mod json;
pub mod partial;
pub mod publisher;
pub mod reading;
mod typed;

pub use entity_type::{Accepted, Decided, EntityType, Events, State};
pub use handlers::{RecodePayload, TaskContext, TaskError, TaskFallback, TaskHandler, TaskKind, typed_handler};

use super::{tap::Tap, task_queue::TaskQueue, transfer::backup::Convert};
use crate::request::Unavailable;
use quorate_entity::{ASK_TAG_BYTES_MAX, ASKS_MAX, Asks, Effect, Entity, EntityKey, ShardId, Versioned, codec};
use quorate_net::__private::supervision::{Backoff, guard};
use serde::de::DeserializeOwned;
use std::{
    any::{Any, TypeId},
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{Arc, atomic::AtomicBool},
};
use typed::Typed;

/// All entity types and job handlers of this node. They are the same on all nodes of a cluster, except during a
/// rolling upgrade.
#[derive(Default, Clone)]
pub struct Registry {
    types: HashMap<&'static str, Arc<dyn EntityType>, foldhash::fast::FixedState>,
    handlers: HashMap<String, TaskHandler>,
    payloads: HashMap<String, RecodePayload>,
    /// Converts backups of format 1.
    pub(crate) convert: Option<Convert>,
    /// The types that the feed can show.
    pub(crate) publishers: BTreeMap<&'static str, publisher::Publisher>,
    fallback: Option<TaskFallback>,
    queues: HashMap<String, TaskQueue>,
    /// By handler.
    pub(crate) task_kinds: HashMap<String, TaskKind>,
    /// The first two types with the same name.
    ambiguous: Option<AmbiguousType>,
    app_version: Option<String>,
    has_successor: Arc<AtomicBool>,
    /// True if new shards serve nothing until a backup is restored.
    pub(crate) awaits_restore: bool,
    /// The types whose stored entities never prevent a start.
    pub(crate) misread_accepted: BTreeSet<String>,
    pub(crate) settings: crate::catalog::SharedSettings,
    /// The pauses that the app has chosen for the failed commands of entity types.
    pub(crate) backoffs: BTreeMap<&'static str, Backoff>,
}

/// Two Rust types have the same entity type name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("two entity types are called `{name}`: `{first}` and `{second}`; give one of them another `Entity::TYPE`")]
pub struct AmbiguousType {
    pub name: &'static str,
    pub first: &'static str,
    pub second: &'static str,
}

impl Registry {
    /// See [`Entity::IS_PLAIN_VALUE`].
    pub(crate) fn is_plain_value(&self, key: &EntityKey) -> bool {
        self.entity_type(&key.entity_type).is_some_and(|entity_type| entity_type.is_plain_value())
    }

    /// Registers an entity type under its `Entity::TYPE`.
    pub fn add_entity<E: Entity>(&mut self) {
        self.add::<E>(None);
    }

    /// Adds a tap for the decisions of an entity type. It runs after those that the type has.
    pub fn add_tap<E: Entity>(&mut self, tap: Arc<dyn Tap<E>>) {
        self.add(Some(tap));
    }

    fn add<E: Entity>(&mut self, tap: Option<Arc<dyn Tap<E>>>) {
        let known = self.types.get(E::TYPE).and_then(|known| (&**known as &dyn Any).downcast_ref::<Typed<E>>());
        let added = Typed::<E>::new(known.into_iter().flat_map(|known| known.taps.clone()).chain(tap).collect());
        let (id, second) = added.rust_type();
        let before = self.types.insert(E::TYPE, Arc::new(added)).map(|before| before.rust_type());
        if let Some((_, first)) = before.filter(|(before, _)| *before != id) {
            self.ambiguous.get_or_insert(AmbiguousType { name: E::TYPE, first, second });
        }
    }

    /// Sets the version of the app. An empty one counts as none.
    pub fn set_app_version(&mut self, version: String) {
        self.app_version = Some(version).filter(|version| !version.is_empty());
    }

    /// The version of the app, if it gives one.
    pub fn app_version(&self) -> Option<&str> {
        self.app_version.as_deref()
    }

    /// An error if two types have the same name.
    pub fn check(&self) -> Result<(), AmbiguousType> {
        self.ambiguous.clone().map_or(Ok(()), Err)
    }

    /// Checks that an effect can be carried out once it is committed. A tell to an unknown type passes, because the
    /// receiver's node may know the type.
    pub fn check_effect(&self, from: &EntityKey, effect: &Effect) -> Result<(), String> {
        match effect {
            Effect::Tell { entity_type, id, command } => self.check_sent("a tell", entity_type, id, command),
            Effect::Ask(Asks { tag, .. }) if tag.len() > ASK_TAG_BYTES_MAX => {
                Err(format!("the tag of an ask has {} bytes; the limit is {ASK_TAG_BYTES_MAX}", tag.len()))
            }
            Effect::Ask(Asks { tag, commands, .. }) if commands.len() > ASKS_MAX => {
                Err(format!("the ask `{tag}` has {} receivers; the limit is {ASKS_MAX}", commands.len()))
            }
            Effect::Ask(Asks { entity_type, commands, .. }) => {
                commands.iter().try_for_each(|(id, command)| self.check_sent("an ask", entity_type, id, command))
            }
            Effect::Gather { .. } => Err("only an owner can gather replies; use `Effect::ask_all`".to_owned()),
            Effect::Schedule { name, command, .. } => {
                check_schedule_name(name)?;
                let checked = self.check_command(&from.entity_type, command);
                checked.map_err(|error| format!("the schedule `{name}`: {error}"))
            }
            Effect::CancelSchedule { name } => check_schedule_name(name),
            Effect::JoinEvents => Err("only the owner may add `Effect::JoinEvents`".to_owned()),
            Effect::Task(_) | Effect::TimedTask(_) | Effect::DeadLetter { .. } | Effect::KeptLetter { .. } => Ok(()),
            Effect::StartVersion(version @ VERSIONS_END..) => {
                Err(format!("versions cannot begin at {version}; give `Effect::versions_from` the present time"))
            }
            Effect::Erase | Effect::ForgetHistory | Effect::StartVersion(_) | Effect::Retire => Ok(()),
        }
    }

    /// Turns an owner's refusal into [`Unavailable::TooOld`], if this build knows the type or the command that the
    /// owner does not.
    pub fn explain_refusal(&self, key: &EntityKey, command: &Versioned, refusal: Unavailable) -> Unavailable {
        let known = self.entity_type(&key.entity_type);
        match refusal {
            Unavailable::UnknownType { .. } if known.is_some() => Unavailable::owner_too_old(key, refusal),
            Unavailable::UnknownCommand { detail }
                if known.is_some_and(|known| known.check_command(command).is_ok()) =>
            {
                Unavailable::owner_too_old(key, detail)
            }
            Unavailable::UnknownCommand { detail } => Unavailable::Invalid { detail },
            other => other,
        }
    }

    fn check_sent(&self, kind: &str, entity_type: &str, id: &str, command: &Versioned) -> Result<(), String> {
        let receiver = || format!("{kind} to `{entity_type}/{id}`");
        EntityKey::check_id(id).map_err(|error| format!("{}: {error}", receiver()))?;
        self.check_command(entity_type, command).map_err(|error| format!("{}: {error}", receiver()))
    }

    fn check_command(&self, entity_type: &str, command: &Versioned) -> Result<(), codec::Error> {
        self.entity_type(entity_type).map_or(Ok(()), |known| known.check_command(command))
    }

    /// Registers a job handler. It replaces an earlier one of the same name.
    pub fn add_handler(&mut self, name: &str, handler: TaskHandler) {
        self.handlers.insert(name.to_owned(), handler);
    }

    /// Adds a handler that takes payloads of type `P`.
    pub(crate) fn add_handler_of<P: DeserializeOwned + 'static>(&mut self, name: &str, handler: TaskHandler) {
        self.payloads.insert(name.to_owned(), codec::format_1::payload::<P>);
        self.add_handler(name, handler);
    }

    #[doc(hidden)]
    pub fn recode_payload(&self, handler: &str) -> Option<RecodePayload> {
        self.payloads.get(handler).copied()
    }

    /// Sets the function that runs the jobs without a registered handler.
    pub fn set_fallback(&mut self, fallback: TaskFallback) {
        self.fallback = Some(fallback);
    }

    /// Sets the queue for the jobs of the handler `name`.
    pub fn add_queue(&mut self, name: &str, queue: TaskQueue) {
        self.queues.insert(name.to_owned(), queue);
    }

    /// The entity type with this name, if it is registered.
    pub fn entity_type(&self, name: &str) -> Option<&Arc<dyn EntityType>> {
        self.types.get(name)
    }

    /// True if `E` itself is registered, and not another type with its name.
    pub fn has_entity<E: Entity>(&self) -> bool {
        self.entity_type(E::TYPE).is_some_and(|known| known.rust_type().0 == TypeId::of::<E>())
    }

    /// The part of the entity's id that selects its shard.
    pub fn placement<'a>(&self, key: &'a EntityKey) -> &'a str {
        self.entity_type(&key.entity_type).map_or(&*key.id, |known| known.placement(&key.id))
    }

    /// The entity's shard, out of `shards`. Fails if its `placement` panics.
    pub(crate) fn shard_of(&self, key: &EntityKey, shards: u16) -> Result<ShardId, Unavailable> {
        match guard("placement", &key.entity_type, || self.placement(key)) {
            Ok(placement) => Ok(ShardId::of(placement, shards)),
            Err(_) => Err(Unavailable::Invalid { detail: format!("`Entity::placement` panics for {key}") }),
        }
    }

    /// All registered entity types.
    pub fn entity_types(&self) -> impl Iterator<Item = &Arc<dyn EntityType>> {
        self.types.values()
    }

    /// The job handler with this name, if it is registered.
    pub fn handler(&self, name: &str) -> Option<&TaskHandler> {
        self.handlers.get(name)
    }

    /// The function that runs the jobs without a registered handler, if one is set.
    pub fn fallback(&self) -> Option<&TaskFallback> {
        self.fallback.as_ref()
    }

    /// The queue that was set for the handler `name`, if any.
    pub fn queue(&self, name: &str) -> Option<&TaskQueue> {
        self.queues.get(name)
    }

    /// All queues that were set, each with the name of its handler.
    pub fn queues(&self) -> impl Iterator<Item = (&str, &TaskQueue)> {
        self.queues.iter().map(|(name, queue)| (name.as_str(), queue))
    }
}

/// A backup has only lower versions.
const VERSIONS_END: u64 = 1 << 62;

/// Maximum length of a schedule's name, in bytes.
const SCHEDULE_NAME_MAX: usize = 255;

fn check_schedule_name(name: &str) -> Result<(), String> {
    match name.len() <= SCHEDULE_NAME_MAX {
        true => Ok(()),
        false => Err(format!("the name of a schedule has {} bytes; the limit is {SCHEDULE_NAME_MAX}", name.len())),
    }
}
