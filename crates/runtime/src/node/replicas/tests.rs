//! Replicas keep to their shares of `node.memory_max`.

use super::*;
use crate::{Config, cluster::Cluster};
use bytesize::ByteSize;
use quorate_entity::{Context, Decision, Entity, EntityKey};

const PATIENCE: Duration = Duration::from_secs(20);
const SHARD: GroupId = GroupId(0);

/// Its state is a text of the length that the command names.
struct Text;

impl Entity for Text {
    const TYPE: &'static str = "text";
    type State = String;
    type Command = usize;
    type Event = usize;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &String, length: usize, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![length], ())
    }

    fn evolve(text: &mut String, length: &usize) {
        *text = "x".repeat(*length);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_of_few_large_entities_do_not_stay_in_memory() {
    let small = |config: &mut Config| {
        (config.cluster.shards, config.node.memory_max) = (1, Some(ByteSize::mib(256)));
        config.shard.checkpoint_interval = Duration::from_secs(3600);
    };
    let cluster = Cluster::in_memory(1).entity::<Text>().configure(small).start().await.unwrap();
    assert_eq!(cluster.node().config.storage.cache_bytes_max, ByteSize::mib(48));
    let ids: Vec<String> = (0..20).map(|n| n.to_string()).collect();
    for id in &ids {
        cluster.entity::<Text>(id.as_str()).ask(500_000_usize).await.unwrap();
    }
    let host = cluster.node().router(PATIENCE).await.unwrap().host(SHARD).unwrap();
    host.machine().checkpoint().await.unwrap();
    host.machine().look_mut(|state| {
        ids.iter().for_each(|id| drop(state.encoded_state(&EntityKey::new("text", id.as_str()).unwrap()).unwrap()));
        assert_eq!(state.entities.len(), ids.len());
    });
    let began = std::time::Instant::now();
    // The share is 2,000 entities of 4 KiB.
    while host.machine().look(|state| state.entities.len()) > 16 {
        assert!(began.elapsed() < PATIENCE, "the cache shrinks without a checkpoint");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    cluster.shutdown().await;
}

/// Each command replaces its text.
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

    fn evolve(text: &mut String, new: &String) {
        text.clone_from(new);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn large_commands_wait_for_checkpoints() {
    const SHARDS: u16 = 24;
    let small = |config: &mut Config| {
        (config.cluster.shards, config.node.memory_max) = (SHARDS, Some(ByteSize::mib(256)));
        config.shard.command_timeout = PATIENCE * 2;
    };
    let cluster = Cluster::in_memory(1).entity::<Note>().configure(small).start().await.unwrap();
    let (config, router) = (cluster.config(), cluster.node().router(PATIENCE).await.unwrap());
    let limit = config.backlog_bytes_max(SHARDS, &config.replica_options(SHARDS).0).unwrap();
    let keys = (0..).map(|number| EntityKey::new("note", number.to_string()).unwrap());
    let (cluster, host) = (&cluster, &router.host(SHARD).unwrap());
    let writes = keys.filter(|key| router.group_of(key) == Ok(SHARD)).take(32).map(|key| async move {
        cluster.entity::<Note>(&*key.id).ask("x".repeat(limit / 8)).await.unwrap();
        host.machine().dirty_bytes()
    });
    let most = futures::future::join_all(writes).await.into_iter().max().unwrap();
    assert!(most < limit * 3 / 2, "{most} bytes have waited for a checkpoint");
    cluster.shutdown().await;
}

#[tokio::test]
async fn node_with_too_little_memory_does_not_start() {
    let tiny = |config: &mut Config| config.node.memory_max = Some(ByteSize::mib(100));
    let refused = Cluster::in_memory(1).configure(tiny).start().await.err().unwrap().to_string();
    assert!(refused.contains("node.memory_max") && refused.contains("at least 256MiB"), "{refused}");
}
