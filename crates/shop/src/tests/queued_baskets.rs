//! Orders that hold or queue every line, so that the names of their SKUs decide nothing.

use super::{
    gateway::Mood,
    refunds::{command, form, placement, stocked},
    world::World,
};
use crate::{
    Order, Reservation,
    order::{ReservationStatus, Status},
    reservation::{self, NewReservation},
    stock::{self, Leg},
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use serde_json::{Value, json};

const SKUS: [&str; 5] = ["a", "b", "c", "d", "e"];

/// Places an order for one unit of each SKU.
fn place(world: &mut World, id: &str, skus: &[&str], members: Value) {
    let lines: Vec<_> = skus.iter().map(|sku| (*sku, 1, 100)).collect();
    let order = placement(&form(&lines, json!([])), members).expect("valid");
    world.ask::<Order>(id, &order).expect("placed");
}

fn deliver_unit(world: &mut World, sku: &str) {
    world.supply(sku, &stock::Command::Adjust { delta: 1, reason: "delivery".into() }).expect("added");
}

fn line_statuses(world: &World, id: &str) -> Vec<ReservationStatus> {
    world.order(id).reservations.iter().map(|leg| leg.status).collect()
}

/// Delivers a message, or lets time pass.
fn step(world: &mut World, (at, waits): (Index, bool)) {
    match world.kit.messages().len() {
        count if count > 0 && !waits => world.deliver(at.index(count), Mood::Approve),
        _ => world.advance(200),
    }
}

#[test]
fn backorder_holds_or_queues_every_line_and_is_served_in_any_order() {
    use ReservationStatus::{Backordered, Held};
    let mut world = stocked(SKUS, 0);
    ["b", "e"].into_iter().for_each(|sku| deliver_unit(&mut world, sku));
    place(&mut world, "ord_1", &SKUS, json!({"backorder": true}));
    world.settle(Mood::Approve);
    assert_eq!(line_statuses(&world, "ord_1"), [Backordered, Held, Backordered, Backordered, Held]);
    place(&mut world, "ord_2", &["e"], json!({}));
    world.settle(Mood::Approve);
    assert_eq!(world.order("ord_2").status, Status::Rejected);

    for sku in ["d", "a"] {
        deliver_unit(&mut world, sku);
        world.settle(Mood::Approve);
        assert_eq!(world.order("ord_1").status, Status::Backordered);
    }
    assert_eq!(line_statuses(&world, "ord_1"), [Held, Held, Backordered, Held, Held]);
    deliver_unit(&mut world, "c");
    world.run_to_the_end();
    assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Confirmed, Ok(())));
}

#[test]
fn backorder_is_rejected_at_once_if_a_later_line_may_not_wait() {
    let mut world = stocked(SKUS, 0);
    world.put_stock("e", 0).expect("put");
    place(&mut world, "ord_1", &["a", "e"], json!({"backorder": true}));
    world.settle(Mood::Approve);
    assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Rejected, Ok(())));
}

#[test]
fn backorder_with_a_cart_queues_its_other_lines() {
    let mut world = stocked(SKUS, 0);
    deliver_unit(&mut world, "b");
    let items = vec![Leg { sku: "b".into(), quantity: 1 }];
    let hold = reservation::Command::HoldAll(NewReservation { items, ttl_ms: 900_000 });
    world.ask::<Reservation>("res_1", &hold).expect("new");
    world.settle(Mood::Approve);
    place(&mut world, "ord_1", &["a", "b", "c"], json!({"backorder": true, "reservation": "res_1"}));
    world.settle(Mood::Approve);
    assert_eq!(["a", "b", "c"].map(|sku| world.levels(sku).backordered), [1, 0, 1]);
    ["c", "a"].into_iter().for_each(|sku| deliver_unit(&mut world, sku));
    world.run_to_the_end();
    assert_eq!((world.order("ord_1").status, world.verdict()), (Status::Confirmed, Ok(())));
}

#[test]
fn messages_of_a_backorder_grow_with_its_lines_and_no_faster() {
    let per_line = [20, 200].map(|lines| {
        let skus: Vec<_> = (0..lines).map(|at| format!("sku-{at}")).collect();
        let skus: Vec<_> = skus.iter().map(String::as_str).collect();
        let mut world = stocked(skus.clone(), 0);
        place(&mut world, "ord_1", &skus, json!({"backorder": true}));
        let mut messages = 0;
        while !world.kit.messages().is_empty() {
            world.deliver(0, Mood::Approve);
            messages += 1;
        }
        assert_eq!(world.order("ord_1").status, Status::Backordered);
        messages / lines
    });
    // Each line is tried for a shared place, released, tried for an exclusive place, and kept.
    assert_eq!(per_line, [4, 4]);
}

fn steps() -> impl Strategy<Value = Vec<(Index, bool)>> {
    vec((any::<Index>(), prop::bool::weighted(0.1)), 0..120)
}

fn baskets() -> impl Strategy<Value = Vec<Vec<&'static str>>> {
    vec(prop::sample::subsequence(&SKUS[..], 1..=5), 2..5)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 150, rng_seed: RngSeed::Fixed(96), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn order_is_rejected_only_for_a_unit_that_is_sold(baskets in baskets(), sold_out in 0..5usize, steps in steps()) {
        let mut world = stocked(SKUS, 1);
        world.put_stock(SKUS[sold_out], 0).expect("put");
        for (at, skus) in baskets.iter().enumerate() {
            place(&mut world, &format!("ord_{at}"), skus, json!({}));
        }
        steps.into_iter().for_each(|next| step(&mut world, next));
        world.run_to_the_end();
        for (at, skus) in baskets.iter().enumerate() {
            let is_rejected = world.order(&format!("ord_{at}")).status == Status::Rejected;
            prop_assert!(!is_rejected || skus.iter().any(|sku| world.levels(sku).on_hand == 0), "ord_{at}");
        }
        prop_assert_eq!(world.verdict(), Ok(()));
    }

    /// One unit of each SKU is enough for any one of the orders.
    #[test]
    fn backorders_never_block_each_other(
        baskets in baskets(),
        arrivals in Just(SKUS.to_vec()).prop_shuffle(),
        steps in vec(steps(), 6),
        cancel_at in 0..12usize,
    ) {
        let mut world = stocked(SKUS, 0);
        for (at, skus) in baskets.iter().enumerate() {
            place(&mut world, &format!("ord_{at}"), skus, json!({"backorder": true}));
        }
        for (round, steps) in steps.into_iter().enumerate() {
            steps.into_iter().take(20).for_each(|next| step(&mut world, next));
            arrivals.get(round).into_iter().for_each(|sku| deliver_unit(&mut world, sku));
            if round == cancel_at {
                _ = world.ask::<Order>("ord_0", &command("cancel", json!({"strict": true})));
            }
        }
        world.run_to_the_end();
        let count = |world: &World, status| world.kit.states::<Order>().values().filter(|order| order.status == status).count();
        prop_assert!(count(&world, Status::Confirmed) > 0);

        for _ in 1..baskets.len() {
            SKUS.into_iter().for_each(|sku| deliver_unit(&mut world, sku));
        }
        world.run_to_the_end();
        prop_assert_eq!(count(&world, Status::Confirmed) + count(&world, Status::Cancelled), baskets.len());
        prop_assert_eq!(world.verdict(), Ok(()));
    }
}
