//! Entities in Rust that start workflows and tell actors.

use super::*;
use quorate::{
    testing::World,
    work::runs::{signal_workflow, start_workflow, tell_actor},
};
use quorate_work::runs::Run;

/// Starts the workflow of the order in its command, signals it, and tells a cart.
struct Checkout;

impl Entity for Checkout {
    const TYPE: &'static str = "checkout";
    type State = ();
    type Command = u64;
    type Event = ();
    type Reply = ();
    type Rejection = String;

    fn decide((): &(), order: u64, _: &Context<'_>) -> Decision<Self> {
        let effects = [
            start_workflow("flow", "1", &order),
            signal_workflow("flow", "1", "paid", &order),
            tell_actor("cart", "alice", "clear", &(order, "paid")),
        ];
        Decision::reply(()).with_all(effects.map(|effect| effect.expect("valid names")))
    }

    fn evolve((): &mut (), (): &()) {}
}

/// An entity type with the name of that of workflows and actors.
struct OwnRun;

impl Entity for OwnRun {
    const TYPE: &'static str = "run";
    type State = ();
    type Command = u64;
    type Event = ();
    type Reply = u64;
    type Rejection = String;

    fn decide((): &(), laps: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![()], laps)
    }

    fn evolve((): &mut (), (): &()) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn program_keeps_its_own_entity_type_run() {
    let shop = Shop::start_on(Cluster::in_memory(1).app(quorate::work::Work::new()).entity::<OwnRun>(), 1).await;
    shop.cluster.entity::<OwnRun>("w:flow:1").ask(7_u64).await.expect("accepted");
    assert_eq!(put(&shop, FLOW, json!({})).await.is(404).text("code"), "route-not-found");
    enqueue(&shop, json!({"queue": "mail", "payload": 1})).await;
    shop.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entity_starts_a_workflow_and_tells_an_actor() {
    let shop = start_on(Cluster::in_memory(1).entity::<Checkout>(), 1).await;
    shop.cluster.entity::<Checkout>("1").ask(7_u64).await.expect("accepted");
    shop.wait_until(FLOW, "it has the signal", |run| run["unread_signals"] == 1).await;
    assert_eq!(take(&shop, "flow").await.run["input"], 7);
    assert_eq!(take(&shop, "cart").await.run["messages"][0]["args"], json!([7, "paid"]));

    shop.cluster.entity::<Checkout>("1").ask(8_u64).await.expect("accepted");
    let letters =
        shop.wait_until("/admin/v1/dead-letters", "the start is refused", |page| page["data"] != json!([])).await;
    assert!(letters.to_string().contains("another input"), "{letters}");
    shop.stop().await;
}

#[test]
fn runs_take_tells_in_any_order_of_senders_and_their_histories_give_their_states() {
    for seed in 0..20 {
        let mut world = World::new(seed).entity::<Checkout>().entity::<Run>().delay_tells(Duration::from_secs(1));
        for checkout in ["1", "2", "3"] {
            world.ask::<Checkout>(checkout, 7_u64).expect("accepted");
        }
        world.run_until_idle();
        let state = |id: &str| serde_json::to_value(world.state::<Run>(id)).expect("JSON");
        assert_eq!(state("w:flow:1")["workflow"]["unread"], 3, "seed {seed}");
        assert_eq!(state("a:cart:alice")["actor"]["received"], 3, "seed {seed}");
        world.check_histories();
    }
}

#[test]
fn wrong_names_and_values_make_no_effect() {
    let error = |effect: Result<Effect, quorate::work::runs::Invalid>| effect.expect_err("invalid").to_string();
    assert!(error(start_workflow("a b", "1", &())).starts_with("kind:"));
    assert!(error(start_workflow("flow", "1", &"x".repeat(1 << 16))).starts_with("input: takes"));
    assert_eq!(error(tell_actor("cart", "alice", "add", &"mug")), "args: must be an array");
    assert!(tell_actor("cart", "alice", "clear", &()).is_ok());
}
