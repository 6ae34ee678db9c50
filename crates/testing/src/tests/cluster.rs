//! A world and a real cluster get the same commands, and must end alike. Also the tests of `Cluster::advance`.

use super::robot::*;
use crate::{TaskFaults, World};
use quorate_entity::{Effect, Retry, TimedTask};
use quorate_runtime::{
    Cluster,
    cluster::{AskError, Clock, Consistency, TaskContext, TaskError, Unavailable},
    replica::Options,
};
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;

/// The commands, by the id of their robot.
fn commands() -> Vec<(&'static str, Vec<Do>)> {
    let forget = Do::Effect(Effect::forget_history());
    let thrice = Retry { attempts_max: 3, backoff_min_ms: 1, ..Retry::default() };
    let task = |handler: &str, tag: &str, to: &str| run(TimedTask::new(handler, tag, to.to_owned()).retry(thrice));
    vec![
        ("replaced", vec![schedule("t", HOUR_MS / 2, note("first")), schedule("u", HOUR_MS / 2, note("cancelled"))]),
        ("replaced", vec![schedule("t", HOUR_MS, note("second")), Do::Effect(Effect::cancel_schedule("u"))]),
        ("rejects", vec![note("lost"), tell("rejects", note("lost")), Do::Reject]),
        ("rejects", vec![schedule("t", HOUR_MS, Do::Reject), tell("rejects", Do::Reject)]),
        ("skips", vec![note("first"), Do::Effect(Effect::versions_from(5))]),
        ("forgets", vec![note("1"), note("2")]),
        ("forgets", vec![forget.clone()]),
        ("forgets", vec![note("lost"), forget.clone()]),
        ("forgets", vec![Do::Clear, note("3"), forget]),
        ("large", vec![Do::Grow(700 << 10)]),
        ("large", vec![Do::Grow(2 << 20)]),
        ("large", vec![Do::Grow(500 << 10)]),
        ("large", vec![Do::Grow(500 << 10)]),
        ("large", vec![Do::Clear]),
        ("echo", vec![Do::Echo]),
        ("stranger", vec![tell_stranger()]),
        ("mailed", vec![task("mail", "", "ada")]),
        ("retried", vec![task("mail", "", "away")]),
        ("fatal", vec![task("mail", "", "nobody")]),
        ("unwanted", vec![task("mail", "unwanted", "nobody")]),
        ("no-handler", vec![task("fax", "", "ada")]),
        ("late", vec![run(mail().run_at_ms(2).deadline_ms(1))]),
        ("overdue", vec![run(mail().deadline_ms(1))]),
        ("asks", vec![ask_all("t", [("asked", note("1")), ("asked", Do::Reject), ("asks", note("own"))])]),
        ("asks-nobody", vec![ask_all("t", [])]),
        ("asks-unwanted", vec![ask_all("unwanted", [("asks-unwanted", note("own"))])]),
        ("no/id", vec![note("lost")]),
    ]
}

fn send_mail(_: TaskContext, to: String) -> Result<String, TaskError> {
    match to.as_str() {
        "away" => Err(TaskError::Retry(to)),
        "nobody" => Err(TaskError::Fatal(to)),
        _ => Ok(to),
    }
}

fn limit(shard: &mut Options) {
    (shard.chain_max, shard.refusals_max, shard.refusals_for) = (5, 2, Duration::ZERO);
}

/// The size of a decision in a log entry includes a few bytes that a world does not have.
fn without_size(mut answer: Result<usize, AskError<String>>) -> Result<usize, AskError<String>> {
    if let Err(AskError::Unavailable(Unavailable::DecisionTooLarge { bytes, .. })) = &mut answer {
        *bytes >>= 10;
    }
    answer
}

fn dead_letters_of(world: &World) -> Vec<(String, String)> {
    let letters = world.dead_letters().iter().map(|letter| (letter.message.sender().to_string(), letter.error.clone()));
    sorted(letters.collect())
}

fn sorted(mut letters: Vec<(String, String)>) -> Vec<(String, String)> {
    letters.sort();
    letters
}

#[tokio::test]
async fn a_world_ends_as_a_cluster_does() {
    let mut world = world(0).configure(limit).task_faults(TaskFaults::None).task_handler("mail", send_mail);
    let builder = Cluster::in_memory(1).entity::<Robot>().configure(|config| limit(&mut config.shard));
    let builder = builder.task_handler("mail", |context, to| async move { send_mail(context, to) });
    let cluster = builder.start().await.expect("starts");
    for (id, command) in commands() {
        let real = cluster.entity::<Robot>(id).ask(command.clone()).await;
        assert_eq!(without_size(world.ask::<Robot>(id, command)), without_size(real), "{id}");
    }
    world.advance(Duration::from_millis(2 * HOUR_MS));
    cluster.advance(Duration::from_millis(2 * HOUR_MS)).await;
    let letters = cluster.dead_letters(None, 100).await.expect("readable").data;
    let letters = sorted(letters.into_iter().map(|letter| (letter.entity.to_string(), letter.error)).collect());
    assert_eq!((letters.len(), dead_letters_of(&world)), (8, letters));
    for id in world.states::<Robot>().into_keys() {
        let robot = cluster.entity::<Robot>(id);
        let real = robot.state(Consistency::Linearizable).await.expect("readable");
        assert_eq!((world.state::<Robot>(id), world.version::<Robot>(id)), (real.state, real.version), "{id}");
        let history = robot.history(0, 100, Consistency::Linearizable).await.expect("readable");
        assert_eq!(world.events::<Robot>(id).len(), history.len(), "{id}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn successor_of_an_erased_entity_is_the_same_in_a_world_and_in_a_cluster() {
    let mut world = world(0);
    let builder = Cluster::in_memory(1).entity::<Robot>().configure(|config| config.cluster.shards = 1);
    let cluster = builder.start().await.expect("starts");
    let erase = || Do::Effect(Effect::erase());
    let commands = [
        vec![note("old"), schedule("t", HOUR_MS, erase())],
        vec![note("last"), schedule("u", HOUR_MS, note("wanted")), erase()],
        vec![note("new")],
    ];
    for command in commands {
        let real = cluster.entity::<Robot>("a").ask(command.clone()).await;
        assert_eq!(world.ask::<Robot>("a", command), real);
    }
    world.advance(Duration::from_millis(2 * HOUR_MS));
    cluster.advance(Duration::from_millis(2 * HOUR_MS)).await;
    let real = cluster.entity::<Robot>("a").state(Consistency::Linearizable).await.expect("readable");
    assert_eq!(real.state, ["new", "wanted"]);
    assert!(real.version > 2);
    assert_eq!((world.state::<Robot>("a"), world.version::<Robot>("a")), (real.state, real.version));
    cluster.shutdown().await;
}

async fn notes(cluster: &Cluster, id: &str) -> Vec<String> {
    cluster.entity::<Robot>(id).state(Consistency::Linearizable).await.expect("readable").state
}

#[tokio::test]
async fn advance_returns_when_timers_tells_and_tasks_have_settled() {
    // With faults, each node has a clock of its own.
    for builder in [Cluster::in_memory(3), Cluster::in_memory(3).allow_faults()] {
        let builder = builder.entity::<Robot>().task_handler("mail", |_, to: String| async move { Ok(to) });
        let cluster = builder.start().await.expect("starts");
        let through_shards = ["z", "d", "c", "b"].into_iter().fold(run(mail()), |action, id| tell(id, action));
        let timers = [schedule("due", HOUR_MS, through_shards), schedule("later", 3 * HOUR_MS, note("too early"))];
        cluster.entity::<Robot>("a").ask(timers).await.expect("accepted");
        cluster.advance(Duration::from_millis(HOUR_MS)).await;
        assert_eq!(notes(&cluster, "z").await, ["Ok(\"ada\") after 1"]);
        assert!(notes(&cluster, "a").await.is_empty());
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn advance_stops_at_each_timer_and_a_hand_does_not() {
    let (clock, hand) = Clock::movable();
    let cluster = Cluster::in_memory(1).entity::<Robot>().clock(clock).start().await.expect("starts");
    let twice = schedule("t", HOUR_MS, Do::Schedule("t".into(), HOUR_MS, vec![note("fired")]));
    cluster.entity::<Robot>("stepped").ask([twice.clone()]).await.expect("accepted");
    cluster.advance(Duration::from_millis(5 * HOUR_MS)).await;
    assert_eq!(notes(&cluster, "stepped").await, ["fired"]);
    cluster.entity::<Robot>("jumped").ask([twice, schedule("u", HOUR_MS, note("due"))]).await.expect("accepted");
    hand.advance(Duration::from_millis(5 * HOUR_MS));
    cluster.advance(Duration::ZERO).await;
    assert_eq!(notes(&cluster, "jumped").await, ["due"]);
    cluster.shutdown().await;
}

#[tokio::test]
#[should_panic(expected = "`advance` needs `Cluster::in_memory` or a `Clock::movable`")]
async fn advance_refuses_the_clock_of_the_machine() {
    let cluster = Cluster::in_memory(1).clock(Clock::default()).start().await.expect("starts");
    cluster.advance(Duration::ZERO).await;
}
