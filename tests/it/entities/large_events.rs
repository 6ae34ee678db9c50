//! Histories that do not fit into one reply over a link.

use quorate::{Cluster, Context, Decision, Entity, cluster::Consistency};
use std::time::Duration;

/// Each event is a text of the requested length.
struct Notes;

impl Entity for Notes {
    const TYPE: &'static str = "notes";
    type State = ();
    type Command = usize;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), length: usize, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec!["x".repeat(length)], ())
    }

    fn evolve((): &mut (), _: &String) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn history_of_large_events_is_read_whole_through_every_node() {
    let cluster = Cluster::in_memory(3).entity::<Notes>().start().await.expect("it starts");
    let lengths: Vec<usize> = [vec![64 << 10; 33], vec![1, 600 << 10, 600 << 10, 1]].concat();
    for length in &lengths {
        cluster.entity::<Notes>("a").ask(*length).await.expect("it is stored");
    }
    for node in 0..3 {
        let notes = cluster.on_node(node).entity::<Notes>("a");
        for (after, limit) in [(0, 1000), (0, 20), (10, 1000), (33, 1000), (37, 1000)] {
            let expected: Vec<_> = (1..).zip(lengths.iter().copied()).skip(after as usize).take(limit).collect();
            let history = notes.history(after, limit, Consistency::Linearizable).await.expect("a history");
            let new = notes.new_events(after, limit, Duration::ZERO).await.expect("new events");
            for events in [history, new] {
                let found: Vec<_> = events.iter().map(|found| (found.sequence, found.event.len())).collect();
                assert_eq!(found, expected, "node {node}, {limit} after {after}");
            }
        }
    }
    cluster.shutdown().await;
}
