//! A node of another cluster with the same secret gets the address of a seed that is down.

use super::{assert_reads, members, plan, start, wait_logged, write};
use crate::harness::{Cluster, shared_turn};
use std::fs;

const WARNING: &str = "a node of another cluster answers";

/// Ends the last node of `ours`, and plans a cluster with the same secret whose last node has that address.
fn take_over_last_address(ours: &Cluster, nodes: usize) -> Cluster {
    let last = ours.nodes().last().expect("a node");
    last.kill9();
    let mut theirs = plan(nodes, nodes);
    fs::copy(ours.dir().join("secret"), theirs.dir().join("secret")).expect("the same secret");
    theirs.move_node(nodes - 1, &last.listen);
    theirs.use_first_as_seeds(nodes);
    theirs
}

#[tokio::test]
async fn nodes_warn_of_a_stranger_at_a_seed_and_go_on_also_after_a_restart() {
    let _turn = shared_turn().await;
    let ours = plan(3, 3);
    start(&ours).await;
    write(ours.node(0), 1).await;
    let theirs = take_over_last_address(&ours, 1);
    start(&theirs).await;
    let healthy = &ours.nodes()[..2];
    for node in healthy {
        wait_logged(node, WARNING).await;
        assert_reads(node, 1).await;
    }

    // At first only the stranger answers the restarted node.
    healthy.iter().for_each(|node| node.kill9());
    healthy[0].restart();
    wait_logged(&healthy[0], "takes part as soon as a majority").await;
    healthy[1].restart();
    ours.wait_ready("beside the stranger").await;
    write(&healthy[0], 2).await;
    assert_reads(&healthy[1], 2).await;
    assert_eq!(members(&healthy[0]).await.len(), 3);
    assert_eq!(members(theirs.node(0)).await.len(), 1);
    assert_eq!(theirs.node(0).http_get(super::DOCUMENT).await.status, 404);
}

#[tokio::test]
async fn clusters_with_the_same_names_and_node_ids_do_not_link() {
    let _turn = shared_turn().await;
    let ours = plan(3, 3);
    start(&ours).await;
    let theirs = take_over_last_address(&ours, 3);
    start(&theirs).await;
    for node in &ours.nodes()[..2] {
        wait_logged(node, "not to cluster").await;
        assert!(members(node).await.iter().any(|member| member["name"] == "n3" && member["linked"] == false));
    }
    write(ours.node(0), 1).await;
    write(theirs.node(2), 2).await;
    assert_reads(ours.node(1), 1).await;
    assert_reads(theirs.node(0), 2).await;
}
