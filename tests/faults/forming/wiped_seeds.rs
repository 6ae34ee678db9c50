//! Seeds that have lost their data directory found no second cluster.

use super::{assert_reads, members, plan, start, wait_linked, wait_logged, wait_voting, write};
use crate::harness::{Node, shared_turn};
use std::fs;

fn wipe(node: &Node) {
    node.kill9();
    fs::remove_dir_all(node.data_dir()).expect("wiped");
}

#[tokio::test]
async fn wiped_only_seed_is_refused_without_replace_and_filled_with_it() {
    let _turn = shared_turn().await;
    let cluster = plan(3, 1);
    start(&cluster).await;
    let seed = cluster.node(0);
    write(seed, 1).await;
    for other in &cluster.nodes()[1..] {
        wait_voting(other, 3).await;
    }

    wipe(seed);
    seed.restart();
    assert_eq!(seed.wait_exit("as its name is taken").await.code(), Some(1));
    assert!(seed.last_words().contains("--replace"), "{}", seed.last_words());

    seed.restart_with(&["--replace"]);
    seed.wait_ready("filled by the others").await;
    for node in cluster.nodes() {
        assert_reads(node, 1).await;
        wait_linked(node, &cluster).await;
    }
    assert!(members(seed).await.iter().any(|member| member["name"] == "n1" && member["node"] == 4));
}

#[tokio::test]
async fn no_cluster_is_founded_with_a_seed_that_has_replace() {
    let _turn = shared_turn().await;
    let cluster = plan(2, 2);
    cluster.node(1).restart_with(&["--replace"]);
    cluster.node(0).restart();
    for node in cluster.nodes() {
        wait_logged(node, "--replace says that a cluster exists").await;
        assert_eq!(node.http_get("/startupz").await.status, 503);
    }
    cluster.node(1).kill9();
    cluster.node(1).restart();
    cluster.wait_ready("without the flag").await;
}
