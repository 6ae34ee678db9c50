//! The feed never skips a change silently: through failovers, restores, expiry, and snapshots under writes.

use super::{super::Shop, PATIENCE, items, page, publish, put, refusal, start, texts, to_end, with_documents};
use axum::body::Bytes;
use futures::TryStreamExt as _;
use quorate::{Cluster, Consistency, cluster::Network};
use serde_json::{Value, json};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const HOUR: Duration = Duration::from_secs(3600);

/// The index of the node that owns the only shard.
async fn owner(shop: &Shop) -> usize {
    let found = shop.cluster.inspect("document", "notes:a", Consistency::Linearizable).await;
    let owner = found.expect("a healthy cluster answers").0.owner.expect("a linearizable read has an owner");
    let members = shop.cluster.members();
    let name = &members.iter().find(|member| member.node == owner).expect("the owner is a member").name;
    name.trim_start_matches("node-").parse::<usize>().expect("a node is called node-N") - 1
}

/// Applies items as a consumer does.
fn apply(copy: &mut BTreeMap<String, Value>, items: &[Value]) {
    for item in items {
        let id = item["id"].as_str().expect("an id").to_owned();
        match item["state_version"].is_null() {
            true => copy.remove(&id),
            false => copy.insert(id, item["state"].clone()),
        };
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cursors_of_changes_and_of_a_snapshot_continue_after_a_failover() {
    let network = Network::new();
    let mut shop = start(Cluster::in_memory_over(network.clone(), 3), 3).await;
    publish(&shop, json!({"types": ["document"]})).await;
    for id in ["a", "b", "c"] {
        put(&shop, id, json!(id)).await;
    }
    let (changes, snapshot) = (page(&shop, "limit=1").await, page(&shop, "cursor=snapshot&limit=1").await);
    assert_eq!([texts(items(&changes), "id"), texts(items(&snapshot), "id")], [["notes:a"]; 2]);

    let gone = owner(&shop).await;
    network.isolate(&format!("node-{}", gone + 1));
    shop.routers.swap(0, (gone + 1) % 3);
    let began = Instant::now();
    while shop.get("/v1/feed/0").await_answer().await.status != 200 {
        assert!(began.elapsed() < PATIENCE, "another node takes over");
    }
    put(&shop, "d", json!("d")).await;
    let (rest, _) = to_end(&shop, changes.text("cursor"), "limit=2").await;
    assert_eq!(texts(&rest, "id"), ["notes:b", "notes:c", "notes:d"]);
    let (rest, _) = to_end(&shop, snapshot.text("cursor"), "limit=2").await;
    assert_eq!(texts(&rest, "id"), ["notes:b", "notes:c", "notes:d", "notes:d"]);
    assert_eq!(texts(&rest, "change"), ["snapshot", "snapshot", "snapshot", "updated"]);
    network.heal_all();
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_under_writes_and_the_changes_after_it_give_an_exact_copy() {
    let shop = start(Cluster::in_memory(1), 1).await;
    let mut expected = BTreeMap::new();
    for id in 100..200 {
        put(&shop, &id.to_string(), json!(0)).await;
        expected.insert(format!("notes:{id}"), json!(0));
    }
    shop.stock("cup", 1).await;
    publish(&shop, json!({"types": ["document", "stock"]})).await;
    let (mut copy, mut cursor) = (BTreeMap::new(), "snapshot".to_owned());
    for round in 1..=15 {
        let page = page(&shop, &format!("cursor={cursor}&include=state&limit=10")).await;
        apply(&mut copy, items(&page));
        cursor = page.text("cursor").to_owned();
        // Changes, creations and deletions, both behind the snapshot's position and ahead of it.
        for id in [100 + round, 200 - round, 10 + round, 200 + round] {
            put(&shop, &id.to_string(), json!(round)).await;
            expected.insert(format!("notes:{id}"), json!(round));
        }
        for id in [120 + round, 180 - round] {
            shop.send("DELETE", &format!("/v1/documents/notes/{id}")).await_answer().await.is(200);
            expected.remove(&format!("notes:{id}"));
        }
    }
    apply(&mut copy, &to_end(&shop, &cursor, "include=state").await.0);
    assert_eq!(copy.remove("cup").map(|stock| stock["on_hand"].clone()), Some(json!(1)));
    assert_eq!(copy, expected);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cursor_beyond_the_retention_expires_and_one_at_the_end_does_not() {
    let shop = start(Cluster::in_memory(1), 1).await;
    publish(&shop, json!({"types": ["document"], "retention": "2h"})).await;
    let slow = page(&shop, "cursor=now").await;
    put(&shop, "old", json!(1)).await;
    let (_, at_end) = to_end(&shop, "oldest", "limit=10").await;
    shop.cluster.advance(HOUR).await;
    put(&shop, "young", json!(2)).await;
    let slow = format!("cursor={}&limit=1", slow.text("cursor"));
    assert_eq!(texts(items(&page(&shop, &slow).await), "id"), ["notes:old"]);

    shop.cluster.advance(HOUR * 3 / 2).await;
    let began = Instant::now();
    while shop.get(&format!("/v1/feed/0?{slow}")).await_answer().await.status == 200 {
        assert!(began.elapsed() < PATIENCE, "the old change is deleted");
    }
    assert_eq!(refusal(&shop, &slow).await, (410, "cursor-expired".into()));
    for cursor in ["oldest", at_end.as_str()] {
        assert_eq!(texts(&to_end(&shop, cursor, "limit=10").await.0, "id"), ["notes:young"]);
    }
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lag_is_the_age_of_the_next_change() {
    let shop = with_documents().await;
    put(&shop, "a", json!(1)).await;
    put(&shop, "b", json!(2)).await;
    shop.cluster.advance(HOUR).await;
    assert!(page(&shop, "limit=1").await.body["behind_ms"].as_u64() >= Some(3_500_000));
    assert_eq!(page(&shop, "limit=2").await.body["behind_ms"], 0);
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_keeps_the_settings_and_resets_the_cursors() {
    let with_shards = |shards: u16| Cluster::in_memory(1).configure(move |config| config.cluster.shards = shards);
    let shop = Shop::start_with_work(with_shards(3), 1).await;
    let before = publish(&shop, json!({"types": ["document"], "retention": "1d"})).await;
    for id in ["a", "b", "c", "d"] {
        put(&shop, id, json!(id)).await;
    }
    let file: Vec<Bytes> =
        shop.cluster.backup().await.expect("a cut").into_stream().try_collect().await.expect("whole");
    shop.stop().await;

    for shards in [3, 1] {
        let shop = Shop::start_with_work(with_shards(shards), 1).await;
        let pieces = futures::stream::iter(file.iter().cloned().map(Ok::<_, String>).collect::<Vec<_>>());
        shop.cluster.restore(pieces).await.expect("restored");
        for part in 0..3_usize {
            let cursor = before["parts"][part]["newest"].as_str().expect("a cursor");
            let (status, code, _) = shop.get(&format!("/v1/feed/{part}?cursor={cursor}")).problem().await;
            assert_eq!((status, code.as_str()), (410, "feed-reset"), "part {part} of {shards}");
        }
        let mut copy = BTreeMap::new();
        for part in 0..shards {
            let page = shop.get(&format!("/v1/feed/{part}?cursor=snapshot&include=state")).await_answer().await.is(200);
            apply(&mut copy, items(&page));
        }
        assert_eq!(copy.into_values().collect::<Vec<_>>(), ["a", "b", "c", "d"]);
        assert_eq!(shop.get("/v1/feed").await_answer().await.is(200).text("retention"), "1d");
        shop.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn added_type_resets_only_the_reads_that_would_miss_its_entities() {
    let shop = with_documents().await;
    let cursor = format!("cursor={}", page(&shop, "cursor=snapshot").await.text("cursor"));
    publish(&shop, json!({"types": ["document"], "retention": "1h"})).await;
    page(&shop, &cursor).await;
    publish(&shop, json!({"types": ["document", "stock"]})).await;
    page(&shop, &format!("{cursor}&types=document")).await;
    for query in [cursor.clone(), format!("{cursor}&types=stock")] {
        assert_eq!(refusal(&shop, &query).await, (410, "feed-reset".into()), "{query}");
    }
    shop.stop().await;
}
