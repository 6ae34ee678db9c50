//! Membership changes: shards move to nodes that join, and away from nodes that leave.

use crate::{
    audit::audit_on,
    harness::{Cluster, Node, PATIENCE, SHORT_SUSPICION, run, shared_turn, wait_until},
    shop::{self, Load},
};
use serde_json::{Value, json};
use std::fs;

/// Frequent checkpoints and short log retention, so that an empty node needs a snapshot.
const SHORT_LOG: [&str; 4] = ["--set", "shard.checkpoint_interval=500ms", "--set", "replication.entries_kept=1"];

async fn names(node: &Node) -> Vec<String> {
    let members = node.http_get("/admin/v1/members").await.json();
    let name = |member: &Value| member["name"].as_str().expect("a name").to_owned();
    members["data"].as_array().expect("members").iter().map(name).collect()
}

fn ids(value: &Value) -> Vec<u64> {
    value.as_array().map(|ids| ids.iter().filter_map(Value::as_u64).collect()).unwrap_or_default()
}

/// A shard whose placement matches the catalog.
pub struct Settled {
    pub replicas: Vec<u64>,
    pub owner: u64,
}

/// All shards, as the node sees them. Returns `None` while a shard's owner is not one of its replicas, or a local
/// replica reports different voters.
pub async fn settled(node: &Node) -> Option<Vec<Settled>> {
    let shards = node.get("/admin/v1/shards").await.ok()?.json()["data"].as_array()?.clone();
    let settled = |shard: &Value| {
        let (replicas, voters, owner) = (ids(&shard["replicas"]), ids(&shard["voters"]), shard["owner"].as_u64()?);
        let is_settled = (voters.is_empty() || voters == replicas) && replicas.contains(&owner);
        is_settled.then_some(Settled { replicas, owner })
    };
    shards.iter().map(settled).collect::<Option<Vec<_>>>().filter(|shards| !shards.is_empty())
}

/// Waits until every shard has `replicas` replicas and an owner, all among the nodes `on`. Each of these nodes must own
/// a shard, and every replica must know the voters.
pub async fn wait_settled(node: &Node, on: &[u64], replicas: usize) {
    let reason = format!("all shards are on {replicas} of the nodes {on:?}, as {} sees it", node.name);
    wait_until(&reason, PATIENCE, || async {
        let Some(shards) = settled(node).await else { return false };
        let is_wanted = |shard: &Settled| {
            shard.replicas.len() == replicas && shard.replicas.iter().all(|replica| on.contains(replica))
        };
        let owns = |node: &u64| shards.iter().any(|shard| shard.owner == *node);
        shards.iter().all(is_wanted) && on.iter().all(owns)
    })
    .await;
}

#[tokio::test]
async fn a_node_that_joins_takes_its_share_and_one_that_leaves_gives_its_own_away_under_load() {
    let _turn = shared_turn().await;
    let cluster = Cluster::plan(4, &SHORT_LOG);
    cluster.nodes()[..3].iter().for_each(Node::restart);
    cluster.wait_ready("before the fourth").await;
    shop::stock_up(cluster.node(1)).await;
    let load = Load::start(&cluster, "members", 8);
    load.wait_more(50, "with three nodes").await;

    cluster.node(3).restart();
    cluster.node(3).wait_ready("with replicas that vote").await;
    for node in cluster.nodes() {
        wait_settled(node, &[1, 2, 3, 4], 3).await;
    }
    load.wait_more(50, "with four nodes").await;

    // The request works through another node, and is idempotent.
    let leave =
        async || cluster.node(2).post("/admin/v1/members/n1/leave", &json!({}), &[("idempotency-key", "go")]).await;
    let answer = leave().await;
    assert_eq!((answer.status, answer.json()), (202, json!({"name": "n1", "leaving": true})), "{}", answer.text());
    assert_eq!(leave().await.header("idempotent-replayed"), Some("true"));
    let status = cluster.node(0).wait_exit("once its shards are elsewhere").await;
    assert!(status.success(), "{status}: {}", cluster.node(0).last_words());
    for node in &cluster.nodes()[1..] {
        wait_settled(node, &[2, 3, 4], 3).await;
        let is_struck_off = || async { names(node).await == ["n2", "n3", "n4"] };
        wait_until(&format!("{} knows that n1 has left", node.name), PATIENCE, is_struck_off).await;
    }
    load.wait_more(50, "without the first").await;
    cluster.node(0).restart();
    assert_eq!(cluster.node(0).wait_exit("as it is no member").await.code(), Some(1));
    assert!(cluster.node(0).log_text().contains("not a member of the cluster any more"));

    // Three voters remain, so the cluster tolerates one failure.
    cluster.node(1).kill9();
    load.wait_more(50, "with two of the three that are left").await;
    cluster.node(1).restart();
    cluster.node(1).wait_ready("again").await;
    let placed = load.finish().await;
    audit_on(&cluster.nodes()[1..], &placed).await;

    // Restart all nodes from their disks.
    cluster.nodes()[1..].iter().for_each(|node| node.kill9());
    cluster.nodes()[1..].iter().for_each(Node::restart);
    for node in &cluster.nodes()[1..] {
        node.wait_ready("after all had died").await;
    }
    audit_on(&cluster.nodes()[1..], &placed).await;
}

#[tokio::test]
async fn owners_that_die_while_shards_move_lose_nothing_and_hold_nothing_up() {
    let _turn = shared_turn().await;
    let cluster = Cluster::plan(4, &[&SHORT_LOG[..], &SHORT_SUSPICION].concat());
    cluster.nodes()[..3].iter().for_each(Node::restart);
    cluster.wait_ready("before the fourth").await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "moving", 8);
    load.wait_more(50, "with three nodes").await;

    cluster.node(3).restart();
    wait_until("the fourth is a member", PATIENCE, || async { names(cluster.node(0)).await.len() == 4 }).await;
    cluster.node(1).kill9();
    load.wait_more(50, "with a node dead and shards on the move").await;
    cluster.node(0).wait_down(cluster.node(1)).await;
    cluster.node(1).restart();
    for node in cluster.nodes() {
        wait_settled(node, &[1, 2, 3, 4], 3).await;
    }

    let answer = cluster.node(2).post("/admin/v1/members/n1/leave", &json!({}), &[]).await;
    assert_eq!(answer.status, 202, "{}", answer.text());
    cluster.node(2).kill9();
    load.wait_more(50, "with another one dead, and one on its way out").await;
    cluster.node(1).wait_down(cluster.node(2)).await;
    cluster.node(2).restart();
    assert!(cluster.node(0).wait_exit("once its shards are elsewhere").await.success());
    for node in &cluster.nodes()[1..] {
        node.wait_ready("in the end").await;
        wait_settled(node, &[2, 3, 4], 3).await;
    }
    let placed = load.finish().await;
    audit_on(&cluster.nodes()[1..], &placed).await;
}

#[tokio::test]
async fn a_node_that_is_stopped_for_long_is_replaced_by_others_and_gets_its_share_back() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(4, &[["--set", "cluster.replace_after=2s"], SHORT_SUSPICION].concat()).await;
    shop::stock_up(cluster.node(0)).await;
    let load = Load::start(&cluster, "stopped", 4);
    load.wait_more(20, "with four nodes").await;
    assert!(cluster.node(3).terminate().await.success());
    for node in &cluster.nodes()[..3] {
        wait_settled(node, &[1, 2, 3], 3).await;
    }
    let members = cluster.node(0).http_get("/admin/v1/members").await.json();
    assert_eq!((&members["data"][3]["name"], &members["data"][3]["away"]), (&json!("n4"), &json!(true)));

    // With three nodes left, no spare can replace the next one that fails, but two are a quorum.
    cluster.node(0).kill9();
    cluster.node(1).wait_down(cluster.node(0)).await;
    load.wait_more(50, "with two of the three that hold everything").await;
    for node in [cluster.node(0), cluster.node(3)] {
        node.restart();
        node.wait_ready("again").await;
    }
    for node in cluster.nodes() {
        wait_settled(node, &[1, 2, 3, 4], 3).await;
    }
    let placed = load.finish().await;
    audit_on(cluster.nodes(), &placed).await;
}

#[tokio::test]
async fn a_member_that_leaves_while_another_is_down_waits_for_it_and_holds_nobody_up() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start_with(3, &SHORT_SUSPICION).await;
    shop::stock_up(cluster.node(1)).await;
    let load = Load::start(&cluster, "waiting", 4);
    load.wait_more(20, "with three nodes").await;
    cluster.node(0).kill9();
    let answer = cluster.node(1).post("/admin/v1/members/n3/leave", &json!({}), &[]).await;
    assert_eq!(answer.status, 202, "{}", answer.text());
    // The two remaining nodes would both be needed for a quorum, and one of them is down.
    cluster.node(1).wait_down(cluster.node(0)).await;
    load.wait_more(50, "with one dead and one that would like to leave").await;
    assert_eq!(names(cluster.node(1)).await, ["n1", "n2", "n3"]);
    cluster.node(0).restart();
    assert!(cluster.node(2).wait_exit("now that the first is back").await.success());
    for node in &cluster.nodes()[..2] {
        wait_settled(node, &[1, 2], 2).await;
    }
    let placed = load.finish().await;
    audit_on(&cluster.nodes()[..2], &placed).await;
}

#[tokio::test]
async fn a_node_that_joins_while_a_member_is_down_does_not_wait_for_an_upgrade() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    cluster.node(2).kill9();
    let added = cluster.another("n4");
    added.restart();
    added.wait_ready("while n3 is down").await;
    let has_newest_format =
        || async { added.http_get("/admin/v1/status").await.json()["format"] == quorate_storage::FORMAT };
    wait_until("n4 knows the common version", PATIENCE, has_newest_format).await;
    let answer = added.put("/v1/workflows/fulfil/first", &json!({"input": 1})).await;
    assert_eq!(answer.status, 201, "{}", answer.text());
}

#[tokio::test]
async fn a_dead_member_is_removed_and_told_so_when_it_comes_back() {
    let _turn = shared_turn().await;
    let cluster = Cluster::start(3).await;
    shop::stock_up(cluster.node(0)).await;
    let (dead, url) = (cluster.node(2), cluster.node(0).url.as_str());
    dead.kill9();
    let output = run(&["remove", "n3", "--url", url]).await;
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && said.contains("n3 has left"),
        "{said}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    for node in &cluster.nodes()[..2] {
        wait_settled(node, &[1, 2], 2).await;
    }
    let output = run(&["remove", "n3", "--url", url]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("not-found"));

    dead.restart();
    assert_eq!(dead.wait_exit("as it is no member").await.code(), Some(1));
    assert!(dead.log_text().contains("n3 is not a member of the cluster any more"), "{}", dead.last_words());
    fs::remove_dir_all(dead.data_dir()).expect("emptied");
    dead.restart();
    dead.wait_ready("as a new member").await;
    for node in cluster.nodes() {
        wait_settled(node, &[1, 2, 4], 3).await;
    }

    // `leave` applies to the node at the URL. The last two nodes cannot both leave.
    let output = run(&["leave", "--url", &cluster.node(1).url, "--json"]).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert_eq!(serde_json::from_slice::<Value>(&output.stdout).expect("JSON"), json!({"name": "n2", "left": true}));
    assert!(cluster.node(1).wait_exit("by itself").await.success());
    let output = run(&["leave", "--url", url]).await;
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    assert!(cluster.node(0).wait_exit("by itself").await.success());
    wait_settled(dead, &[4], 1).await;
    let output = run(&["leave", "--url", &dead.url]).await;
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("last member"));
    let mug = dead.http_get("/v1/inventory/mug").await;
    assert_eq!(mug.json()["on_hand"], 100_000, "nothing is lost on the way: {}", mug.text());
}
