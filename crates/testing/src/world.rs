//! [`World`]: its setup, its commands and its reads.

mod asks;
mod delivery;
mod tasks;
mod time;

pub use tasks::TaskFaults;

use crate::{
    compare::EffectTypes,
    entities::{AnyEntities, Entities, Handled, Problem, Stored},
    explore,
    message::{DeadLetter, Message},
    steps::Steps,
};
use quorate_entity::{Entity, EntityKey, codec, decode_event, encode_command};
use quorate_runtime::{
    cluster::{AskError, Tap, Unavailable},
    replica::{Options, Registry},
};
use rand::{SeedableRng, rngs::StdRng};
use std::{
    any::{Any, type_name},
    collections::BTreeMap,
    fmt::Display,
    sync::Arc,
    time::Duration,
};

/// Entity types, taps and job handlers that [`World::app`] registers together, such as the shop.
pub trait WorldApp {
    /// Registers the parts of this app.
    fn add_to(self, world: World) -> World;
}

/// Runs entities with their tells, asks, timers and jobs in one thread, in virtual time.
///
/// Effects wait until the test calls [`World::settle`], [`World::advance`] or a method like them. The random seed then
/// chooses the order of all that is due. Tells and asks from one entity to another stay in order, as in a cluster. The
/// same random seed and the same calls give the same steps, unless an entity depends on the order of a `HashMap`.
///
/// A world refuses the commands that a cluster refuses, and gives up the same effects. It panics if
///
/// - `decide` is not pure,
/// - a command, event, reply, rejection, state or job payload cannot be decoded,
/// - a state differs from the one that its stored events lead to, or fails [`Entity::check`],
/// - the code of an entity or a job handler panics.
///
/// It compares values through serde, so they need neither `Debug` nor `PartialEq`. It ignores the order of the elements
/// in maps, hash sets and heaps. It checks the order inside a job's payload or a tell only if the job's handler or the
/// receiver's type is registered.
///
/// A world that is dropped during a panic prints its steps.
#[must_use = "a world does nothing until it is asked"]
pub struct World {
    seed: u64,
    random: StdRng,
    now_ms: u64,
    options: Options,
    tell_delay_max_ms: u64,
    clock_skew_max_ms: u64,
    task_faults: TaskFaults,
    registry: Registry,
    effect_types: EffectTypes,
    entities: BTreeMap<&'static str, Box<dyn AnyEntities>>,
    handlers: BTreeMap<String, tasks::Handler>,
    tasks_queued: u64,
    stores_asks: bool,
    gatherings: asks::Gatherings,
    /// Oldest first.
    messages: Vec<Message>,
    timers: Vec<Message>,
    dead_letters: Vec<DeadLetter>,
    rejections: Vec<String>,
    steps: Steps,
}

impl World {
    /// The time at which every world begins, in milliseconds since the Unix epoch.
    pub const START_MS: u64 = 1_800_000_000_000;

    /// A world without entity types. `seed` chooses the order of effects, the faults of jobs, and `Context::random`.
    pub fn new(seed: u64) -> Self {
        Self {
            seed,
            random: StdRng::seed_from_u64(seed),
            now_ms: Self::START_MS,
            options: Options::default(),
            tell_delay_max_ms: 0,
            clock_skew_max_ms: 0,
            task_faults: TaskFaults::default(),
            registry: Registry::default(),
            effect_types: EffectTypes::default(),
            entities: BTreeMap::new(),
            handlers: BTreeMap::new(),
            tasks_queued: 0,
            stores_asks: true,
            gatherings: asks::Gatherings::default(),
            messages: Vec::new(),
            timers: Vec::new(),
            dead_letters: Vec::new(),
            rejections: Vec::new(),
            steps: Steps::default(),
        }
    }

    /// Registers an entity type.
    ///
    /// # Panics
    /// If another type has the same [`Entity::TYPE`].
    pub fn entity<E: Entity>(mut self) -> Self {
        self.registry.add_entity::<E>();
        self.require(self.registry.check());
        let entities = self.entities.entry(E::TYPE).or_insert_with(|| Box::new(Entities::<E>::new()));
        self.effect_types.commands.insert(E::TYPE, entities.describer().command);
        self
    }

    /// Registers an app, such as `Shop::new()`.
    ///
    /// ```
    /// # use quorate_testing::{WorldApp, World};
    /// struct Mail;
    ///
    /// impl WorldApp for Mail {
    ///     fn add_to(self, world: World) -> World {
    ///         world.task_handler("send-email", |_, to: String| Ok(to))
    ///     }
    /// }
    ///
    /// let world = World::new(7).app(Mail);
    /// ```
    pub fn app(self, app: impl WorldApp) -> Self {
        app.add_to(self)
    }

    /// Registers an entity type with a tap, which adds effects to each of its decisions that has events. It runs after the
    /// type's earlier taps.
    pub fn tap<E: Entity>(self, tap: Arc<dyn Tap<E>>) -> Self {
        let mut world = self.entity::<E>();
        world.of_type_mut::<E>().taps.push(tap);
        world
    }

    /// Registers an entity type, and calls `check` for each event that it decides: with the state before it, the event,
    /// and the state after it. Put assertions there that must always hold.
    pub fn check_events<E: Entity>(self, check: impl Fn(&E::State, &E::Event, &E::State) + 'static) -> Self {
        let mut world = self.entity::<E>();
        world.of_type_mut::<E>().checks.push(Box::new(check));
        world
    }

    /// Changes the options of the section `shard`. A world uses `chain_max`, `outbox`, `refusals_max` and
    /// `refusals_for`.
    pub fn configure(mut self, change: impl FnOnce(&mut Options)) -> Self {
        change(&mut self.options);
        self
    }

    /// Lets the random seed delay each tell, each ask and the replies by up to `max`, so that timers can overtake them.
    /// By default, they take no time.
    pub fn delay_tells(mut self, max: Duration) -> Self {
        self.tell_delay_max_ms = millis(max);
        self
    }

    /// Sets the clock of each entity ahead by less than `max`, because the clocks of owners differ.
    pub fn skew_clocks(mut self, max: Duration) -> Self {
        self.clock_skew_max_ms = millis(max);
        self
    }

    /// Sends a command, and returns the reply. The effects of the decision wait.
    ///
    /// # Errors
    /// The entity rejects the command, or a cluster would refuse it.
    pub fn ask<E: Entity>(
        &mut self,
        id: &str,
        command: impl Into<E::Command>,
    ) -> Result<E::Reply, AskError<E::Rejection>> {
        let invalid = |detail: String| Unavailable::Invalid { detail };
        let key = EntityKey::new(E::TYPE, id).map_err(|error| invalid(error.to_string()))?;
        let command = match encode_command::<E>(&command.into()) {
            Ok(command) => command,
            Err(error @ (codec::Error::TooLarge { .. } | codec::Error::Ambiguous { .. })) => {
                return Err(invalid(error.to_string()).into());
            }
            Err(error) => self.fail(format!("a command for {key} cannot be encoded: {error}")),
        };
        if self.messages.len() >= self.options.outbox {
            return Err(Unavailable::Overloaded { limit: "shard.outbox".into() }.into());
        }
        match self.command(format!("ask {key}"), &key, &command, 0, false)? {
            Handled::Accepted { reply, .. } => Ok(self.require(codec::decode_as::<E, E::Reply>("reply", &reply))),
            Handled::Rejected { rejection, .. } => {
                Err(AskError::Rejected(self.require(codec::decode_as::<E, E::Rejection>("rejection", &rejection))))
            }
        }
    }

    /// Adds events to an entity without a command, for example those that an older release decided.
    pub fn given_events<E: Entity>(&mut self, id: &str, events: &[E::Event]) {
        let key = self.require(EntityKey::new(E::TYPE, id));
        self.begin(format!("{} given events for {key}", events.len()));
        match self.of_type_mut::<E>().append(&key, events) {
            Ok(()) => {}
            Err(Problem::Refused(why)) => self.fail(why),
            Err(Problem::Defect(defect)) => self.fail(defect),
        }
    }

    /// Replaces the state of an entity, for a situation that would take too many commands. Its history begins there.
    pub fn given_state<E: Entity>(&mut self, id: &str, state: E::State) {
        self.begin(format!("a given state for {}/{id}", E::TYPE));
        self.of_type_mut::<E>().set_state(id, state);
    }

    /// The state of an entity: the default one if it has no events.
    pub fn state<E: Entity>(&self, id: &str) -> E::State {
        self.stored::<E>(id).map(|stored| stored.state.clone()).unwrap_or_default()
    }

    /// The ids and states of all entities of a type that have got a command, sorted by id.
    pub fn states<E: Entity>(&self) -> BTreeMap<&str, &E::State> {
        self.of_type::<E>().all.iter().map(|(id, stored)| (id.as_str(), &stored.state)).collect()
    }

    /// The stored events of an entity, oldest first.
    pub fn events<E: Entity>(&self, id: &str) -> Vec<E::Event> {
        let history = self.stored::<E>(id).into_iter().flat_map(|stored| &stored.history);
        history.map(|event| self.require(decode_event::<E>(event))).collect()
    }

    /// All entities of a type that have events, as a node would store them. Save the text with a release, and give it to
    /// [`assert_stored_readable`](crate::assert_stored_readable) in later ones.
    pub fn fixture<E: Entity>(&self) -> String {
        let with_events = self.of_type::<E>().all.iter().filter(|(_, stored)| !stored.history.is_empty());
        let lines = with_events.map(|(id, stored)| crate::stored::lines::<E>(id, &stored.history, &stored.folded()?));
        lines.map(|lines| self.require(lines)).collect()
    }

    /// The version of an entity: 0 if it has no events.
    pub fn version<E: Entity>(&self, id: &str) -> u64 {
        self.stored::<E>(id).map_or(0, |stored| stored.version)
    }

    /// Describes each tell, timer, job outcome and command with replies that its receiver has rejected. A cluster drops
    /// those silently. A rejected ask is not among them, because its sender gets the rejection.
    pub fn rejections(&self) -> &[String] {
        &self.rejections
    }

    /// The latest steps, as a failure prints them.
    pub fn steps(&self) -> String {
        self.steps.to_string()
    }

    /// Computes every state again from all of its stored events. A world does this by itself when it is dropped.
    ///
    /// # Panics
    /// If a state differs.
    pub fn check_histories(&self) {
        self.entities.values().for_each(|entities| self.require(entities.check_histories()));
    }

    fn stored<E: Entity>(&self, id: &str) -> Option<&Stored<E>> {
        self.of_type::<E>().all.get(id)
    }

    fn of_type<E: Entity>(&self) -> &Entities<E> {
        let entities = self.entities.get(E::TYPE).map(|entities| &**entities as &dyn Any);
        entities.and_then(|entities| entities.downcast_ref()).unwrap_or_else(|| not_registered::<E>())
    }

    fn of_type_mut<E: Entity>(&mut self) -> &mut Entities<E> {
        let entities = self.entities.get_mut(E::TYPE).map(|entities| &mut **entities as &mut dyn Any);
        entities.and_then(|entities| entities.downcast_mut()).unwrap_or_else(|| not_registered::<E>())
    }

    fn begin(&mut self, step: String) {
        self.steps.begin(self.elapsed(), move || step.clone());
    }

    fn note(&mut self, result: String) {
        self.steps.note(move || result.clone());
    }

    fn require<T>(&self, result: Result<T, impl Display>) -> T {
        result.unwrap_or_else(|error| self.fail(error))
    }

    fn fail(&self, problem: impl Display) -> ! {
        panic!("{problem}\n  in the world with seed {}, after {:?}", self.seed, self.elapsed())
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return explore::report(self.seed, &self.steps());
        }
        if let Err(problem) = self.entities.values().try_for_each(|entities| entities.check_histories()) {
            explore::report(self.seed, &self.steps());
            self.fail(problem);
        }
    }
}

fn not_registered<E: Entity>() -> ! {
    panic!("`{}` is not registered: add `.entity::<{}>()` to the world", E::TYPE, type_name::<E>())
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
