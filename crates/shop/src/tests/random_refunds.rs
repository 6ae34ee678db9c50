//! Any sequence of parcels, returns, cancellations and refunds, with messages in any order: order, payment, gateway and
//! stocks agree, and no more is refunded than was paid. `random_books` adds what happens at the gateway.

use super::{
    gateway::Mood,
    refunds::{ON_HAND, command, euros, form, placed, view},
    world::World,
};
use crate::{
    Order,
    order::{Resolution, Status, api::draft::OrderDraft},
    stock::sku,
};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use serde_json::{Value, json};

const SKUS: [&str; 3] = ["book", "LAMP XL", "TEE-S/M"];

pub fn orders() -> impl Strategy<Value = OrderDraft> {
    let line = (prop::sample::select(&SKUS[..]), 1..4_u32, prop_oneof![1 => Just(0_i64), 6 => 1..5000_i64]);
    let adjustment =
        (prop::sample::select(&["shipping", "tax", "discount"][..]), 0..1500_i64, 0..4_usize, any::<Index>());
    let order = (vec(line, 1..5), vec(adjustment, 0..5)).prop_map(|(lines, adjustments)| {
        let adjustments = adjustments.into_iter().map(|(kind, amount, target, at)| match target {
            0 => json!({"type": kind, "amount": amount, "on": "shipping"}),
            1 | 2 if kind != "shipping" => json!({"type": kind, "amount": amount, "sku": at.get(&lines).0}),
            _ => json!({"type": kind, "amount": amount}),
        });
        form(&lines, adjustments.collect())
    });
    order.prop_filter("discounts must fit", |order| order.clone().validate().is_ok())
}

pub fn requests() -> impl Strategy<Value = (&'static str, Value)> {
    let some = (prop::sample::select(&SKUS[..]), 1..3_u32).prop_map(|(sku, n)| json!([{"sku": sku, "quantity": n}]));
    let items = prop_oneof![1 => Just(Value::Null), 4 => some];
    prop_oneof![
        3 => items.clone().prop_map(|items| ("ship", json!({"items": items}))),
        3 => (items.clone(), any::<bool>(), any::<bool>()).prop_map(|(items, restock, shipping)| {
            ("return", json!({"items": items, "restock": restock, "refund_shipping": shipping}))
        }),
        2 => items.prop_map(|items| ("cancel", json!({"items": items}))),
        1 => (1..900_i64).prop_map(|amount| ("refund", json!({"amount": {"amount": amount, "currency": "EUR"}}))),
    ]
}

/// `requests`, and those after which the refunds need not add up to the total.
pub fn staff_requests() -> impl Strategy<Value = (&'static str, Value)> {
    let items = prop::option::of(prop::sample::select(&SKUS[..]).prop_map(|sku| json!([{"sku": sku, "quantity": 1}])));
    let actions = prop::sample::select(&["retry", "acknowledge", "close", "refunded_outside"][..]);
    prop_oneof![
        9 => requests(),
        1 => (items.clone(), any::<bool>())
            .prop_map(|(items, restock)| ("cancel", json!({"items": items, "restock": restock, "strict": true}))),
        1 => (items.clone(), 0..4_i64).prop_map(|(items, n)| ("cancel", json!({"items": items, "refund": euros(n * 300)}))),
        2 => (items, 0..4_i64).prop_map(|(items, n)| ("return", json!({"items": items, "refund": euros(n * 300)}))),
        2 => (1..3_u32).prop_map(|number| ("undo", json!(number))),
        4 => actions.prop_map(|action| ("resolve", json!({"action": action}))),
    ]
}

/// Delivers all messages, and resolves what needs attention. Then checks that all books agree.
fn close_books(world: &mut World) -> Result<(), TestCaseError> {
    world.run_to_the_end();
    // The retry can refund the last money, which holds an order with units left to ship.
    for action in [Resolution::Retry, Resolution::Acknowledge] {
        if Resolution::possible(world.order("ord_1")).contains(&action) {
            world.ask::<Order>("ord_1", &command("resolve", json!({"action": action}))).expect("the order offers it");
            world.run_to_the_end();
        }
    }
    prop_assert_eq!(world.verdict(), Ok(()));
    let (order, gateway) = (view(world), world.balance("ord_1"));
    prop_assert_eq!(order.refunded.amount(), gateway.refunded);
    prop_assert!(gateway.refunded <= gateway.captured && gateway.captured == order.total.amount());
    for leg in &world.order("ord_1").reservations {
        let of = |items: &[crate::order::ParcelItem]| -> u64 {
            items.iter().filter(|item| item.sku == leg.sku).map(|item| u64::from(item.quantity)).sum()
        };
        let shipped: u64 = order.fulfillments.iter().map(|parcel| of(&parcel.items)).sum();
        let back: u64 = order.returns.iter().filter(|back| back.restock.is_none()).map(|back| of(&back.items)).sum();
        let stock = world.kit.states::<crate::Stock>()[&*sku::entity_id(&leg.sku)];
        let on_shelf = stock.unshipped().map(|unshipped| stock.levels.on_hand + unshipped);
        prop_assert_eq!(on_shelf, Some(ON_HAND - shipped + back), "the shelf of {}", leg.sku);
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, rng_seed: RngSeed::Fixed(25), ..ProptestConfig::default() })]

    #[test]
    fn books_agree_after_any_sequence(
        order in orders(),
        steps in vec((requests(), vec((any::<Index>(), 0..10_u8), 0..5)), 0..30),
    ) {
        let mut world = placed(order);
        // The commits are still on their way when the first request comes.
        while view(&world).status != Status::Confirmed {
            world.deliver(0, Mood::Approve);
        }
        for ((route, body), deliveries) in steps {
            // A request that does not fit the order is refused, and changes nothing.
            _ = world.ask::<Order>("ord_1", &command(route, body));
            for (at, mood) in deliveries {
                let mood = [Mood::Lose, Mood::Away, Mood::Decline("expired_card")].get(usize::from(mood)).copied();
                if !world.kit.messages().is_empty() {
                    world.deliver(at.index(world.kit.messages().len()), mood.unwrap_or(Mood::Approve));
                }
            }
        }
        close_books(&mut world)?;

        // Whatever came before, giving back everything that is left refunds exactly the total.
        _ = world.ask::<Order>("ord_1", &command("cancel", json!({})));
        let last = world.ask::<Order>("ord_1", &command("return", json!({"refund_shipping": true})));
        close_books(&mut world)?;
        let order = view(&world);
        if last.is_ok() || order.status == Status::Cancelled {
            prop_assert_eq!(order.refunded, order.total);
        }
    }
}
