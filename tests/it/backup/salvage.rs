//! Salvages a node whose shards end at different moments, as those of a follower can.

use super::{
    ACCOUNTS, Account, Command, OPENED_WITH, PATIENCE, account, bank, open_accounts, put, settled, with_shards,
};
use quorate::{
    Cluster,
    cluster::{
        Consistency,
        backup::{SalvageError, SalvagedShard},
    },
};
use quorate_entity::{GroupId, ShardId};
use quorate_storage::{DiskStorage, Error, Options, Storage, Write};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};

const SHARDS: u16 = 4;
const TOTAL: i64 = OPENED_WITH * ACCOUNTS as i64;

/// The accounts of a sender and of a receiver in another shard.
fn accounts() -> [String; 2] {
    let other = (1..ACCOUNTS).map(account).find(|id| shard(id) != shard(&account(0)));
    [account(0), other.expect("another shard")]
}

fn shard(id: &str) -> ShardId {
    ShardId::of(id, SHARDS)
}

async fn transfer(cluster: &Cluster) -> i64 {
    let [from, to] = accounts();
    cluster.entity::<Account>(from).ask(Command::Send { to, amount: 5 }).await.expect("sent");
    settled(cluster, 1).await
}

/// Makes one transfer, removes it from the log of the shard of `lagging`, and restores the salvaged directory.
async fn salvage_after_transfer(lagging: Option<&str>, new_shards: u16) -> (Vec<SalvagedShard>, Cluster) {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("data");
    let builder = with_shards(bank(Cluster::single_node(&data), &Arc::default()), SHARDS);
    let builder = builder.configure(|config| config.shard.checkpoint_interval = Duration::from_secs(600));
    let cluster = builder.start().await.expect("starts");
    open_accounts(&cluster).await;
    let mut truncate = None;
    if let Some(id) = lagging {
        let (status, _) = cluster.inspect("account", id, Consistency::Linearizable).await.expect("it answers");
        truncate = Some(Write::Truncate { group: GroupId(status.shard.0), from: status.applied_index + 1 });
    }
    assert_eq!(transfer(&cluster).await, TOTAL);
    cluster.shutdown().await;
    drop(cluster);

    let began = Instant::now();
    let storage: Box<dyn Storage> = loop {
        match DiskStorage::open(&data, &Options::default()) {
            Err(Error::InUse { .. }) if began.elapsed() < PATIENCE => {
                tokio::time::sleep(Duration::from_millis(10)).await
            }
            opened => break Box::new(opened.expect("it opens")),
        }
    };
    if let Some(truncate) = truncate {
        storage.write(truncate).await.expect("truncated");
    }
    drop(storage);

    // The type of the accounts is not registered.
    let salvage = Cluster::in_memory(1).salvage(&data, dir.path()).expect("salvaged");
    let mut file = Vec::<u8>::new();
    let written = salvage.write(|bytes| {
        file.extend(bytes);
        Ok::<_, SalvageError>(())
    });
    written.expect("written");
    let into = with_shards(bank(Cluster::in_memory(1), &Arc::default()), new_shards).start().await.expect("starts");
    put(&into, &file).await.expect("restored");
    (salvage.shards().to_vec(), into)
}

/// The shards that are behind, and those with unconfirmed tells.
fn findings(shards: &[SalvagedShard]) -> [Vec<ShardId>; 2] {
    let with = |has: fn(&SalvagedShard) -> bool| shards.iter().filter(|of| has(of)).map(|of| of.shard).collect();
    [with(|shard| shard.is_behind), with(|shard| shard.unconfirmed_tells > 0)]
}

#[tokio::test(flavor = "multi_thread")]
async fn log_behind_the_checkpoint_is_salvaged() {
    let (shards, into) = salvage_after_transfer(None, SHARDS).await;
    assert!(shards.iter().all(|shard| shard.replayed_entries > 0), "{shards:?}");
    assert_eq!(findings(&shards), [vec![], vec![]]);
    assert_eq!((settled(&into, 1).await, super::balances(&into).await[0]), (TOTAL, OPENED_WITH - 5));
}

#[tokio::test(flavor = "multi_thread")]
async fn tell_that_its_receiver_lacks_becomes_a_dead_letter() {
    let [from, to] = accounts();
    for new_shards in [SHARDS, 3] {
        let (shards, into) = salvage_after_transfer(Some(&to), new_shards).await;
        assert_eq!(findings(&shards), [vec![], vec![shard(&from)]]);
        assert_eq!(settled(&into, 1).await, TOTAL - 5);
        let letters = into.dead_letters(None, 10).await.expect("listed").data;
        assert_eq!(letters.len(), 1);
        into.retry_dead_letter(letters[0].id, None).await.expect("retried");
        assert_eq!(settled(&into, 1).await, TOTAL);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn sender_that_is_behind_is_named_and_its_new_tells_arrive() {
    let [from, _] = accounts();
    let (shards, into) = salvage_after_transfer(Some(&from), SHARDS).await;
    assert_eq!(findings(&shards), [vec![shard(&from)], vec![]]);
    assert_eq!(settled(&into, 1).await, TOTAL + 5, "the receiver has the transfer, and the sender does not");
    assert_eq!(transfer(&into).await, TOTAL + 5, "the next transfer is not taken for a duplicate");
}
