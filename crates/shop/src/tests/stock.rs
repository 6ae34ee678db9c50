//! Behaviour of a stock.

use super::world::World;
use crate::{
    StockView,
    order::{self, Order, Refusal},
    stock::{
        Answer, BACKORDERS_MAX, Command, Event, Leg, Owner, RESERVATIONS_MAX, RETURNS_REMEMBERED, Rejection, Reply,
        Route, State, Stock, Undo, UndoLeg,
    },
};
use quorate_entity::{Entity, codec, wire};
use quorate_testing::Message;

fn reserve(order_id: &str, quantity: u32) -> Command {
    let legs = vec![Leg { sku: "apple".into(), quantity }];
    let route = Route { owner: Owner::order(order_id), done: 0, legs };
    Command::Reserve { route, may_wait: false }
}

fn stocked(on_hand: u64) -> World {
    let mut world = World::new();
    world.put_stock("apple", on_hand).expect("put");
    world
}

fn tell(world: &mut World, command: Command) {
    world.ask::<Stock>("apple", &command).expect("never rejected");
}

/// The answers that the stock sent to orders, in order.
fn answers(world: &mut World) -> Vec<(String, order::Command)> {
    let answer = |mail: Message| Some((mail.receiver().id.to_string(), mail.command::<Order>()?));
    std::mem::take(world.kit.messages_mut()).into_iter().filter_map(answer).collect()
}

fn state(world: &World) -> &State {
    world.kit.states::<Stock>()["apple"]
}

#[test]
fn the_number_of_open_reservations_is_bounded_and_the_state_stays_small() {
    let mut world = stocked(1_000_000);
    let mut full = world.kit.state::<Stock>("apple");
    for order in 0..RESERVATIONS_MAX {
        let owner = Owner::order(&format!("ord_{order:0>60}"));
        Stock::evolve(&mut full, &Event::Reserved { owner, quantity: 1 });
    }
    for order in 0..BACKORDERS_MAX {
        let owner = Owner::order(&format!("ord_w{order:0>59}"));
        Stock::evolve(&mut full, &Event::Backordered { owner, quantity: 1, done: 99 });
    }
    for back in 0..RETURNS_REMEMBERED {
        let (order_id, return_id) = ("ord_1".to_owned(), format!("ret_{back:0>60}_25"));
        Stock::evolve(&mut full, &Event::Returned { order_id, return_id, quantity: 1 });
    }
    world.kit.given_state::<Stock>("apple", full);
    tell(&mut world, reserve("ord_last", 1));
    let refused =
        order::Command::Stock(Answer::Refused { done: 0, sku: "apple".into(), refusal: Refusal::TooManyReservations });
    assert_eq!(answers(&mut world), [("ord_last".to_owned(), refused)]);
    let bytes = wire::encode("state", state(&world)).expect("fits").len();
    assert!(bytes < codec::STATE_BYTES_MAX, "{bytes} bytes");
}

#[test]
fn a_repeated_reserve_is_answered_again_and_holds_once() {
    let mut world = stocked(5);
    for _ in 0..2 {
        tell(&mut world, reserve("ord_1", 4));
    }
    assert_eq!(state(&world).levels.reserved, 4);
    assert_eq!(answers(&mut world).len(), 2);
}

#[test]
fn releasing_what_is_not_held_only_answers() {
    let mut world = stocked(5);
    let legs = vec![UndoLeg { sku: "apple".into(), quantity: 3, is_committed: false }];
    tell(&mut world, Command::Undo(Undo { owner: Owner::order("ord_1"), legs }));
    assert_eq!(answers(&mut world), [("ord_1".to_owned(), order::Command::Stock(Answer::Undone))]);
    assert_eq!((state(&world).levels.on_hand, world.kit.events::<Stock>("apple").len()), (5, 1));
}

#[test]
fn on_hand_cannot_be_set_below_what_is_reserved() {
    let mut world = stocked(5);
    tell(&mut world, reserve("ord_1", 4));
    let refused = world.put_stock("apple", 3).expect_err("4 are reserved");
    assert_eq!(refused, Rejection::BelowReserved { on_hand: 3, reserved: 4 });
    assert_eq!(refused.code(), "below-reserved");
    let adjusted = world.supply("apple", &Command::Adjust { delta: -2, reason: "broken".into() });
    assert_eq!(adjusted, Err(Rejection::InsufficientStock { available: 1 }));
    assert!(world.put_stock("apple", 4).is_ok());
}

#[test]
fn a_repeated_put_leaves_no_trace() {
    let mut world = stocked(5);
    let reply = world.put_stock("apple", 5).expect("put");
    assert!(matches!(reply, Reply::Levels(levels) if levels.on_hand == 5));
    assert_eq!(world.kit.events::<Stock>("apple").len(), 1);
}

#[test]
fn an_unlisted_sku_cannot_be_adjusted_and_has_no_view() {
    let mut world = World::new();
    let adjusted = world.supply("apple", &Command::Adjust { delta: 1, reason: "found".into() });
    assert_eq!(adjusted, Err(Rejection::NotFound));
    assert_eq!(StockView::of("apple", &State::default(), 0), None);
}

#[test]
fn the_view_has_the_fields_of_the_contract() {
    let mut world = stocked(5);
    tell(&mut world, reserve("ord_1", 2));
    let view = StockView::of("apple", state(&world), 2).expect("listed");
    let expected = serde_json::json!({
        "sku": "apple", "on_hand": 5, "reserved": 2, "available": 3, "committed": 0,
        "backordered": 0, "backorder_limit": 0, "unshipped": 0, "version": 2,
    });
    assert_eq!(serde_json::to_value(view).expect("serialises"), expected);
}
