//! A held cluster changes nothing, and its jobs wait.

use super::*;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use quorate::cluster::{AskError, Clock, Network, TaskContext, TaskError};
use std::{convert::Infallible, sync::Arc};
use tokio::sync::watch;

const HOUR: Duration = Duration::from_secs(3600);

/// A handler that notes its attempts, and ends them when it is opened. It fails for the mail to `fails`.
#[derive(Clone)]
struct Outside {
    attempts: Arc<Mutex<Vec<(String, u32)>>>,
    is_open: watch::Sender<bool>,
}

impl Outside {
    fn new(is_open: bool) -> Self {
        Self { attempts: Arc::default(), is_open: watch::Sender::new(is_open) }
    }

    async fn take(self, context: TaskContext, mail: Mail) -> Result<String, TaskError> {
        self.attempts.lock().push((context.idempotency_key, context.attempt));
        self.is_open.subscribe().wait_for(|is_open| *is_open).await.expect("the sender lives");
        if mail.to == "fails" { Err(TaskError::Retry("out of order".into())) } else { Ok(mail.to) }
    }

    async fn start(&self, builder: Builder) -> Cluster {
        let outside = self.clone();
        let builder = builder.task_handler("mail", move |context, mail: Mail| outside.clone().take(context, mail));
        builder.start().await.expect("a cluster in memory starts")
    }

    fn attempts(&self) -> Vec<(String, u32)> {
        self.attempts.lock().clone()
    }

    async fn until_attempts(&self, count: usize) {
        eventually("the attempts begin", || async { (self.attempts().len() >= count).then_some(()) }).await;
    }
}

fn note(tag: &str) -> Command {
    Command::Note(tag.into(), Ok(tag.into()))
}

async fn assert_held(node: &Cluster, id: &str) {
    let asked = node.entity::<Desk>(id).ask(note("refused")).await;
    assert!(matches!(&asked, Err(AskError::Unavailable(why)) if why.is_held() && why.is_retryable()), "{asked:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hold_waits_for_jobs_in_progress_and_counts_no_failed_attempt() {
    let outside = Outside::new(false);
    let cluster = outside.start(desk(1)).await;
    for tag in ["ada", "silent", "fails"] {
        run(&cluster, tag, once("mail", tag)).await;
    }
    outside.until_attempts(3).await;
    let open = async {
        eventually("every shard refuses clients", || async {
            let mut is_refused = true;
            for id in ["ada", "silent", "fails"] {
                let asked = cluster.entity::<Desk>(id).ask(Command::Unwanted).await;
                is_refused &= matches!(asked, Err(AskError::Unavailable(why)) if why.is_held());
            }
            is_refused.then_some(())
        })
        .await;
        assert!(cluster.local_hold().is_some_and(|hold| !hold.is_complete));
        outside.is_open.send_replace(true);
    };
    let (held, ()) = tokio::join!(cluster.hold(PATIENCE), open);
    assert_eq!(held.expect("it is held").interrupted, []);
    let ada = cluster.entity::<Desk>("ada").state(Consistency::Linearizable).await.expect("reads go on");
    assert_eq!(ada.state, [("ada".into(), Ok("ada".into()))]);
    let left: Vec<_> = waiting(&cluster).await.into_iter().map(|job| (job.tag, job.attempts)).collect();
    assert_eq!(left, [("fails".to_owned(), 0)]);
    assert_eq!(outside.attempts().len(), 3);

    cluster.end_hold().await.expect("the hold ends");
    assert_eq!(tag(&letters(&cluster, 1, "its only attempt follows the hold").await[0]), "fails");
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn interrupted_job_is_reported_and_keeps_its_key_in_more_shards() {
    let outside = Outside::new(false);
    let old = outside.start(desk(1)).await;
    run(&old, "d", once("mail", "ada")).await;
    outside.until_attempts(1).await;
    let held = old.hold(Duration::ZERO).await.expect("it is held");
    assert_eq!((held.interrupted_count, held.interrupted[0].tag.as_str()), (1, "ada"));
    assert_eq!(old.hold(PATIENCE).await.as_ref(), Ok(&held), "a repetition changes nothing");
    outside.is_open.send_replace(true);

    let parts: Vec<_> = old.backup().await.expect("backups go on").into_stream().collect().await;
    let parts = parts.into_iter().map(|part| Ok::<_, Infallible>(part.expect("it does not break off")));
    let new = outside.start(desk(1).configure(|config| config.cluster.shards = 7)).await;
    new.restore(stream::iter(parts)).await.expect("it is restored");
    assert_eq!(ends(&new, "d", 1, "the job runs again").await, [("ada".into(), Ok("ada".into()))]);
    let attempts = outside.attempts();
    assert_eq!((attempts.len(), &attempts[0]), (2, &attempts[1]));
    assert_eq!(new.local_hold(), None);
    new.entity::<Desk>("d").ask(note("new")).await.expect("the restored cluster is not held");
    assert_held(&old, "d").await;
    tokio::join!(old.shutdown(), new.shutdown());
}

#[tokio::test(flavor = "multi_thread")]
async fn cut_off_owner_and_its_successor_begin_no_job_during_a_hold() {
    crate::logs();
    let (outside, network, (clock, hand)) = (Outside::new(true), Network::new(), Clock::movable());
    let cluster = outside.start(Cluster::in_memory_over(network.clone(), 3).entity::<Desk>().clock(clock)).await;
    run(&cluster, "d", once("mail", "ada").run_at_ms(cluster.now_ms() + 600_000)).await;
    let owner = cluster.inspect("desk", "d", Consistency::Linearizable).await.expect("answers").0.owner;
    let name = cluster.members().into_iter().find(|member| Some(member.node) == owner).expect("a member").name;
    let nodes: Vec<_> = (0..3).map(|index| cluster.on_node(index)).collect();
    let [cut_off, other] =
        [true, false].map(|is_it| nodes.iter().find(|node| (node.name() == name) == is_it).expect("three nodes"));
    network.isolate(&name);
    eventually("two nodes are enough for a hold", || async { other.hold(PATIENCE).await.ok() }).await;
    hand.advance(HOUR);
    network.heal_all();
    eventually("the third node learns of it", || async { cut_off.local_hold().filter(|hold| hold.is_complete) }).await;
    for node in &nodes {
        assert_held(node, "d").await;
    }
    assert_eq!(outside.attempts(), []);

    cut_off.end_hold().await.expect("the hold ends");
    ends(other, "d", 1, "the job runs after the hold").await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn operators_change_nothing_during_a_hold() {
    let cluster = Outside::new(true).start(desk(1)).await;
    run(&cluster, "d", once("mail", "fails")).await;
    let letter = letters(&cluster, 1, "its only attempt fails").await.remove(0);
    cluster.hold(PATIENCE).await.expect("it is held");
    let discarded = cluster.discard_dead_letter(letter.id, None).await;
    assert_eq!(discarded, Err(quorate::Unavailable::Held.into()));
    assert_eq!(letters(&cluster, 1, "it stays").await, [letter]);
    cluster.shutdown().await;
}
