pub use quorate::{
    Builder, Cluster, Config, Context, Decision, Effect, Entity,
    cluster::{AskOptions, Consistency, Idempotency, Listing, TaskContext, TaskError, TaskQueue},
    entity::{Retry, Row, TaskOutcome, TimedTask, codec},
};
use serde::{Deserialize, Serialize};
pub use std::{net::SocketAddr, sync::Arc, time::Duration};

/// An entity that accepts every command, with more items of the trait from a fragment.
macro_rules! entity {
    ($name:ident, $state:ty, $command:ty { $($items:tt)* }) => {
        pub struct $name;

        impl Entity for $name {
            const TYPE: &'static str = stringify!($name);
            type State = $state;
            type Command = $command;
            type Event = Event;
            type Reply = ();
            type Rejection = String;

            fn evolve(_: &mut $state, _: &Event) {}

            $($items)*
        }
    };
    ($name:ident, $state:ty, $command:ty, accepting { $($items:tt)* }) => {
        entity!($name, $state, $command {
            fn decide(_: &$state, _: $command, _: &Context<'_>) -> Decision<Self> {
                Decision::reply(())
            }

            $($items)*
        });
    };
}
pub(crate) use entity;

entity!(Counter, u64, Added, accepting {});
entity!(Guest, State, Command, accepting {});
entity!(CartEntity, Cart, Command, accepting {});

pub type State = ();

#[derive(Serialize, Deserialize)]
pub struct Added(pub u64);

#[derive(Serialize, Deserialize)]
pub enum Command {
    Pass { to: String, n: u64 },
    Remind { after_ms: u64 },
    Forget,
    Mail(String),
    Mailed(Result<String, String>),
    Due,
}

#[derive(Clone, Serialize, Deserialize)]
pub enum Event {
    Passed(u64),
    Asked,
    Mailing,
    Mailed { ok: bool },
    Due,
    Put(u64),
}

#[derive(Deserialize)]
pub struct EventV1(u64);

impl From<EventV1> for Event {
    fn from(EventV1(n): EventV1) -> Self {
        Self::Passed(n)
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Cart {
    pub created_at_ms: u64,
    pub status: Status,
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Status;

impl Status {
    pub fn name(&self) -> &'static str {
        "open"
    }
}

#[derive(Serialize, Deserialize)]
pub struct Mail {
    pub to: String,
}

pub mod smtp {
    pub async fn send(mail: &super::Mail, _key: &str) -> std::io::Result<String> {
        Ok(mail.to.clone())
    }
}

pub struct MyClient;

pub struct Charge {
    pub id: String,
}

#[derive(Debug, thiserror::Error)]
#[error("declined")]
pub struct Decline;

impl MyClient {
    pub async fn send<R>(&self, _request: &R) -> Result<Charge, Decline> {
        Err(Decline)
    }
}

impl Decline {
    pub fn is_decline(&self) -> bool {
        true
    }

    pub fn code(&self) -> String {
        self.to_string()
    }
}
