//! Consumers of the feed.

use super::*;
use quorate::cluster::FeedSettings;

/// The consumer fails while the log has more lines `break` than `mend`.
fn with_consumer(log: &Log) -> Builder {
    let log = log.clone();
    let builder = Cluster::in_memory(1).configure(|config| config.cluster.shards = 1).publish::<Pot>();
    builder.consumer("search", ["pot"], move |_, changes| {
        let log = log.clone();
        async move {
            if log.count("break") > log.count("mend") {
                return Err("the index is down");
            }
            if changes.is_reset {
                log.add("reset");
            }
            for change in changes {
                log.add(format!("{:?} {}", change.kind, change.id));
            }
            Ok(())
        }
    })
}

#[tokio::test]
async fn failing_consumer_misses_no_deletion_across_a_move_and_hears_of_a_restore() {
    let log = Log::default();
    let cluster = with_consumer(&log).start().await.unwrap();
    for id in 0..9 {
        cluster.entity::<Pot>(id.to_string()).ask(Command::Add(1)).await.unwrap();
    }
    cluster.set_feed(FeedSettings::new(["pot"])).await.unwrap();
    log.wait_for("Snapshot 8").await;
    cluster.entity::<Pot>("8").ask(Command::Add(1)).await.unwrap();
    log.wait_for("Updated 8").await;
    log.add("break");
    for id in 0..8 {
        cluster.entity::<Pot>(id.to_string()).ask(Command::Delete).await.unwrap();
    }
    grow(&cluster, 4).await;
    log.add("mend");
    for id in 0..8 {
        log.wait_for(&format!("Erased {id}")).await;
    }
    assert_eq!((log.count("reset"), log.count("Snapshot 8")), (0, 1));

    let log = Log::default();
    let restored = with_consumer(&log).start().await.unwrap();
    restored.restore(Box::pin(cluster.backup().await.unwrap().into_stream())).await.unwrap();
    log.wait_for("Snapshot 8").await;
    assert_eq!(log.lines()[0], "reset");
    tokio::join!(cluster.shutdown(), restored.shutdown());
}
