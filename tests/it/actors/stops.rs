//! Hosted actors that are busy at a planned stop.

use super::{desk::*, *};
use futures::future::join_all;

async fn three_desk_nodes(hosting: Hosting, log: &Log) -> Cluster {
    start_at_first(with_desk(three_nodes(&Network::new()), hosting, log)).await
}

fn lines_of(log: &Log, is_wanted: impl Fn(&str) -> bool) -> Vec<String> {
    log.lines().into_iter().filter(|line| is_wanted(line)).collect()
}

#[tokio::test]
async fn begun_request_finishes_after_the_hand_over_and_the_others_go_to_the_next_instance() {
    for hosting in [Hosting::on_demand(), Hosting::always(["front", "back"])] {
        let log = Log::default();
        let cluster = three_desk_nodes(hosting, &log).await;
        let other = cluster.on_node(2);
        let begun = begin(&other, &log, [Step::Consult("back".into())]).await;
        let front = desk(&other, "front");
        front.tell(vec![note("told")]).await.unwrap();
        let waiting = join_all((0..5).map(|_| front.ask(vec![note("asked")])));
        let hand_over = async {
            cluster.on_node(1).take_shards(HOUR).await.unwrap();
            other.entity::<Pot>("a").ask(Command::Add(1)).await.unwrap();
            assert_eq!(desk(&other, "back").ask(vec![]).await.unwrap(), "node-2");
            log.add("go");
        };
        let (replies, ()) = tokio::join!(waiting, hand_over);
        assert_eq!(begun.await.unwrap().unwrap(), "node-1");
        assert_eq!(replies, vec![Ok("node-2".to_owned()); 5]);
        let lines = lines_of(&log, |line| !line.starts_with("back") && !line.ends_with("go"));
        assert_eq!(lines[..5], ["front starts", "consulted", "told", "front stops", "front starts"]);
        assert_eq!(lines[5..], ["asked"; 5]);
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn request_finishes_after_a_move_to_more_shards() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand(), &log).await;
    let begun = begin(&cluster, &log, [Step::Consult("back".into())]).await;
    grow(&cluster, 2).await;
    desk(&cluster, "front").tell(vec![note("told")]).await.unwrap();
    log.add("go");
    begun.await.unwrap().unwrap();
    log.wait_for("told").await;
    assert_eq!(lines_of(&log, |line| line.starts_with("front")), ["front starts", "front stops", "front starts"]);
    cluster.shutdown().await;
}

#[tokio::test]
async fn stop_timeout_kills_the_actor_and_its_tells_reach_the_next_instance() {
    let log = Log::default();
    let cluster = three_desk_nodes(Hosting::on_demand().stop_timeout(Duration::from_millis(50)), &log).await;
    let begun = begin(&cluster, &log, []).await;
    for number in 0..3 {
        desk(&cluster, "front").tell(vec![note(number)]).await.unwrap();
    }
    cluster.on_node(1).take_shards(HOUR).await.unwrap();
    assert!(matches!(begun.await.unwrap(), Err(Unavailable::OutcomeUnknown { .. })));
    log.wait_for("2").await;
    assert_eq!(log.lines(), ["front starts", "waits for go", "front starts", "0", "1", "2"]);
    cluster.shutdown().await;
}

#[tokio::test]
async fn last_node_finishes_requests_that_ask_other_actors() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand(), &log).await;
    let begun = begin(&cluster, &log, [Step::Consult("back".into())]).await;
    desk(&cluster, "front").tell(vec![Step::Consult("side".into()), Step::Later(vec![note("own")])]).await.unwrap();
    tokio::join!(biased; cluster.shutdown(), async { log.add("go") });
    begun.await.unwrap().unwrap();
    assert_eq!(["consulted", "own", "front stops"].map(|line| log.count(line)), [2, 1, 1]);
}

#[tokio::test]
async fn requests_behind_a_stop_or_a_panic_reach_the_next_instance_once() {
    let ends = || [Step::Quit, Step::Panic, Step::Later(vec![Step::Quit]), Step::Later(vec![Step::Panic])];
    for (end, is_tell_first) in ends().into_iter().zip([true; 4]).chain(ends().into_iter().zip([false; 4])) {
        let log = Log::default();
        let cluster = one_desk_node(Hosting::on_demand(), &log).await;
        let _begun = begin(&cluster, &log, [end]).await;
        let front = desk(&cluster, "front");
        if is_tell_first {
            front.tell(vec![note("told")]).await.unwrap();
        }
        let (asked, ()) = tokio::join!(biased; front.ask(vec![note("asked")]), async { log.add("go") });
        asked.unwrap();
        let counts = ["front starts", "asked", "told", "the port is closed"].map(|line| log.count(line));
        assert_eq!(counts, [2, 1, usize::from(is_tell_first), 0]);
        cluster.shutdown().await;
    }
}
