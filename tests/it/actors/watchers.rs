//! Watchers of one entity.

use super::*;
use futures::StreamExt;
use quorate::cluster::EventsError;

#[tokio::test]
async fn stream_has_each_event_once_through_a_failover() {
    let network = Network::new();
    let cluster = start_at_first(three_nodes(&network)).await;
    let pot = cluster.on_node(1).entity::<Pot>("club");
    let watcher = tokio::spawn(pot.events(0).map(|event| event.unwrap().event).take(10).collect::<Vec<_>>());
    for number in 0..10 {
        if number == 5 {
            network.crash("node-1");
        }
        while pot.ask_once(number.to_string(), Command::Add(number)).await.is_err() {}
    }
    assert_eq!(watcher.await.unwrap(), Vec::from_iter(0..10));
    assert_eq!(pot.events(8).next().await.unwrap().unwrap().sequence, 9);
    cluster.shutdown().await;
    assert_eq!(pot.events(0).next().await.unwrap().err(), Some(Unavailable::ShuttingDown.into()));
}

#[tokio::test]
async fn watchers_learn_of_a_deletion_also_if_the_entity_is_back() {
    let cluster = Cluster::in_memory(1).entity::<Pot>().start().await.unwrap();
    let pot = cluster.entity::<Pot>("club");
    pot.ask(Command::Add(1)).await.unwrap();
    let mut slow = pot.events(0);
    slow.next().await.unwrap().unwrap();
    let mut waiting = pot.events(1);
    let all = async {
        tokio::join!(biased; pot.changed(1, HOUR), pot.new_events(1, 9, HOUR), waiting.next(), pot.ask(Command::Delete))
    };
    let (changed, events, last, _) = tokio::time::timeout(PATIENCE, Box::pin(all)).await.unwrap();
    assert_eq!(changed.unwrap().version, 0);
    assert!(events.unwrap().is_empty());
    assert_eq!(last.unwrap().err(), Some(EventsError::Erased));
    assert!(waiting.next().await.is_none());
    for _ in 0..3 {
        pot.ask(Command::Add(1)).await.unwrap();
    }
    assert_eq!(slow.next().await.unwrap().err(), Some(EventsError::Erased));
    cluster.shutdown().await;
}
