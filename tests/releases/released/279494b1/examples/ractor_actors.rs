//! Plain ractor actors and entities in one program: `cargo run --example ractor_actors`.
//!
//! ```text
//! Gate (actor) ─ ask ─▶ Hall (entity) ─ job ─▶ Printer (actor) ─ the job's result ─▶ Hall
//! ```
//!
//! An actor lives in one process, and forgets its state when that ends. An entity is replicated, and survives.

#![allow(clippy::print_stdout)] // examples print their results

use anyhow::Context as _;
use quorate::{
    Cluster, Context, Decision, Effect, Entity,
    cluster::{Consistency, TaskContext, TaskError},
    entity::TaskOutcome,
};
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use serde::{Deserialize, Serialize};
use std::{collections::HashMap, time::Duration};

const SEATS: usize = 2;

/// An entity that admits guests, and has a badge printed for each.
struct Hall;

#[derive(Serialize, Deserialize)]
enum Command {
    Admit { guest: String },
    NoteBadge(Result<String, String>),
}

#[derive(Clone, Serialize, Deserialize)]
enum Event {
    Admitted,
    BadgeNoted(Result<String, String>),
}

#[derive(Default, Clone, Serialize, Deserialize)]
struct State {
    guests: usize,
    badges: Vec<Result<String, String>>,
}

impl Entity for Hall {
    const TYPE: &'static str = "hall";
    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = ();
    type Rejection = String;

    fn decide(state: &State, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Admit { .. } if state.guests >= SEATS => Decision::reject("the hall is full"),
            // `decide` is pure, so it sends no message itself. The job runs once the event is committed.
            Command::Admit { guest } => {
                Decision::accept(vec![Event::Admitted], ()).with(Effect::job("print", "badge", guest))
            }
            Command::NoteBadge(badge) => Decision::accept(vec![Event::BadgeNoted(badge)], ()),
        }
    }

    fn evolve(state: &mut State, event: &Event) {
        match event {
            Event::Admitted => state.guests += 1,
            Event::BadgeNoted(badge) => state.badges.push(badge.clone()),
        }
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        Some(Command::NoteBadge(outcome.read()))
    }
}

/// An actor that calls an entity.
struct Gate(Cluster);

struct Arrive {
    guest: String,
    is_admitted: RpcReplyPort<bool>,
}

// Quorate turns on ractor's feature `cluster`. With it, every message type needs this line.
impl ractor::Message for Arrive {}

impl Actor for Gate {
    type Msg = Arrive;
    type State = ();
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Arrive>, _: ()) -> Result<(), ActorProcessingErr> {
        Ok(())
    }

    async fn handle(&self, _: ActorRef<Arrive>, message: Arrive, _: &mut ()) -> Result<(), ActorProcessingErr> {
        let is_admitted = match self.0.entity::<Hall>("main").ask(Command::Admit { guest: message.guest }).await {
            Ok(()) => true,
            Err(error) if error.rejection().is_some() => false,
            Err(error) => return Err(error.into()),
        };
        Ok(message.is_admitted.send(is_admitted)?)
    }
}

/// An actor that an entity calls.
struct Printer;

struct Print {
    /// The same for every attempt of a job.
    key: String,
    guest: String,
    badge: RpcReplyPort<String>,
}

impl ractor::Message for Print {}

impl Actor for Printer {
    type Msg = Print;
    /// The printed badges, by key.
    type State = HashMap<String, String>;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Print>, _: ()) -> Result<Self::State, ActorProcessingErr> {
        Ok(HashMap::new())
    }

    async fn handle(
        &self,
        _: ActorRef<Print>,
        job: Print,
        printed: &mut Self::State,
    ) -> Result<(), ActorProcessingErr> {
        let number = printed.len() + 1;
        let badge = printed.entry(job.key).or_insert_with(|| format!("badge {number} for {}", job.guest));
        // If the caller is gone, the job is tried again.
        let _ = job.badge.send(badge.clone());
        Ok(())
    }
}

/// The job's handler. It runs on the node that owns the hall, and calls the printer of that process.
async fn print(printer: ActorRef<Print>, context: TaskContext, guest: String) -> Result<String, TaskError> {
    let key = context.idempotency_key;
    let answer = printer.call(|badge| Print { key, guest, badge }, Some(Duration::from_secs(5))).await;
    let answer = answer.map_err(|error| TaskError::Retry(error.to_string()))?;
    answer.success_or(TaskError::Retry("the printer did not answer".into()))
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let (printer, _) = Actor::spawn(None, Printer, ()).await?;
    let theirs = printer.clone();
    let cluster = Cluster::in_memory(3)
        .entity::<Hall>()
        .task_handler("print", move |context, guest| print(theirs.clone(), context, guest))
        .start()
        .await?;
    let (gate, _) = Actor::spawn(None, Gate(cluster.clone()), ()).await?;

    for guest in ["Ada", "Grace", "Alan"] {
        let arrive = |is_admitted| Arrive { guest: guest.into(), is_admitted };
        let answer = gate.call(arrive, None).await.ok().context("the gate has stopped")?;
        if answer.success_or(anyhow::anyhow!("the gate did not answer"))? {
            println!("{guest} is admitted: {}", last_badge(&cluster).await?);
        } else {
            println!("{guest} is turned away");
        }
    }
    gate.stop(None);
    cluster.shutdown().await;
    printer.stop(None);
    Ok(())
}

/// Waits until every guest has a badge, and returns the last one.
async fn last_badge(cluster: &Cluster) -> anyhow::Result<String> {
    let hall = cluster.entity::<Hall>("main");
    let mut now = hall.state(Consistency::Linearizable).await?;
    while now.state.badges.len() < now.state.guests {
        now = hall.changed(now.version, Duration::from_secs(5)).await?;
    }
    now.state.badges.pop().context("no guest is admitted")?.map_err(anyhow::Error::msg)
}
