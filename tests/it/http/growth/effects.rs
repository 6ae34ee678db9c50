//! Jobs and timers during a move.

use super::*;
use quorate::{
    Effect,
    cluster::{Consistency, TaskContext, TaskError},
    entity::TaskOutcome,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tokio::sync::watch;

const IDS: [&str; 3] = ["ada", "bob", "eve"];

/// Starts a job and a timer, and records their ends.
struct Recorder;

#[derive(Serialize, Deserialize)]
enum Command {
    Begin { id: String, timer_at_ms: u64 },
    Note(String),
}

impl Entity for Recorder {
    const TYPE: &'static str = "recorder";
    type State = Vec<String>;
    type Command = Command;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Vec<String>, command: Command, _: &Context<'_>) -> Decision<Self> {
        match command {
            Command::Begin { id, timer_at_ms } => Decision::reply(())
                .with(Effect::task("charge", "job", id))
                .with(Effect::schedule::<Self>("timer", timer_at_ms, &Command::Note("timer".into()))),
            Command::Note(note) => Decision::accept(vec![note], ()),
        }
    }

    fn evolve(notes: &mut Vec<String>, note: &String) {
        notes.push(note.clone());
    }

    fn task_finished(outcome: TaskOutcome) -> Option<Command> {
        Some(Command::Note(outcome.tag))
    }
}

/// A handler that records the entity and the key of each attempt, and ends the attempts when it is opened.
#[derive(Clone)]
struct Gateway {
    attempts: Arc<Mutex<Vec<(String, String)>>>,
    is_open: watch::Sender<bool>,
}

impl Gateway {
    async fn charge(self, context: TaskContext, id: String) -> Result<(), TaskError> {
        self.attempts.lock().push((id, context.idempotency_key));
        self.is_open.subscribe().wait_for(|is_open| *is_open).await.expect("the sender lives");
        Ok(())
    }

    fn keys(&self, id: &str) -> Vec<String> {
        self.attempts.lock().iter().filter(|(of, _)| of == id).map(|(_, key)| key.clone()).collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn job_in_progress_runs_again_under_its_key_and_a_timer_fires_once() {
    let gateway = Gateway { attempts: Arc::default(), is_open: watch::Sender::new(false) };
    let handler = gateway.clone();
    let builder = Cluster::in_memory(1).entity::<Recorder>();
    let builder = builder.task_handler("charge", move |context, id: String| handler.clone().charge(context, id));
    let shop = start_on(builder, 1).await;
    for id in IDS {
        let command = Command::Begin { id: id.into(), timer_at_ms: shop.cluster.now_ms() + 600_000 };
        shop.cluster.entity::<Recorder>(id).ask(command).await.expect("a healthy cluster takes it");
    }
    until("the jobs begin", || IDS.iter().all(|id| !gateway.keys(id).is_empty())).await;

    grow(&shop, 6).await;
    until("the jobs run again", || IDS.iter().all(|id| gateway.keys(id).len() >= 2)).await;
    gateway.is_open.send_replace(true);
    for (time, notes) in [(Duration::ZERO, &["job"][..]), (Duration::from_secs(3600), &["job", "timer"])] {
        shop.cluster.advance(time).await;
        for id in IDS {
            let found = shop.cluster.entity::<Recorder>(id).state(Consistency::Linearizable).await;
            assert_eq!(found.expect("a healthy cluster answers").state, notes, "{id}");
        }
    }
    let keys: BTreeSet<String> = IDS.iter().flat_map(|id| gateway.keys(id)).collect();
    assert_eq!(keys.len(), IDS.len(), "each job has one key: {:?}", gateway.attempts.lock());
    shop.stop().await;
}
