//! Nodes refuse to run on a stale or duplicate copy of a data directory.

use crate::{
    audit::audit,
    harness::{Cluster, Node, PATIENCE, copy, shared_turn, wait_until},
    shop::{self, Load},
};
use serde_json::Value;
use std::fs;

/// Takes a point-in-time copy of a running node's directory.
fn copy_live(node: &Node, to: &std::path::Path) {
    node.pause();
    copy(&node.data_dir(), to);
    node.resume();
}

/// Replaces the directory of a stopped node with a copy.
fn set_back(node: &Node, to: &std::path::Path) {
    fs::remove_dir_all(node.data_dir()).expect("removed");
    copy(to, &node.data_dir());
}

async fn assert_refused(node: &Node, words: &[&str]) {
    assert_eq!(node.wait_exit("as its directory is a copy").await.code(), Some(1));
    let log = node.log_text();
    let last = log.lines().last().expect("a reason");
    assert!(last.starts_with("error: ") && last.contains(&node.data_dir().display().to_string()), "{last}");
    for word in words {
        assert!(last.contains(word), "{word:?} is missing: {last}");
    }
}

async fn member(node: &Node, name: &str) -> Value {
    let members = node.http_get("/admin/v1/members").await.json();
    let members = members["data"].as_array().cloned().unwrap_or_default();
    members.into_iter().find(|member| member["name"] == name).unwrap_or_else(|| panic!("{name} is no member"))
}

/// The member after its first restart. A node's list follows the catalog once a second, also on a node that is ready.
async fn restarted_member(node: &Node, name: &str) -> Value {
    let is_listed = || async { member(node, name).await["incarnation"] != 1 };
    wait_until(&format!("{} lists the restart of {name}", node.name), PATIENCE, is_listed).await;
    member(node, name).await
}

#[tokio::test]
async fn a_copied_directory_is_refused_next_to_the_original_which_goes_on() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "copied", 4);
    load.wait_more(20, "before the copy").await;
    let original = cluster.node(2);
    let twin = cluster.another("n3");
    copy_live(original, &twin.data_dir());
    twin.restart();
    assert_refused(&twin, &["n3 runs already", &original.listen, "stop that process"]).await;
    assert_eq!(member(cluster.node(0), "n3").await["address"], original.listen, "nobody was told another one");
    load.wait_more(20, "with the original").await;

    // A killed node can restart: it does not count as its own duplicate.
    original.kill9();
    original.restart();
    original.wait_ready("after its death").await;
    assert_eq!(restarted_member(original, "n3").await["incarnation"], 2);
    audit(&cluster, &load.finish().await).await;
}

#[tokio::test]
async fn a_directory_that_was_set_back_is_refused_and_returns_with_replace() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "set-back", 4);
    load.wait_more(20, "before the copy").await;
    let (node, aside) = (cluster.node(2), cluster.dir().join("aside"));
    node.kill9();
    copy(&node.data_dir(), &aside);
    node.restart();
    node.wait_ready("after the copy was taken").await;
    load.wait_more(50, "that the copy does not have").await;
    assert!(node.terminate().await.success());
    set_back(node, &aside);
    for attempt in 0..2 {
        node.restart();
        assert_refused(node, &["not its newest", "number 1", "--replace"]).await;
        assert!(attempt == 0 || member(cluster.node(0), "n3").await["linked"] == false);
    }

    node.restart_with(&["--replace"]);
    node.wait_ready("filled again from the others").await;
    assert_eq!(member(node, "n3").await["node"], 4);
    cluster.node(0).kill9();
    load.wait_more(20, "with the new one as one of two").await;
    cluster.node(0).restart();
    cluster.node(0).wait_ready("again").await;
    audit(&cluster, &load.finish().await).await;
}

#[tokio::test]
async fn a_copy_that_was_taken_since_the_last_start_is_told_by_what_the_node_acknowledged() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "same-run", 4);
    load.wait_more(20, "before the copy").await;
    let (node, aside) = (cluster.node(2), cluster.dir().join("aside"));
    copy_live(node, &aside);
    load.wait_more(50, "that the copy does not have").await;
    node.kill9();
    set_back(node, &aside);
    node.restart();
    assert_refused(node, &["not its newest", "has acknowledged entry", "--replace"]).await;
    load.wait_more(20, "without it").await;
    node.restart_with(&["--replace"]);
    node.wait_ready("filled again from the others").await;
    audit(&cluster, &load.finish().await).await;
}

#[tokio::test]
async fn of_two_processes_of_one_node_the_older_one_ends() {
    let _turn = shared_turn().await;
    // The links to the original break during the twin's second round of questions. That round ends late.
    let cluster = Cluster::start_with(3, &["--set", "transport.dead_after=1500ms"]).await;
    shop::stock_up(cluster.node(0)).await;
    let original = cluster.node(2);
    let twin = cluster.another("n3");
    original.pause();
    copy(&original.data_dir(), &twin.data_dir());
    twin.restart_with(&["--set", "transport.dead_after=1s"]);
    twin.wait_ready("as nobody hears the original").await;
    original.resume();
    assert_refused(original, &["not its newest"]).await;
    let load = Load::start(&cluster, "two", 4);
    load.wait_more(20, "with the newer process").await;
    load.finish().await;
    assert_eq!(restarted_member(cluster.node(0), "n3").await["address"], twin.listen);
}
