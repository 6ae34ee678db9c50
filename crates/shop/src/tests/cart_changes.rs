//! Changes of the items of a held reservation, and their races.

use super::{
    gateway::Mood,
    refunds::{form, placement, stocked},
    world::World,
};
use crate::{
    Order, Reservation, Stock,
    order::{self, Refusal},
    reservation::{Command, Fact, NewReservation, Rejection, Status},
    stock::{Leg, Owner},
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use serde_json::json;

const CART: &str = "res_1";
const SKUS: [&str; 3] = ["a", "b", "c"];
const TTL_MS: u64 = 60_000;

/// The legs for a quantity of each of [`SKUS`].
fn legs(quantities: [u32; 3]) -> Vec<Leg> {
    let legs = SKUS.into_iter().zip(quantities).map(|(sku, quantity)| Leg { sku: sku.into(), quantity });
    legs.filter(|leg| leg.quantity > 0).collect()
}

/// A world with three units of each SKU, and a held cart.
fn with_cart(quantities: [u32; 3]) -> World {
    let mut world = stocked(SKUS, 3);
    let hold = Command::HoldAll(NewReservation { items: legs(quantities), ttl_ms: TTL_MS });
    world.ask::<Reservation>(CART, &hold).expect("new");
    world.settle(Mood::Approve);
    world
}

fn change(world: &mut World, quantities: [u32; 3]) -> Result<(), Rejection> {
    world.ask::<Reservation>(CART, &Command::Change { items: legs(quantities) }).map(drop)
}

fn held_by_cart(world: &World) -> [u32; 3] {
    SKUS.map(|sku| world.kit.states::<Stock>()[sku].open.get(&Owner::reservation(CART)).unwrap_or(0))
}

fn reserved(world: &World) -> [u64; 3] {
    SKUS.map(|sku| world.levels(sku).reserved)
}

#[test]
fn change_raises_lowers_adds_and_drops_and_keeps_the_expiry() {
    let mut world = with_cart([2, 2, 0]);
    let until_ms = world.reservation(CART).until_ms;
    for quantities in [[3, 1, 0], [0, 1, 2], [0, 0, 1]] {
        change(&mut world, quantities).expect("held");
        world.settle(Mood::Approve);
        let cart = world.reservation(CART);
        assert_eq!((&cart.items, cart.until_ms, cart.is_settled()), (&legs(quantities), until_ms, true));
        assert_eq!((held_by_cart(&world), reserved(&world)), (quantities, quantities.map(u64::from)));
    }
    world.run_to_the_end();
    assert_eq!(world.verdict(), Ok(()));
}

#[test]
fn refused_change_never_lets_go_of_the_old_units() {
    let mut world = with_cart([2, 2, 2]);
    change(&mut world, [3, 4, 0]).expect("held");
    while !world.kit.messages().is_empty() {
        world.deliver(0, Mood::Approve);
        assert_eq!(held_by_cart(&world), [2, 2, 2]);
    }
    assert_eq!((&world.reservation(CART).items, reserved(&world)), (&legs([2, 2, 2]), [2, 2, 2]));
    let refused = Fact::ChangeRefused { sku: "b".into(), refusal: Refusal::InsufficientStock { available: 3 } };
    assert!(world.kit.events::<Reservation>(CART).iter().any(|event| event.fact == refused));
}

#[test]
fn change_needs_a_held_cart_without_another_change() {
    let mut world = with_cart([1, 0, 0]);
    change(&mut world, [1, 0, 0]).expect("held");
    assert!(world.kit.messages().is_empty(), "the same items change nothing");
    change(&mut world, [2, 0, 0]).expect("held");
    assert_eq!(change(&mut world, [3, 0, 0]), Err(Rejection::ChangeInProgress));
    world.settle(Mood::Approve);
    assert_eq!(change(&mut world, [0, 0, 0]).map_err(|rejection| rejection.code()), Err("invalid"));
    world.advance(2 * TTL_MS);
    let late = Rejection::IllegalTransition { from: Status::Expired, to: Status::Held };
    assert_eq!(change(&mut world, [3, 0, 0]), Err(late));
}

#[test]
fn messages_of_a_change_need_no_timer_however_many_lines_it_raises() {
    let skus: Vec<_> = (0..40).map(|at| format!("sku-{at:02}")).collect();
    let items = |quantity| skus.iter().map(|sku| Leg { sku: sku.clone(), quantity }).collect::<Vec<_>>();
    let mut world = stocked(skus.iter().map(String::as_str), 2);
    world.ask::<Reservation>(CART, &Command::HoldAll(NewReservation { items: items(1), ttl_ms: TTL_MS })).expect("new");
    world.settle(Mood::Approve);
    world.ask::<Reservation>(CART, &Command::Change { items: items(2) }).expect("held");
    world.settle(Mood::Approve);
    assert_eq!((&world.reservation(CART).items, world.reservation(CART).is_settled()), (&items(2), true));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// The end comes after any number of the change's messages, which arrive in any order.
    #[test]
    fn cart_that_ends_during_a_change_leaves_no_unit_behind(
        wanted in (0..=4u32, 0..=4u32, 1..=4u32),
        before in vec(any::<Index>(), 0..20),
        after in vec(any::<Index>(), 60),
        end in 0..4,
    ) {
        let deliver = |world: &mut World, choices: &[Index]| {
            for choice in choices {
                if !world.kit.messages().is_empty() {
                    world.deliver(choice.index(world.kit.messages().len()), Mood::Approve);
                }
            }
        };
        let mut world = with_cart([2, 1, 0]);
        change(&mut world, wanted.into()).expect("held");
        deliver(&mut world, &before);
        let items = world.reservation(CART).items.clone();
        match end {
            0 => _ = world.ask::<Reservation>(CART, &Command::Commit).expect("held"),
            1 => _ = world.ask::<Reservation>(CART, &Command::Release).expect("held"),
            2 => world.advance(2 * TTL_MS),
            _ => {
                let order = form(&[("a", 3, 100), ("c", 1, 100)], json!([]));
                let place = placement(&order, json!({"reservation": CART})).expect("valid");
                world.ask::<Order>("ord_1", &place).expect("placed");
            }
        }
        deliver(&mut world, &after);
        world.run_to_the_end();
        prop_assert_eq!(world.verdict(), Ok(()));
        if end == 3 {
            prop_assert_eq!(world.order("ord_1").status, order::Status::Confirmed);
        } else {
            prop_assert_eq!(&world.reservation(CART).items, &items);
        }
    }
}
