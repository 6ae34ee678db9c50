//! An entity that does what its command lists. Its state is a list of notes.

use crate::World;
use quorate_entity::{Context, Decision, Draft, Effect, Entity, Replies, TaskOutcome, TimedTask, Versioned};
use serde::{Deserialize, Serialize};

pub struct Robot;

#[derive(Clone, Serialize, Deserialize)]
pub enum Do {
    Note(String),
    /// Notes the milliseconds since the start of the world.
    NoteTime,
    NoteRandom,
    /// Notes a text of this many bytes.
    Grow(usize),
    Clear,
    Tell(String, Vec<Do>),
    /// Sets the timer of this name, for this many milliseconds later.
    Schedule(String, u64, Vec<Do>),
    /// Notes the time now and after each period.
    Tick(u64),
    /// Tells itself to do this again.
    Echo,
    Effect(Effect),
    Reject,
    /// Rejects with a text of this many bytes.
    RejectWith(usize),
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Event {
    Noted(String),
    Cleared,
}

impl Entity for Robot {
    const TYPE: &'static str = "robot";
    type State = Vec<String>;
    type Command = Vec<Do>;
    type Event = Event;
    /// The number of notes.
    type Reply = usize;
    type Rejection = String;

    fn decide(state: &Vec<String>, actions: Vec<Do>, context: &Context<'_>) -> Decision<Self> {
        let mut draft = Draft::<Self>::new(state);
        let time = || Event::Noted((context.now_ms - World::START_MS).to_string());
        for action in actions {
            match action {
                Do::Note(text) => draft.emit(Event::Noted(text)),
                Do::NoteTime => draft.emit(time()),
                Do::NoteRandom => draft.emit(Event::Noted(context.random.to_string())),
                Do::Grow(bytes) => draft.emit(Event::Noted("x".repeat(bytes))),
                Do::Clear => draft.emit(Event::Cleared),
                Do::Tell(id, actions) => draft.effect(Effect::tell::<Self>(id, &actions)),
                Do::Schedule(name, after_ms, actions) => {
                    draft.effect(Effect::schedule::<Self>(name, context.now_ms + after_ms, &actions));
                }
                Do::Tick(period_ms) => {
                    draft.emit(time());
                    let again = vec![Do::Tick(period_ms)];
                    draft.effect(Effect::schedule::<Self>("tick", context.now_ms + period_ms, &again));
                }
                Do::Echo => draft.effect(Effect::tell::<Self>(context.id, &vec![note("echo"), Do::Echo])),
                Do::Effect(effect) => draft.effect(effect),
                Do::Reject => return Decision::reject("no"),
                Do::RejectWith(bytes) => return Decision::reject("x".repeat(bytes)),
            }
        }
        draft.accept_with(Vec::len)
    }

    fn evolve(state: &mut Vec<String>, event: &Event) {
        match event {
            Event::Noted(text) => state.push(text.clone()),
            Event::Cleared => state.clear(),
        }
    }

    fn replied(replies: Replies) -> Option<Vec<Do>> {
        let action = match replies.tag.as_str() {
            "unwanted" => return None,
            "rejected" => Do::Reject,
            "large" => Do::Grow(500 << 10),
            "again" => ask_all("t", [("z", note("again"))]),
            tag => Do::Note(format!("{tag}: {:?}", replies.of::<Self>().collect::<Vec<_>>())),
        };
        Some(vec![action])
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Vec<Do>> {
        let (is_wanted, attempts) = (outcome.tag != "unwanted", outcome.attempts);
        is_wanted.then(|| vec![note(&format!("{:?} after {attempts}", outcome.read::<String>()))])
    }

    fn task_discarded(handler: &str, _: &str) -> Option<Vec<Do>> {
        Some(vec![note(&format!("{handler} discarded"))])
    }
}

pub fn world(seed: u64) -> World {
    World::new(seed).entity::<Robot>()
}

pub fn ask(world: &mut World, id: &str, actions: impl Into<Vec<Do>>) {
    world.ask::<Robot>(id, actions).expect("accepted");
}

pub fn note(text: &str) -> Do {
    Do::Note(text.into())
}

pub fn tell(id: &str, action: Do) -> Do {
    Do::Tell(id.into(), vec![action])
}

/// Asks each robot to do one action.
pub fn ask_all(tag: &str, asks: impl IntoIterator<Item = (&'static str, Do)>) -> Do {
    Do::Effect(Effect::ask_all::<Robot>(tag, asks.into_iter().map(|(id, action)| (id, vec![action]))))
}

pub fn schedule(name: &str, after_ms: u64, action: Do) -> Do {
    Do::Schedule(name.into(), after_ms, vec![action])
}

pub fn run(task: TimedTask) -> Do {
    Do::Effect(task.into())
}

/// A job for the handler `mail`.
pub fn mail() -> TimedTask {
    TimedTask::new("mail", "", "ada".to_owned())
}

/// Tells an entity of a type that nobody has registered.
pub fn tell_stranger() -> Do {
    let command = Versioned { version: 1, bytes: Vec::new() };
    Do::Effect(Effect::Tell { entity_type: "stranger".into(), id: "s".into(), command })
}
