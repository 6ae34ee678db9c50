//! The removal of a SKU, and the old orders that come back to it.

use super::{
    gateway::Mood,
    refunds::{command, form, placement, stocked},
    world::World,
};
use crate::{
    Order, Stock, StockView,
    order::Status,
    stock::{Command, Levels, Rejection},
};
use quorate_entity::Entity;
use serde_json::{Value, json};

fn buy(world: &mut World, id: &str, quantity: u32, members: Value) {
    let place = placement(&form(&[("mug", quantity, 100)], json!([])), members).expect("valid");
    world.ask::<Order>(id, &place).expect("placed");
    world.settle(Mood::Approve);
}

fn act(world: &mut World, id: &str, route: &str, body: Value) {
    world.ask::<Order>(id, &command(route, body)).expect("allowed");
    world.settle(Mood::Approve);
}

fn remove(world: &mut World) -> Result<(), Rejection> {
    world.supply("mug", &Command::Remove).map(drop)
}

fn view(world: &World) -> Option<StockView> {
    StockView::of("mug", &world.kit.state::<Stock>("mug"), 1)
}

/// A world in which `ord_1` has got four mugs, and the SKU was removed after that.
fn removed_after_a_sale() -> World {
    let mut world = stocked(["mug"], 10);
    buy(&mut world, "ord_1", 4, json!({}));
    act(&mut world, "ord_1", "ship", json!({}));
    remove(&mut world).expect("all is shipped");
    world
}

#[test]
fn sku_stays_while_orders_need_it() {
    let mut world = stocked(["mug"], 4);
    buy(&mut world, "ord_1", 4, json!({}));
    buy(&mut world, "ord_2", 2, json!({"backorder": true}));
    assert_eq!(remove(&mut world), Err(Rejection::InUse { reserved: 0, backordered: 2, unshipped: 4 }));
    act(&mut world, "ord_1", "ship", json!({}));
    assert_eq!(remove(&mut world), Err(Rejection::InUse { reserved: 0, backordered: 2, unshipped: 0 }));
    act(&mut world, "ord_2", "cancel", json!({}));
    assert_eq!((remove(&mut world), remove(&mut world)), (Ok(()), Err(Rejection::NotFound)));
    buy(&mut world, "ord_3", 1, json!({}));
    assert_eq!((world.order("ord_3").status, world.verdict()), (Status::Rejected, Ok(())));
}

#[test]
fn return_neither_lists_a_removed_sku_nor_fills_its_successor() {
    let mut world = removed_after_a_sale();
    act(&mut world, "ord_1", "return", json!({}));
    assert_eq!((world.order("ord_1").status, world.balance("ord_1").refunded), (Status::Returned, 400));
    assert_eq!((view(&world), Stock::rows(&world.kit.state::<Stock>("mug")).len()), (None, 0));
    world.supply("mug", &Command::Update { on_hand: None, backorder_limit: None, create: true }).expect("created");
    assert_eq!((world.levels("mug"), world.verdict()), (Levels { listed: true, ..Levels::default() }, Ok(())));
}

#[test]
fn old_and_new_orders_both_get_their_units_back_into_a_new_sku() {
    let mut world = removed_after_a_sale();
    act(&mut world, "ord_1", "undo", json!(1));
    world.put_stock("mug", 5).expect("created");
    buy(&mut world, "ord_2", 5, json!({}));
    assert_eq!(view(&world).map(|stock| stock.unshipped), Some(Some(9)));
    for id in ["ord_1", "ord_2"] {
        act(&mut world, id, "cancel", json!({}));
    }
    let stock = view(&world).expect("listed");
    assert_eq!((stock.on_hand, stock.committed, stock.unshipped, world.verdict()), (9, 0, Some(0), Ok(())));
}
