//! Restores into a new cluster whose app already runs.

use super::*;
use crate::support::harness::free_ports;
use bytes::Bytes;
use futures::{TryStreamExt, stream};
use quorate::cluster::{
    AskError, FeedError, FeedOptions, FeedSettings, Unavailable,
    backup::{RestoreError, RestoredBackup},
};
use quorate_client::node::Client;
use ractor::{Actor, ActorProcessingErr, ActorRef, RpcReplyPort};
use std::io;

/// A singleton that adds 100 to the pot `a` at its start.
struct Payer(Log);

struct Message(RpcReplyPort<()>);

impl ractor::Message for Message {}

impl Actor for Payer {
    type Msg = Message;
    type State = ();
    type Arguments = Placed;

    async fn pre_start(&self, _: ActorRef<Message>, at: Placed) -> Result<(), ActorProcessingErr> {
        self.0.add("singleton");
        let sum = at.cluster.entity::<Pot>("a").ask(Command::Add(100)).await?;
        self.0.add(format!("paid {sum}"));
        Ok(())
    }

    async fn handle(&self, _: ActorRef<Message>, message: Message, (): &mut ()) -> Result<(), ActorProcessingErr> {
        _ = message.0.send(());
        Ok(())
    }
}

impl Hosted for Payer {
    const NAME: &'static str = "payer";
    type Request = ();
    type Reply = ();

    fn message((): (), reply: RpcReplyPort<()>) -> Message {
        Message(reply)
    }
}

fn with_consumer(builder: Builder, log: &Log) -> Builder {
    let log = log.clone();
    builder.publish::<Pot>().consumer("search", ["pot"], move |_, changes| {
        changes.into_iter().for_each(|change| log.add(format!("{:?} {}", change.kind, change.id)));
        std::future::ready(Ok::<_, String>(()))
    })
}

/// A cluster with a consumer, whose feed has this retention.
async fn start_with_feed(retention: Duration, log: &Log) -> Cluster {
    let cluster = with_consumer(Cluster::in_memory(1), log).start().await.expect("it starts");
    cluster.set_feed(FeedSettings::new(["pot"]).with_retention(retention)).await.expect("the feed is set");
    wait_until("each shard has stored a cursor", PATIENCE, || async {
        let has_cursor = async |shard| {
            let cursor = cluster.inspect("_cursor", &format!("search@{shard}"), NOW).await;
            cursor.is_ok_and(|(status, _)| status.version > 0)
        };
        futures::future::join_all((0..4).map(has_cursor)).await.into_iter().all(|has_it| has_it)
    })
    .await;
    cluster
}

/// A backup with 7 in the pot `a`, with cursors, and with two settings of the feed. The last has a retention of an hour.
async fn backup() -> Vec<Bytes> {
    let cluster = start_with_feed(HOUR * 5, &Log::default()).await;
    cluster.set_feed(FeedSettings::new(["pot"]).with_retention(HOUR)).await.expect("the feed is set");
    cluster.entity::<Pot>("a").ask(Command::Add(7)).await.expect("it adds");
    let parts = cluster.backup().await.expect("a backup").into_stream().try_collect().await.expect("it is whole");
    cluster.shutdown().await;
    parts
}

async fn restore(cluster: &Cluster, parts: &[Bytes]) -> Result<RestoredBackup, RestoreError> {
    cluster.restore(stream::iter(parts.iter().cloned().map(io::Result::Ok))).await
}

async fn retention(cluster: &Cluster) -> Duration {
    cluster.feed_status().await.expect("all shards answer").settings.retention
}

fn awaiting_restore(builder: Builder) -> Builder {
    builder.map_runtime(quorate_runtime::Builder::await_restore)
}

#[tokio::test]
async fn feed_that_is_set_before_a_restore_keeps_its_settings_and_resets_its_cursors() {
    let log = Log::default();
    let cluster = start_with_feed(HOUR * 2, &log).await;
    let before = cluster.feed_status().await.unwrap().parts;
    let unfinished = backup().await;
    let broken_off = restore(&cluster, &unfinished[..unfinished.len() - 1]).await;
    assert!(matches!(broken_off, Err(RestoreError::Damaged(_))), "{broken_off:?}");

    restore(&cluster, &backup().await).await.unwrap();
    assert_eq!(retention(&cluster).await, HOUR * 2);
    for part in before {
        let page = cluster.shard_feed(part.shard).read(&part.newest.unwrap(), FeedOptions::default()).await;
        assert!(matches!(page, Err(FeedError::Reset)), "{page:?}");
    }
    log.wait_for("Snapshot a").await;
    assert_eq!(cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap(), 8);
    log.wait_for("Updated a").await;
    let off = cluster.set_feed(FeedSettings::default()).await.unwrap();
    assert!(off.parts.iter().all(|part| part.newest.is_none()), "{off:?}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn data_beside_the_feed_is_not_overwritten_and_the_refusal_names_the_variable() {
    let log = Log::default();
    let cluster = start_with_feed(HOUR * 2, &log).await;
    cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap();
    let refused = restore(&cluster, &backup().await).await.unwrap_err();
    assert!(matches!(refused, RestoreError::NotEmpty { .. }), "{refused}");
    assert!(refused.to_string().contains("QUORATE_AWAIT_RESTORE=1"), "{refused}");
    assert_eq!(cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap(), 2);
    assert_eq!(retention(&cluster).await, HOUR * 2);
    cluster.shutdown().await;
}

#[tokio::test]
async fn waiting_cluster_runs_its_singleton_service_and_consumer_only_after_the_restore() {
    let log = Log::default();
    let (of_actor, of_service) = (log.clone(), log.clone());
    let builder = with_consumer(Cluster::in_memory(3), &log)
        .actor(Hosting::always(["main"]), move |at| (Payer(of_actor.clone()), at))
        .service(move |cluster| {
            let log = of_service.clone();
            async move { log.add(format!("seeded {:?}", cluster.entity::<Pot>("b").ask(Command::Add(1)).await)) }
        });
    let cluster = awaiting_restore(builder).start().await.unwrap();
    let refused = cluster.entity::<Pot>("a").ask(Command::Add(1)).await;
    assert!(matches!(refused, Err(AskError::Unavailable(Unavailable::Restoring { .. }))), "{refused:?}");
    let unfinished = backup().await;
    restore(&cluster, &unfinished[..unfinished.len() - 1]).await.unwrap_err();
    let backup = backup().await;
    assert_eq!(log.lines(), [""; 0]);

    restore(&cluster, &backup).await.unwrap();
    for line in ["paid 107", "seeded Ok(1)", "Snapshot a"] {
        log.wait_for(line).await;
    }
    assert_eq!(retention(&cluster).await, HOUR);
    cluster.shutdown().await;
}

#[tokio::test]
async fn start_of_a_waiting_node_takes_the_backup_over_http_and_then_frees_the_port() {
    let dir = tempfile::tempdir().unwrap();
    let address = format!("127.0.0.1:{}", free_ports(1)[0]);
    let http = address.clone();
    let builder = Cluster::single_node(dir.path()).configure(move |config| {
        config.node.http.clone_from(&http);
        config.cluster.shards = 2;
    });
    let program = async {
        let cluster = awaiting_restore(builder.publish::<Pot>()).start().await.unwrap();
        assert_eq!(cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap(), 8);
        tokio::net::TcpListener::bind(&address).await.expect("the port is free");
        cluster.shutdown().await;
    };
    let operator = async {
        let client = Client::new(&format!("http://{address}")).unwrap();
        wait_until("the node is ready", PATIENCE, || async {
            client.get("/readyz").await.is_ok_and(|it| it.is_success())
        })
        .await;
        assert_eq!(client.get("/pots/a").await.unwrap().json()["code"], "restoring");
        let status = client.get("/admin/v1/status").await.unwrap().json();
        assert!(status["warnings"].to_string().contains("QUORATE_AWAIT_RESTORE"), "{status}");
        let headers = [("content-type", "application/octet-stream")];
        let body = stream::iter(backup().await.into_iter().map(Ok));
        let restored = client.upload("/admin/v1/restore", &headers, body).await.unwrap();
        assert!(restored.is_success(), "{}", restored.text());
    };
    tokio::join!(program, operator);
}

#[tokio::test]
async fn cluster_that_has_served_does_not_wait_for_a_restore() {
    let dir = tempfile::tempdir().unwrap();
    let builder = || {
        let builder = Cluster::single_node(dir.path()).entity::<Pot>();
        builder.configure(|config| config.node.http = "127.0.0.1:0".into())
    };
    builder().start().await.unwrap().shutdown().await;
    let cluster = awaiting_restore(builder()).start().await.unwrap();
    assert_eq!(cluster.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap(), 1);
    cluster.shutdown().await;
}
