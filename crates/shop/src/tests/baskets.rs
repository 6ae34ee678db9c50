//! Orders with several lines: their cost, their competition, and carts. Some tests also run without asks.

use super::{
    gateway::Mood,
    refunds::{command, form, placement, stocked},
    world::World,
};
use crate::{
    Order, Reservation, Stock,
    order::{Command, LINES_MAX, Status, model::Terms},
    reservation::{self, NewReservation},
    stock::{self, Leg, claims::TENTATIVE_MAX},
    stored::reserving::{
        batch::{self, Batch},
        without_asks::in_batch,
    },
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use quorate_entity::{Context, Decision, Effect, Entity, wire};
use serde_json::{Value, json};

const SKUS: [&str; 5] = ["a", "b", "c", "d", "e"];

fn basket(skus: &[&str], quantity: u32, members: Value) -> Command {
    let lines: Vec<_> = skus.iter().map(|sku| (*sku, quantity, 100)).collect();
    placement(&form(&lines, json!([])), members).expect("valid")
}

fn batched(command: Command) -> Command {
    let Command::Place(order) = command else { panic!("it has terms already") };
    Command::PlaceOnTerms(order, Box::default(), Box::new(Terms { is_batched: true, ..Terms::default() }))
}

/// A world with three units of each SKU, and the reservation `res_1`.
fn with_cart(items: &[(&str, u32)]) -> World {
    let mut world = stocked(SKUS, 3);
    let items = items.iter().map(|&(sku, quantity)| Leg { sku: sku.into(), quantity }).collect();
    let hold = reservation::Command::HoldAtOnce(NewReservation { items, ttl_ms: 900_000 });
    world.ask::<Reservation>("res_1", &hold).expect("new");
    world.settle(Mood::Approve);
    world
}

fn available(world: &World) -> [i64; 5] {
    SKUS.map(|sku| world.levels(sku).available())
}

/// Delivers all messages, and returns the length of their longest chain.
fn hops(world: &mut World) -> usize {
    let mut hops = 0;
    while !world.kit.messages().is_empty() {
        (0..world.kit.messages().len()).rev().for_each(|at| world.deliver(at, Mood::Approve));
        hops += 1;
    }
    hops
}

#[test]
fn hops_and_events_of_an_order_do_not_grow_with_its_lines() {
    let costs = [2, 4, 120].map(|lines| {
        let skus: Vec<_> = (0..lines).map(|at| format!("sku-{at}")).collect();
        let skus: Vec<_> = skus.iter().map(String::as_str).collect();
        let mut world = stocked(skus.clone(), 2);
        let halves: Vec<_> = skus.iter().map(|sku| json!({"sku": sku, "quantity": 1})).collect();
        let requests =
            [basket(&skus, 2, json!({})), command("cancel", json!({"items": halves})), command("cancel", json!({}))];
        let hops = requests.map(|request| {
            world.ask::<Order>("ord_1", &request).expect("accepted");
            hops(&mut world)
        });
        assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Cancelled, Ok(())));
        (hops, world.kit.events::<Order>("ord_1").len())
    });
    assert_eq!(costs[0], costs[1]);
    // A large order asks for its units in a decision of its own. The refund takes longer than its restock.
    let ([placed, restocked, cancelled], events) = costs[0];
    assert_eq!(costs[2], ([placed + 1, restocked, cancelled], events));
}

#[test]
fn large_order_without_asks_uses_batches_that_delete_themselves() {
    let skus: Vec<_> = (0..120).map(|at| format!("sku-{at}")).collect();
    let skus: Vec<_> = skus.iter().map(String::as_str).collect();
    let mut world = stocked(skus.clone(), 2).without_asks();
    let halves: Vec<_> = skus.iter().map(|sku| json!({"sku": sku, "quantity": 1})).collect();
    for request in
        [basket(&skus, 2, json!({})), command("cancel", json!({"items": halves})), command("cancel", json!({}))]
    {
        world.ask::<Order>("ord_1", &request).expect("accepted");
        assert!(hops(&mut world) < 12);
    }
    assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Cancelled, Ok(())));
    assert!(world.kit.states::<Batch>().values().all(|batch| **batch == Default::default()));
}

#[test]
fn each_decision_of_the_largest_order_fits_into_a_log_entry() {
    let line =
        |at| json!({"sku": format!("{at:0>59}"), "name": "x".repeat(67), "quantity": 1_000, "unit_price": 1_000});
    let items: Value = (0..LINES_MAX).map(line).collect();
    let id = format!("ord_{}", "0".repeat(26));
    let context = Context { id: &id, version: 0, now_ms: 0, random: 0 };
    let mut state = crate::order::OrderState::default();
    for request in [
        placement(&form(&[], json!([])), json!({"items": items})).expect("valid"),
        Command::AskStocks,
        Command::StocksTried(vec![stock::Grant::Held; LINES_MAX]),
        Command::PaymentCaptured,
        command("cancel", json!({})),
        Command::UndoStock,
    ] {
        let Decision::Accept { events, effects, reply } = Order::decide(&state, request, &context) else {
            panic!("rejected")
        };
        // The log has each ask as a tell, with the name of its type.
        let bytes = wire::encode("decision", &(&events, effects, reply)).expect("encodes").len() + 8 * LINES_MAX;
        assert!(bytes < 600 << 10, "{bytes} bytes");
        events.iter().for_each(|event| Order::evolve(&mut state, event));
    }
    assert_eq!(state.stock, crate::order::StockTrack::Undoing);
}

#[test]
fn cancellation_that_overtakes_a_correction_leaves_the_right_stock() {
    let unit = json!([{"sku": "b", "quantity": 1}]);
    let undone_shipment = vec![command("ship", json!({"items": unit})), command("undo", json!(1))];
    let write_off = vec![command("cancel", json!({"items": unit, "restock": false}))];
    for (correction, on_hand) in [(undone_shipment, 2), (write_off, 1)] {
        for order in [basket(&SKUS, 2, json!({})), batched(basket(&SKUS, 2, json!({})))] {
            let mut world = stocked(SKUS, 2).without_asks();
            world.ask::<Order>("ord_1", &order).expect("placed");
            while world.order("ord_1").status != Status::Confirmed {
                world.deliver(0, Mood::Approve);
            }
            for request in &correction {
                world.ask::<Order>("ord_1", request).expect("accepted");
            }
            world.ask::<Order>("ord_1", &command("cancel", json!({}))).expect("accepted");
            let late: Vec<_> =
                world.kit.messages_mut().extract_if(.., |message| &*message.receiver().id == "b").collect();
            world.settle(Mood::Approve);
            assert_eq!(world.order("ord_1").status, Status::Cancelled);
            late.into_iter().for_each(|message| world.kit.deliver(message));
            let stock = world.kit.state::<Stock>("b");
            assert_eq!((stock.levels.on_hand, stock.unshipped()), (on_hand, Some(0)));
            assert_eq!(world.verdict(), Ok(()));
        }
    }
}

#[test]
fn order_beyond_the_limits_of_lines_and_bytes_is_refused() {
    let refusal = |lines: usize, name_bytes: usize| {
        let line =
            |at| json!({"sku": format!("s{at}"), "name": "x".repeat(name_bytes), "quantity": 1, "unit_price": 1});
        let items: Value = (0..lines).map(line).collect();
        placement(&form(&[], json!([])), json!({"items": items})).err().map(|errors| errors[0].detail.clone())
    };
    assert_eq!(refusal(LINES_MAX, 150), None);
    assert_eq!(refusal(LINES_MAX + 1, 1).as_deref(), Some("must have 1 to 1500 lines, has 1501"));
    assert!(refusal(LINES_MAX, 255).is_some_and(|detail| detail.contains("shorten the names")));
}

#[test]
fn slow_payment_delays_the_refusal_of_another_order_only_briefly() {
    slow_payment_in(stocked(SKUS, 1), basket(&SKUS, 1, json!({})));
    slow_payment_in(stocked(SKUS, 1).without_asks(), in_batch(basket(&SKUS, 1, json!({}))));
}

fn slow_payment_in(mut world: World, slow: Command) {
    for (id, order) in [("ord_1", slow), ("ord_2", basket(&["c"], 1, json!({})))] {
        world.ask::<Order>(id, &order).expect("placed");
        world.settle(Mood::Away);
    }
    assert_eq!(world.order("ord_2").status, Status::Pending);
    for _ in 0..2 {
        world.advance(1_500);
        world.settle(Mood::Away);
    }
    assert_eq!(["ord_1", "ord_2"].map(|id| world.order(id).status), [Status::Reserved, Status::Rejected]);
}

#[test]
fn try_of_a_batch_misses_at_the_limit_of_tentative_owners() {
    let mut world = stocked(["a"], 1_000).without_asks();
    world.ask::<Order>("ord_1", &batched(basket(&["a"], 1, json!({})))).expect("placed");
    world.deliver(0, Mood::Approve);
    let request = world.kit.messages()[0].command::<Stock>().expect("a try");
    let mut state = world.kit.state::<Stock>("a");
    for at in 0..TENTATIVE_MAX {
        let owner = stock::Owner::order(&format!("other_{at}"));
        Stock::evolve(&mut state, &stock::Event::ReservedTentatively { owner, quantity: 1 });
    }
    let context = Context { id: "a", version: state.version, now_ms: 0, random: 0 };
    let Decision::Accept { events, effects, .. } = Stock::decide(&state, request, &context) else { panic!("refused") };
    let missed = Effect::tell::<Batch>("ord_1:reserve-0", &batch::Command::Answered { missed: Some(0) });
    assert_eq!((events, effects), (vec![], vec![missed]));
}

#[test]
fn order_takes_what_it_needs_of_its_cart_and_reserves_the_rest() {
    let mut world = with_cart(&[("a", 3), ("b", 1), ("e", 3)]);
    for (id, cart) in [("ord_1", "res_1"), ("ord_2", "res_1"), ("ord_3", "res_9")] {
        world.ask::<Order>(id, &basket(&["a", "b", "c"], 2, json!({"reservation": cart}))).expect("placed");
        world.run_to_the_end();
    }
    assert_eq!((world.order("ord_1").status, available(&world)), (Status::Confirmed, [1, 1, 1, 3, 3]));
    let reasons = ["ord_2", "ord_3"].map(|id| world.order(id).ending.clone().expect("rejected").reason.detail);
    assert_eq!(reasons, ["the reservation res_1 is committed", "there is no reservation res_9"]);
    assert_eq!(world.verdict(), Ok(()));
}

#[test]
fn waiting_order_holds_all_of_a_later_sku_of_which_its_cart_had_some() {
    let mut world = with_cart(&[("e", 1)]);
    let order = form(&[("a", 4, 100), ("e", 3, 100)], json!([]));
    let order = placement(&order, json!({"reservation": "res_1", "backorder": true})).expect("valid");
    world.ask::<Order>("ord_1", &order).expect("placed");
    world.settle(Mood::Approve);
    assert_eq!((world.order("ord_1").status, world.levels("e").available()), (Status::Backordered, 0));
}

#[test]
fn backorder_of_format_5_asks_for_all_lines_when_it_is_served() {
    for has_asks in [false, true] {
        let mut world = with_cart(&[("e", 1)]).without_asks();
        let lines = form(&[("a", 1, 100), ("b", 4, 100), ("c", 4, 100), ("e", 3, 100)], json!([]));
        let order = placement(&lines, json!({"reservation": "res_1", "backorder": true})).expect("valid");
        world.ask::<Order>("ord_1", &order).expect("placed");
        world.deliver(0, Mood::Approve);
        let begin = world.kit.messages_mut().remove(0);
        let Some(batch::Command::Begin(batch::Work::ReserveAll(basket))) = begin.command::<Batch>() else {
            panic!("no batch")
        };
        world.ask::<Batch>(&begin.receiver().id, &batch::Command::Begin(batch::Work::Reserve(basket))).expect("begun");
        world.run_to_the_end();
        assert_eq!(available(&world), [2, -1, 3, 3, 2]);

        world.kit.store_asks(has_asks);
        for (sku, status) in [("b", Status::Backordered), ("c", Status::Confirmed)] {
            world.supply(sku, &stock::Command::Adjust { delta: 1, reason: "delivery".into() }).expect("added");
            world.run_to_the_end();
            assert_eq!((world.order("ord_1").status, world.levels("e").available()), (status, 0));
        }
        assert_eq!(world.verdict(), Ok(()));
    }
}

#[test]
fn name_of_a_line_cannot_set_the_terms_of_an_order() {
    let Command::Place(order) = basket(&["a"], 1, json!({})) else { panic!("it has terms") };
    let extras = crate::order::Extras { names: vec![Some("\u{1}{}".into())], ..Default::default() };
    assert!(stocked(SKUS, 3).ask::<Order>("ord_1", &Command::PlaceWith(order, Box::new(extras))).is_err());
}

#[test]
fn waiting_order_does_not_get_the_units_of_a_cart_that_is_ordered() {
    let mut world = with_cart(&[("a", 3)]);
    for (id, members) in [("ord_1", json!({"backorder": true})), ("ord_2", json!({"reservation": "res_1"}))] {
        world.ask::<Order>(id, &basket(&["a"], 3, members)).expect("placed");
        world.settle(Mood::Approve);
    }
    assert_eq!(["ord_1", "ord_2"].map(|id| world.order(id).status), [Status::Backordered, Status::Confirmed]);
}

#[test]
fn order_that_fails_releases_all_units_of_its_cart() {
    for (backorder, status) in [(false, Status::Rejected), (true, Status::Cancelled)] {
        let mut world = with_cart(&[("a", 1), ("e", 3)]);
        let order = basket(&["a", "e"], 4, json!({"reservation": "res_1", "backorder": backorder}));
        world.ask::<Order>("ord_1", &order).expect("placed");
        world.run_to_the_end();
        assert_eq!(world.ask::<Order>("ord_1", &command("cancel", json!({"strict": true}))).is_ok(), backorder);
        world.run_to_the_end();
        assert_eq!((world.order("ord_1").status, available(&world), world.verdict()), (status, [3; 5], Ok(())));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(78), failure_persistence: None, ..ProptestConfig::default() })]

    /// The first `old` orders begin without asks, in a batch or in a chain.
    #[test]
    fn one_of_the_orders_that_compete_gets_the_last_units(
        orders in vec((prop::sample::subsequence(&SKUS[..], 3..=5), prop::bool::weighted(0.8), any::<bool>()), 2..4),
        old in 0..4usize,
        steps in vec((any::<Index>(), prop::bool::weighted(0.1)), 120),
    ) {
        let mut world = stocked(SKUS, 1);
        let has_only_chains = old >= orders.len() && orders.iter().all(|(_, is_batched, _)| !is_batched);
        for (at, (skus, is_batched, backorder)) in orders.iter().enumerate() {
            // A chain that waits holds its units finally, so it and a basket can each hold what the other one needs.
            let is_chain_among_baskets = at < old && !is_batched && !has_only_chains;
            let order = basket(skus, 1, json!({"backorder": *backorder && !is_chain_among_baskets}));
            world.kit.store_asks(at >= old);
            world.ask::<Order>(&format!("ord_{at}"), &if *is_batched { batched(order) } else { order }).expect("placed");
        }
        for (at, waits) in steps {
            match world.kit.messages().len() {
                count if count > 0 && !waits => world.deliver(at.index(count), Mood::Approve),
                _ => world.advance(600),
            }
        }
        world.run_to_the_end();
        let confirmed = world.kit.states::<Order>().values().filter(|order| order.status == Status::Confirmed).count();
        prop_assert_eq!(confirmed, 1);

        for sku in SKUS {
            world.supply(sku, &stock::Command::Adjust { delta: 2, reason: "delivery".into() }).expect("added");
            world.run_to_the_end();
        }
        prop_assert_eq!(world.verdict(), Ok(()));
    }
}
