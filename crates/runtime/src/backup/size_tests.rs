//! Backups on a disk that gets short, and restores with many requests in flight.

use super::{BackupId, ShardHead};
use crate::{
    backup::restorer::{RestoreChunks, RestoreStep},
    cluster::{Clock, Cluster, Consistency, builder::in_memory_configs, tests::start_node},
    replica::{
        Registry,
        rows::keys,
        transfer::backup::{Declined, Restore, RestoreAnswer, encode_chunk, size_tests::Watched},
    },
    routing::Request,
};
use bytes::Bytes;
use futures::{TryStreamExt as _, future::join_all, stream};
use quorate_entity::{ClusterId, Context, Decision, Entity, GroupId, ShardId};
use quorate_net::transport::memory::Network;
use std::{sync::Arc, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(30);
const DONE: RestoreAnswer = RestoreAnswer::Done;

/// An entity that keeps a text.
struct Note;

impl Entity for Note {
    const TYPE: &'static str = "note";
    type State = String;
    type Command = String;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, text: String, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![text], ())
    }

    fn evolve(state: &mut String, text: &String) {
        state.clone_from(text);
    }
}

async fn start(nodes: usize, shards: u16) -> Cluster {
    let builder = Cluster::in_memory(nodes).entity::<Note>().configure(move |config| config.cluster.shards = shards);
    builder.start().await.expect("starts")
}

async fn take(cluster: &Cluster) -> Vec<Bytes> {
    cluster.backup().await.expect("pinned").into_stream().try_collect().await.expect("whole")
}

async fn restore(cluster: &Cluster, file: &[Bytes]) {
    cluster.restore(stream::iter(file.iter().cloned().map(Ok::<_, String>))).await.expect("restored");
}

async fn ask_first_shard(cluster: &Cluster, ask: impl Request<Response = RestoreAnswer>) -> RestoreAnswer {
    let (router, _) = cluster.way().await.expect("it has joined");
    router.ask_shard(ShardId(0), ask, TIMEOUT).await.expect("it has an owner")
}

async fn begin(cluster: &Cluster, backup: BackupId) -> RestoreAnswer {
    let head = ShardHead { shard: ShardId(0), term: 1, index: 1, effects: 0, timers: 0, origins: Vec::new() };
    ask_first_shard(cluster, RestoreStep { backup, step: Restore::Begin { cluster: ClusterId(1), head } }).await
}

/// Sends a chunk with this number of new rows.
async fn send_chunk(cluster: &Cluster, backup: BackupId, number: u64, rows: u64) -> RestoreAnswer {
    let pairs = (1..=rows).map(|row| (keys::received(GroupId(0), number * rows + row).into_vec(), Bytes::new()));
    let chunks = vec![(number, encode_chunk(&pairs.collect()).expect("encodes"))];
    ask_first_shard(cluster, RestoreChunks { backup, chunks }).await
}

#[tokio::test(flavor = "multi_thread")]
async fn revoked_pin_fails_the_backup_with_its_cause() {
    let storage = Arc::new(Watched::default());
    let reads = storage.reads.clone();
    let config = in_memory_configs(1).swap_remove(0);
    let node = start_node(&Network::new(), config, Registry::default(), storage, Clock::movable().0).await;
    let cluster = Cluster::of(vec![node]);
    cluster.ready(TIMEOUT).await.expect("ready");

    let backup = cluster.backup().await.expect("pinned");
    reads.lock().is_revoked = true;
    let error = backup.into_stream().try_collect::<Vec<_>>().await.expect_err("it breaks off");
    assert!(error.detail.ends_with("has given up the data of shard 0: the disk is nearly full"), "{error}");

    reads.lock().is_revoked = false;
    take(&cluster).await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn owner_proposes_chunks_in_order_when_they_arrive_in_reverse() {
    let cluster = start(3, 1).await;
    let backup = BackupId::random();
    assert_eq!(begin(&cluster, backup).await, DONE);
    let answers = join_all((0..8).rev().map(|number| send_chunk(&cluster, backup, number, 1))).await;
    assert_eq!(answers, [DONE; 8]);
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_unfinished_restore_is_deleted_in_several_requests() {
    let original = start(1, 1).await;
    let file = take(&original).await;
    let cluster = start(1, 1).await;
    let unfinished = BackupId::random();
    assert_eq!(begin(&cluster, unfinished).await, DONE);
    for number in 0..4 {
        assert_eq!(send_chunk(&cluster, unfinished, number, 9000).await, DONE);
    }
    let declined = RestoreAnswer::Declined(Declined::OtherBackup);
    assert_eq!(begin(&cluster, BackupId::random()).await, declined, "one request deletes only a part");
    restore(&cluster, &file).await;
    original.shutdown().await;
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_that_exceeds_the_bytes_in_flight_is_restored_into_any_number_of_shards() {
    const NOTES: usize = 100;
    let text = |number: usize| format!("{number:04}").repeat(10_000);
    let original = start(1, 1).await;
    for number in 0..NOTES {
        original.entity::<Note>(format!("n{number}")).ask(text(number)).await.expect("written");
    }
    let file = take(&original).await;
    original.shutdown().await;
    for shards in [1, 3] {
        let cluster = start(3, shards).await;
        restore(&cluster, &file).await;
        let notes: Vec<_> = (0..NOTES).map(|number| cluster.entity::<Note>(format!("n{number}"))).collect();
        let read = join_all(notes.iter().map(|note| note.state(Consistency::Linearizable))).await;
        for (number, read) in read.into_iter().enumerate() {
            assert!(read.expect("readable").state == text(number), "note {number} in {shards} shards");
        }
        cluster.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn backup_needs_few_requests_for_each_megabyte() {
    const MEGABYTES: usize = 6;
    let cluster = start(1, 1).await;
    for first in (0..MEGABYTES * 100).step_by(50) {
        let notes: Vec<_> = (first..first + 50).map(|number| cluster.entity::<Note>(format!("n{number}"))).collect();
        let written = join_all(notes.iter().map(|note| note.ask("x".repeat(10_000)))).await;
        assert!(written.iter().all(Result::is_ok));
    }
    let backup = cluster.backup().await.expect("pinned");
    let mut download = backup.download();
    let mut batches = Vec::new();
    while let Some((_, parts)) = download.next().await.expect("readable") {
        batches.push(parts);
    }
    let parts = batches.concat();
    assert!(parts.iter().map(|part| part.chunk.len()).sum::<usize>() > MEGABYTES * 1_000_000);
    assert!(parts.len() > 15 * MEGABYTES && batches.len() <= 3 * MEGABYTES, "{} in {}", parts.len(), batches.len());
    cluster.shutdown().await;
}
