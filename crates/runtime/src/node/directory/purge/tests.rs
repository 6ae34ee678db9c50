//! An idle node purges by its clock.

use super::*;
use crate::{Config, clock::Clock, cluster::Cluster, request::Consistency};
use bytesize::ByteSize;
use quorate_entity::{Context, Decision, Effect, Entity};
use quorate_storage::{__private::lz4, StateEngine};
use std::{
    fs,
    path::{Path, PathBuf},
};

const MARK: &str = "12 Marked Street";
const PATIENCE: Duration = Duration::from_secs(60);
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

/// Keeps only its last text.
struct Note;

impl Entity for Note {
    const TYPE: &'static str = "note";
    type State = String;
    type Command = String;
    type Event = String;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, text: String, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![text], ()).with(Effect::forget_history())
    }

    fn evolve(state: &mut String, text: &String) {
        state.clone_from(text);
    }
}

async fn start(dir: &Path, state_engine: StateEngine, clock: Clock) -> Cluster {
    let configure = move |config: &mut Config| {
        (config.storage.state_engine, config.cluster.shards) = (state_engine, 2);
        (config.storage.segment_bytes, config.storage.reserve_bytes) = (ByteSize::mib(1), ByteSize::b(0));
    };
    Cluster::single_node(dir).entity::<Note>().clock(clock).configure(configure).start().await.unwrap()
}

/// Writes the mark into the journal and the state store, and overwrites it.
async fn mark_and_redact(cluster: &Cluster, dir: &Path) {
    let note = cluster.entity::<Note>("note");
    note.ask(MARK.to_owned()).await.unwrap();
    for host in cluster.node().roster.hosts() {
        crate::replication::Machine::checkpoint(host.machine()).await.unwrap();
    }
    note.ask("redacted".to_owned()).await.unwrap();
    let found = marked_files(dir);
    let in_journal = found.iter().filter(|path| path.starts_with(dir.join("journal"))).count();
    assert!(in_journal > 0 && found.len() > in_journal, "{found:?}");
}

fn marked_files(dir: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let search = |path: PathBuf| match path.is_dir() {
        true => marked_files(&path),
        false => Vec::from_iter(fs::read(&path).is_ok_and(|bytes| is_marked(&bytes)).then_some(path)),
    };
    paths.flat_map(search).collect()
}

fn is_marked(bytes: &[u8]) -> bool {
    let is_in_frame = |at: usize| {
        let mut plain = Vec::new();
        // Other bytes follow the frame.
        let _ = zstd::stream::copy_decode(&bytes[at..], &mut plain);
        is_marked(&plain)
    };
    let mut lz4_frames =
        (0..bytes.len()).filter(|at| bytes[*at] == b'Q').filter_map(|at| lz4::decompress(&bytes[at..]));
    String::from_utf8_lossy(bytes).contains(MARK)
        || lz4_frames.any(|plain| is_marked(&plain))
        || (0..bytes.len())
            .filter(|at| bytes[*at] == ZSTD_MAGIC[0] && bytes[*at..].starts_with(&ZSTD_MAGIC))
            .any(is_in_frame)
}

async fn assert_purged(cluster: &Cluster, dir: &Path) {
    let stored = || {
        cluster
            .node()
            .directory
            .storage
            .get(KEY)
            .unwrap()
            .map(|bytes| u64::from_be_bytes(bytes[..].try_into().unwrap()))
    };
    let is_recent = || stored().is_some_and(|began_ms| cluster.now_ms().abs_diff(began_ms) < millis(PATIENCE));
    wait_until(Instant::now() + PATIENCE, is_recent).await;
    assert_eq!(marked_files(dir), Vec::<PathBuf>::new());
    assert_eq!(cluster.entity::<Note>("note").state(Consistency::Linearizable).await.unwrap().state, "redacted");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_shards_of_a_move_leave_the_state_and_only_sled_needs_a_purge_for_that() {
    for engine in [StateEngine::Runs, StateEngine::Sled] {
        let (dir, (clock, hand)) = (tempfile::tempdir().unwrap(), Clock::movable());
        let cluster = start(dir.path(), engine, clock).await;
        mark_and_redact(&cluster, dir.path()).await;
        let storage = cluster.node().directory.storage.clone();
        let last_purge = storage.get(KEY).unwrap();
        cluster.grow(4).await.unwrap();
        let is_marked = || marked_files(dir.path()).iter().any(|path| !path.starts_with(dir.path().join("journal")));
        let has_purged = || storage.get(KEY).unwrap() != last_purge;
        let is_done = || !is_marked() && has_purged() == (engine == StateEngine::Sled);
        wait_until(Instant::now() + PATIENCE, || {
            hand.advance(Duration::from_secs(1));
            is_done()
        })
        .await;
        assert!(is_done(), "{engine}");
        assert_eq!(cluster.entity::<Note>("note").state(Consistency::Linearizable).await.unwrap().state, "redacted");
        cluster.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overwritten_text_leaves_all_files_in_time_also_if_the_node_was_stopped() {
    let purge_after = Options::default().purge_after;
    for engine in [StateEngine::Runs, StateEngine::Sled] {
        let (dir, (clock, hand)) = (tempfile::tempdir().unwrap(), Clock::movable());
        let cluster = start(dir.path(), engine, clock.clone()).await;
        mark_and_redact(&cluster, dir.path()).await;
        hand.advance(purge_after);
        assert_purged(&cluster, dir.path()).await;

        mark_and_redact(&cluster, dir.path()).await;
        cluster.shutdown().await;
        hand.advance(purge_after);
        let cluster = start(dir.path(), engine, clock).await;
        assert_purged(&cluster, dir.path()).await;
        cluster.shutdown().await;
    }
}
