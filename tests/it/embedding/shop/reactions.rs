//! `Shop::on_order`, in a cluster and in a world.

use super::{PATIENCE, mugs, post, settled, start};
use crate::http::receiver::Receiver;
use quorate::{
    prelude::*,
    shop::{CancelOrder, OrderChange, OrderStatus, OrderView, ShopWorld},
    testing::explore,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::time::Duration;

/// The sales of a customer.
struct Ledger;

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
struct Sales {
    orders: u64,
    cents: i64,
}

impl Entity for Ledger {
    const TYPE: &'static str = "ledger";
    type State = Sales;
    type Command = Sales;
    type Event = Sales;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &Sales, more: Sales, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![more], ())
    }

    fn evolve(sales: &mut Sales, more: &Sales) {
        sales.orders += more.orders;
        sales.cents += more.cents;
    }
}

fn count_orders(change: &OrderChange) -> Vec<Effect> {
    let one = || Effect::tell::<Ledger>(&change.after.customer_id, &Sales { orders: 1, cents: 0 });
    Vec::from_iter(change.reached(OrderStatus::Confirmed).then(one))
}

fn book_money(change: &OrderChange) -> Vec<Effect> {
    let kept = |order: &OrderView| order.amount_paid.amount() - order.refunded.amount();
    let cents = kept(&change.after) - change.before.as_ref().map_or(0, kept);
    let book = || Effect::tell::<Ledger>(&change.after.customer_id, &Sales { orders: 0, cents });
    Vec::from_iter((cents != 0).then(book))
}

#[tokio::test(flavor = "multi_thread")]
async fn reactions_and_webhooks_come_once_although_the_shop_is_registered_twice() {
    let builder = Cluster::in_memory(3).entity::<Ledger>();
    let (cluster, shop) =
        start(builder.app(Shop::new().on_order(count_orders)).app(Shop::new().on_order(book_money))).await;
    let receiver = Receiver::willing().await;
    let endpoint = json!({"url": receiver.url, "enabled_events": ["order.*"]});
    assert_eq!(post(&cluster, "/v1/webhook_endpoints", "endpoint", &endpoint).await.0, 201);

    let (_, order) = settled(&shop, "o", mugs(2).card("pm_card_ok")).await;
    receiver.wait_until("the order is announced", |receiver| receiver.types_of(&order.id).len() == 4).await;
    tokio::time::timeout(PATIENCE, cluster.advance(Duration::ZERO)).await.expect("all effects are carried out");
    assert_eq!(
        receiver.types_of(&order.id),
        ["order.created", "order.reserved", "order.authorized", "order.confirmed"]
    );
    assert_eq!(receiver.seen().into_values().collect::<Vec<_>>(), [1; 4]);
    let ledger = cluster.entity::<Ledger>("ada").state(Consistency::Linearizable).await.expect("the ledger");
    assert_eq!(ledger.state, Sales { orders: 1, cents: 2000 });
    cluster.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tell_to_an_invalid_id_becomes_a_dead_letter_and_its_order_goes_on() {
    let (cluster, shop) = start(Cluster::in_memory(1).entity::<Ledger>().app(Shop::new().on_order(count_orders))).await;
    let mut draft = mugs(1).card("pm_card_ok");
    draft.customer_id = "Ada Lovelace".into();
    let (_, order) = settled(&shop, "o", draft).await;
    tokio::time::timeout(PATIENCE, cluster.advance(Duration::ZERO)).await.expect("all effects are carried out");
    assert_eq!(shop.order(&order.id).read().await.expect("the order").status, OrderStatus::Confirmed);
    let letters = cluster.dead_letters(None, 10).await.expect("the dead letters").data;
    let [letter] = &letters[..] else { panic!("{letters:?}") };
    assert!(*letter.entity.id == order.id && letter.error.contains("`ledger` with an invalid id"), "{letter:?}");
    cluster.shutdown().await;
}

#[test]
fn world_settles_orders_of_each_card_with_their_reactions() {
    explore(0..20, |seed| {
        let mut world =
            World::new(seed).entity::<Ledger>().app(Shop::new().on_order(count_orders).on_order(book_money));
        world.set_stock("mug", 5).expect("a new SKU");
        let cards = ["pm_card_ok", "pm_card_slow", "pm_card_timeout", "pm_card_declined"];
        let ids = cards.map(|card| world.place_order(card, mugs(1).card(card)).expect("placed").id);
        world.run_until_idle();
        let statuses = ids.each_ref().map(|id| world.order(id).expect("it exists").status);
        assert_eq!(statuses[..3], [OrderStatus::Confirmed; 3]);
        assert_eq!(statuses[3], OrderStatus::Cancelled);
        assert_eq!(world.state::<Ledger>("ada"), Sales { orders: 3, cents: 3000 });

        world.change_order(&ids[0], CancelOrder::all()).expect("cancelled");
        world.run_until_idle();
        assert_eq!(world.state::<Ledger>("ada"), Sales { orders: 3, cents: 2000 });
        assert_eq!(world.stock("mug").expect("the stock").available, 3);
        assert!(world.dead_letters().is_empty());
    });
}

#[test]
fn reaction_cannot_erase_its_order() {
    let mut world = World::new(0).app(Shop::new().on_order(|_| vec![Effect::erase()]));
    world.set_stock("mug", 1).expect("a new SKU");
    let id = world.place_order("o", mugs(1).invoice()).expect("placed").id;
    world.settle();
    assert_eq!(world.order(&id).map(|order| order.status), Ok(OrderStatus::Confirmed));
}
