//! A failure stays with its cause.

use super::*;
use futures::future::join_all;

#[tokio::test]
async fn only_the_command_that_panics_waits_and_operators_see_it() {
    let cluster = Cluster::in_memory(1).entity::<Pot>().entity_backoff::<Pot>(HOUR, HOUR).start().await.unwrap();
    cluster.entity::<Pot>("ada").ask(Command::Tell("club".into(), Command::Share(0).into())).await.unwrap();
    wait_until("the tell has failed", PATIENCE, || async { listed(&cluster, "failed").await["data"] != json!([]) })
        .await;
    let club = cluster.entity::<Pot>("club");
    assert_eq!(club.ask(Command::Add(1)).await, Ok(1));
    assert_eq!(club.ask(Command::Share(0)).await, Err(Unavailable::EntityFailed { key: "pot/club".into() }.into()));
    let line = &listed(&cluster, "").await["data"][0];
    let shown = ["key", "kind", "node", "restarts", "last_error"].map(|field| &line[field]);
    assert_eq!(json!(shown), json!(["pot/club", "entity", "node-1", 1, "panic: attempt to divide by zero"]));
    cluster.shutdown().await;
}

#[tokio::test]
async fn commands_behind_a_panic_succeed() {
    let cluster = Cluster::in_memory(1).entity::<Pot>().start().await.unwrap();
    let club = cluster.entity::<Pot>("club");
    let replies = join_all((0..21).map(|at| club.ask(if at == 5 { Command::Share(0) } else { Command::Add(1) }))).await;
    assert_eq!(replies.iter().filter(|reply| reply.is_ok()).count(), 20, "{replies:?}");
    assert_eq!(club.state(NOW).await.unwrap().state, 20);
    cluster.shutdown().await;
}

#[tokio::test]
async fn timer_that_is_replaced_as_it_comes_due_does_not_restart_its_shard() {
    let network = Network::new();
    let log = Log::default();
    let sessions = log.clone();
    let builder = three_nodes(&network).extend(move |node| {
        let sessions = sessions.clone();
        node.owner_task(move |_| {
            sessions.add("session");
            async {}
        });
    });
    let cluster = start_at_first(builder).await;
    for peer in ["node-2", "node-3"] {
        network.delay("node-1", peer, Duration::from_millis(100));
    }
    let before = log.lines();
    let pot = cluster.entity::<Pot>("club");
    for late in [Command::Cancel, Command::Later(u64::MAX / 2)] {
        pot.ask(Command::Later(cluster.now_ms() + 150)).await.unwrap();
        let sum = pot.ask(late).await.unwrap();
        cluster.settle().await.unwrap();
        assert_eq!(pot.ask(Command::Add(0)).await, Ok(sum));
    }
    assert_eq!(log.lines(), before);
    cluster.shutdown().await;
}

#[tokio::test]
async fn timer_of_a_stopped_entity_fires_later_or_is_cancelled_or_given_up() {
    let builder = Cluster::in_memory(1).configure(|config| config.shard.refusals_for = Duration::from_secs(120));
    let cluster = builder.entity::<Pot>().start().await.unwrap();
    let pots = ["fires", "cancelled", "stays"].map(|id| cluster.entity::<Pot>(id));
    for pot in &pots {
        pot.ask(Command::Later(cluster.now_ms() + 60_000)).await.unwrap();
        cluster.stop_entity("pot", pot.id(), None).await.unwrap();
    }
    cluster.advance(Duration::from_secs(90)).await;
    for pot in &pots[..2] {
        cluster.resume_entity("pot", pot.id(), None).await.unwrap();
    }
    let at_cancel = pots[1].ask(Command::Cancel).await.unwrap();
    cluster.advance(HOUR).await;
    for (pot, sum) in pots.iter().zip([1000, at_cancel, 0]) {
        assert_eq!(pot.state(NOW).await.unwrap().state, sum, "{}", pot.id());
    }
    let letters = cluster.dead_letters(None, 10).await.unwrap().data;
    assert_eq!(letters.iter().map(|letter| &*letter.entity.id).collect::<Vec<_>>(), ["stays"]);
    cluster.shutdown().await;
}
