//! All nodes restart at other addresses, so that the catalog has no quorum to record them.

use super::{assert_reads, plan, start, wait_linked, write};
use crate::harness::{Cluster, copy, free_ports, shared_turn};
use std::fs;

fn kill_all(cluster: &Cluster) {
    cluster.nodes().iter().for_each(|node| node.kill9());
}

fn move_all(cluster: &mut Cluster, seeds: usize) {
    for (index, port) in free_ports(cluster.nodes().len()).into_iter().enumerate() {
        cluster.move_node(index, &format!("127.0.0.1:{port}"));
    }
    cluster.use_first_as_seeds(seeds);
}

#[tokio::test]
async fn cluster_recovers_at_new_and_at_swapped_addresses() {
    let _turn = shared_turn().await;
    let mut cluster = plan(3, 3);
    start(&cluster).await;
    write(cluster.node(0), 1).await;

    kill_all(&cluster);
    move_all(&mut cluster, 3);
    start(&cluster).await;
    assert_reads(cluster.node(1), 1).await;
    write(cluster.node(2), 2).await;

    kill_all(&cluster);
    let [first, second] = [0, 1].map(|index| cluster.node(index).listen.clone());
    cluster.move_node(0, &second);
    cluster.move_node(1, &first);
    start(&cluster).await;
    assert_reads(cluster.node(0), 2).await;
}

/// The catalog's quorum needs two nodes that are no seeds, so they must learn each other's address from the seed.
#[tokio::test]
async fn nodes_at_new_addresses_find_each_other_through_a_seed_that_does_not_vote() {
    let _turn = shared_turn().await;
    let mut cluster = plan(4, 3);
    for index in 0..3 {
        cluster.node(index).restart();
    }
    cluster.wait_ready("as founders").await;
    cluster.node(3).restart();
    cluster.wait_ready("with a fourth node").await;
    for node in cluster.nodes() {
        wait_linked(node, &cluster).await;
    }
    write(cluster.node(0), 1).await;

    kill_all(&cluster);
    move_all(&mut cluster, 1);
    let seed = cluster.node(3).listen.clone();
    cluster.use_seeds(&seed);
    start(&cluster).await;
    assert_reads(cluster.node(1), 1).await;
}

#[tokio::test]
async fn older_copy_of_a_directory_is_refused_when_all_addresses_are_new() {
    let _turn = shared_turn().await;
    let mut cluster = plan(3, 3);
    start(&cluster).await;
    let aside = cluster.dir().join("aside");
    kill_all(&cluster);
    copy(&cluster.node(2).data_dir(), &aside);
    // A node that lists the new address of the third has also stored its start.
    move_all(&mut cluster, 3);
    start(&cluster).await;
    write(cluster.node(2), 1).await;

    kill_all(&cluster);
    move_all(&mut cluster, 3);
    let set_back = cluster.node(2);
    fs::remove_dir_all(set_back.data_dir()).expect("removed");
    copy(&aside, &set_back.data_dir());
    cluster.nodes().iter().for_each(|node| node.restart());
    assert_eq!(set_back.wait_exit("as its directory is old").await.code(), Some(1));
    assert!(set_back.last_words().contains("not its newest"), "{}", set_back.last_words());
    cluster.wait_ready("without the copy").await;
    assert_reads(cluster.node(0), 1).await;
}
