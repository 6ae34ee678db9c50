//! An app's own entity type. Commit 4fdab28 and this build compile the same source, which names no codec.

use quorate::{
    Context, Decision, Effect, Entity,
    entity::{TaskOutcome, codec},
};
use serde::{Deserialize, Serialize};
use std::net::IpAddr;

pub struct Guest;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Mail {
    pub to: String,
    pub text: String,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    /// Replies with the number of visits, sends a mail, and sets a reminder.
    Visit {
        from: IpAddr,
        mail: Mail,
        remind_in_ms: u64,
    },
    Remind {
        times: u32,
    },
    Mailed(Result<String, String>),
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Event {
    Named { name: String, points: i64 },
    Visited { from: IpAddr },
    Reminded { times: u32 },
    Mailed(Result<String, String>),
}

/// The only event of version 1.
#[derive(Clone, Serialize, Deserialize)]
pub struct Named {
    pub name: String,
    pub points: i64,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Visits {
    pub count: usize,
}

impl Entity for Guest {
    const TYPE: &'static str = "guest";
    const EVENT_VERSION: u16 = 2;
    const STATE_VERSION: u16 = 2;
    type State = Vec<Event>;
    type Command = Command;
    type Event = Event;
    type Reply = Visits;
    type Rejection = String;

    fn decide(state: &Vec<Event>, command: Command, context: &Context<'_>) -> Decision<Self> {
        let count = state.iter().filter(|event| matches!(event, Event::Visited { .. })).count();
        match command {
            Command::Visit { mail, .. } if mail.to.is_empty() => Decision::reject("no address"),
            Command::Visit { from, mail, remind_in_ms } => {
                let remind = Command::Remind { times: 300 };
                Decision::accept(vec![Event::Visited { from }], Visits { count: count + 1 })
                    .with(Effect::task("mail", "welcome", mail))
                    .with(Effect::schedule::<Self>("remind", context.now_ms + remind_in_ms, &remind))
            }
            Command::Remind { times } => Decision::accept(vec![Event::Reminded { times }], Visits { count }),
            Command::Mailed(result) => Decision::accept(vec![Event::Mailed(result)], Visits { count }),
        }
    }

    fn evolve(state: &mut Vec<Event>, event: &Event) {
        state.push(event.clone());
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        Some(Command::Mailed(outcome.read()))
    }

    fn upcast_event(_: u16, bytes: &[u8]) -> Result<Event, codec::Error> {
        codec::decode("event", bytes).map(|Named { name, points }| Event::Named { name, points })
    }
}
