//! Requests to hosted actors whose callers leave, and the errors that callers get.

use super::{desk::*, *};
use futures::future::join_all;

const SHORT: Duration = Duration::from_millis(50);

#[tokio::test]
async fn caller_that_leaves_frees_its_place_and_closes_its_port() {
    let log = Log::default();
    let cluster =
        start_at_first(with_desk(three_nodes(&Network::new()), Hosting::on_demand().waiting_max(2), &log)).await;
    for node in [0, 1, 0, 1] {
        let room = desk(&cluster.on_node(node), "room");
        room.ask(vec![]).await.unwrap();
        room.clone().timeout(SHORT).ask(vec![Step::Listen]).await.unwrap_err();
        log.0.lock().clear();
        wait_until("the port closes", PATIENCE, || async {
            room.ask(vec![Step::CountListeners]).await.unwrap();
            log.count("0 listeners") > 0
        })
        .await;
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn actor_that_returns_the_error_of_a_closed_port_keeps_running() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand(), &log).await;
    let begun = begin(&cluster, &log, []).await;
    begun.abort();
    assert!(begun.await.unwrap_err().is_cancelled());
    log.add("go");
    desk(&cluster, "front").ask(vec![]).await.unwrap();
    assert_eq!((log.count("the port is closed"), log.count("front starts")), (1, 1), "{:?}", log.lines());
    cluster.shutdown().await;
}

#[tokio::test]
async fn request_that_times_out_in_the_queue_never_runs_and_tells_are_limited() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand().waiting_max(2), &log).await;
    let begun = begin(&cluster, &log, []).await;
    let front = desk(&cluster, "front");
    let late = front.clone().timeout(SHORT).ask(vec![note("late")]).await.unwrap_err();
    assert_eq!(late.to_string(), "overloaded: the wait for the busy actor desk/front is at its limit");
    front.tell(vec![note("told")]).await.unwrap();
    assert!(front.tell(vec![note("late")]).await.unwrap_err().to_string().contains("`waiting_max`"));
    log.add("go");
    begun.await.unwrap().unwrap();
    cluster.shutdown().await;
    assert_eq!(log.lines()[3..], ["told", "front stops"]);
}

#[tokio::test]
async fn requests_to_which_message_replies_count_against_waiting_max() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand().waiting_max(3), &log).await;
    let begun = begin(&cluster, &log, []).await;
    let front = desk(&cluster, "front");
    let cast = || front.ask(vec![Step::Cast, note("cast")]);
    cast().await.unwrap();
    cast().await.unwrap();
    let full = Unavailable::Overloaded { limit: "`waiting_max` of the actor `desk`".into() };
    assert_eq!(cast().await, Err(full.clone()));
    assert_eq!(front.tell(vec![]).await, Err(full));
    log.add("go");
    begun.await.unwrap().unwrap();
    front.ask(vec![]).await.unwrap();
    assert_eq!(log.count("cast"), 2);
    cast().await.unwrap();
    cluster.shutdown().await;
}

#[tokio::test]
async fn failure_is_named_to_each_request_that_has_begun_on_any_node() {
    let log = Log::default();
    let cluster = start_at_first(with_desk(three_nodes(&Network::new()), Hosting::on_demand(), &log)).await;
    let failed = Err(Unavailable::ActorFailed { key: "desk/front".into(), cause: "on request".into() });
    for node in [0, 1] {
        log.0.lock().clear();
        let front = desk(&cluster.on_node(node), "front");
        let panic = async {
            log.wait_for("listens").await;
            front.ask(vec![Step::Panic]).await
        };
        let (kept, handled) = tokio::join!(front.ask(vec![Step::Listen, note("listens")]), panic);
        assert_eq!((&kept, &handled), (&failed, &failed));
        assert!(handled.is_err_and(|error| error.is_outcome_unknown()));
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn dropped_port_is_an_unknown_outcome_at_the_end_of_the_message() {
    let cluster = one_desk_node(Hosting::on_demand(), &Log::default()).await;
    let front = desk(&cluster, "front").timeout(HOUR);
    let dropped = tokio::time::timeout(PATIENCE, front.ask(vec![Step::DropPort])).await.unwrap();
    assert!(matches!(dropped, Err(Unavailable::OutcomeUnknown { .. })), "{dropped:?}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn actor_that_polls_handles_all_waiting_requests_between_two_polls() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::on_demand(), &log).await;
    let front = desk(&cluster, "front");
    front.ask(vec![Step::Poll]).await.unwrap();
    assert!(join_all((0..20).map(|_| front.ask(vec![note("asked")]))).await.iter().all(Result::is_ok));
    assert!(log.lines().windows(19).any(|lines| lines == ["asked"; 19]), "{:?}", log.lines());
    cluster.shutdown().await;
    assert_eq!(log.count("front stops"), 1);
}

#[tokio::test]
async fn bad_requests_do_not_lengthen_the_pause() {
    let log = Log::default();
    let cluster = one_desk_node(Hosting::always(["main"]).backoff(Duration::from_millis(1), HOUR), &log).await;
    let main = desk(&cluster, "main");
    // A pause that doubled would reach several minutes.
    for _ in 0..20 {
        let error = main.ask(vec![Step::Panic]).await.unwrap_err();
        assert!(matches!(error, Unavailable::ActorFailed { .. }), "{error}");
    }
    main.ask(vec![]).await.unwrap();
    cluster.shutdown().await;
}

#[tokio::test]
async fn failed_start_refuses_requests_with_its_reason() {
    let cluster = one_desk_node(Hosting::on_demand().backoff(HOUR, HOUR), &Log::default()).await;
    let unknown = desk(&cluster, "unknown").timeout(HOUR);
    for error in [unknown.tell(vec![]).await.unwrap_err(), unknown.ask(vec![]).await.unwrap_err()] {
        assert!(error.is_actor_down() && error.to_string().ends_with("it cannot start: no such customer"), "{error}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn owner_with_an_older_build_names_the_rollout() {
    let network = Network::new();
    network.set_next_protocol("old", *quorate_net::transport::PROTOCOLS.start());
    let start = |name: &str, ids: &[&str]| {
        let mut config = Config::for_node(name, "");
        config.node.listen = name.into();
        config.node.seeds = vec!["old".into(), "new".into()];
        config.cluster.shards = 1;
        let storage = Arc::new(quorate_storage::MemoryStorage::new());
        let environment = quorate_runtime::cluster::Environment { storage, network: network.clone(), gossip: None };
        with_desk(Cluster::simulated(config, environment), Hosting::always(ids.to_vec()), &Log::default()).start()
    };
    let (old, new) = tokio::try_join!(start("old", &["a"]), start("new", &["a", "b"])).unwrap();
    tokio::try_join!(old.ready(PATIENCE), new.ready(PATIENCE)).unwrap();
    old.take_shards(HOUR).await.unwrap();
    assert_eq!(desk(&new, "a").ask(vec![]).await.unwrap(), "old");
    desk(&new, "a").tell(vec![]).await.unwrap();
    assert!(desk(&new, "b").ask(vec![]).await.unwrap_err().is_owner_too_old());
    assert!(matches!(desk(&new, "c").ask(vec![]).await, Err(Unavailable::Invalid { .. })));
    assert_eq!(listed(&new, "").await["data"][0]["key"], "desk/a");
    tokio::join!(old.shutdown(), new.shutdown());
}
