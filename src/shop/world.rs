//! The shop in a [`World`].

use super::{Error, Order, OrderDraft, OrderRequest, OrderView, Payment, Reservation, Shop, Stock, StockView};
use crate::testing::{World, WorldApp};
use quorate_shop::{
    gateway::{instant_sandbox, messages::HANDLER},
    library::offline,
    order::Command,
    stock::sku::entity_id,
};

/// The shop's methods of a [`World`] that has `.app(Shop::new())`. The effects of each change wait, as in [`World::ask`].
/// The errors are those of a cluster.
///
/// ```
/// use quorate::{prelude::*, shop::{FulfillOrder, OrderDraft, OrderStatus, ShopWorld}};
///
/// let mut world = World::new(7).app(Shop::new());
/// world.set_stock("mug", 5)?;
/// let id = world.place_order("first", OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).card("pm_card_ok"))?.id;
/// world.run_until_idle();
/// assert_eq!(world.order(&id)?.status, OrderStatus::Confirmed);
/// assert_eq!(world.stock("mug")?.available, 3);
/// assert_eq!(world.change_order(&id, FulfillOrder::all())?.status, OrderStatus::Fulfilled);
/// # Ok::<(), quorate::shop::Error>(())
/// ```
pub trait ShopWorld {
    /// Places an order, without hooks. `key` determines its id, and cannot be used again.
    fn place_order(&mut self, key: &str, draft: OrderDraft) -> Result<OrderView, Error>;

    /// Changes an order, and returns it directly after the change.
    fn change_order(&mut self, id: &str, request: impl OrderRequest) -> Result<OrderView, Error>;

    /// The order as it is now.
    fn order(&self, id: &str) -> Result<OrderView, Error>;

    /// Sets the units of a SKU that are not sold, and creates the SKU if it is new.
    fn set_stock(&mut self, sku: &str, on_hand: u64) -> Result<StockView, Error>;

    /// The levels of a SKU as they are now.
    fn stock(&self, sku: &str) -> Result<StockView, Error>;
}

/// The gateway is always the sandbox, and no webhook is sent.
impl WorldApp for Shop {
    fn add_to(self, world: World) -> World {
        let world = world.entity::<Order>().entity::<Payment>().entity::<Stock>().entity::<Reservation>();
        self.reactions.into_iter().fold(world.task_handler(HANDLER, instant_sandbox), World::tap::<Order>)
    }
}

impl ShopWorld for World {
    fn place_order(&mut self, key: &str, draft: OrderDraft) -> Result<OrderView, Error> {
        ask_order(self, &offline::order_id(key), offline::place_command(draft)?)
    }

    fn change_order(&mut self, id: &str, request: impl OrderRequest) -> Result<OrderView, Error> {
        ask_order(self, id, offline::change_command(request)?)
    }

    fn order(&self, id: &str) -> Result<OrderView, Error> {
        offline::order_view(id, &self.state::<Order>(id), self.version::<Order>(id))
    }

    fn set_stock(&mut self, sku: &str, on_hand: u64) -> Result<StockView, Error> {
        let sku = offline::checked_sku(sku)?;
        let asked = self.ask::<Stock>(&entity_id(&sku), offline::set_stock_command(on_hand)?);
        asked.map_err(|error| offline::stock_error(&sku, error))?;
        self.stock(&sku)
    }

    fn stock(&self, sku: &str) -> Result<StockView, Error> {
        let sku = offline::checked_sku(sku)?;
        let id = entity_id(&sku);
        offline::stock_view(&sku, &self.state::<Stock>(&id), self.version::<Stock>(&id))
    }
}

fn ask_order(world: &mut World, id: &str, command: Command) -> Result<OrderView, Error> {
    world.ask::<Order>(id, command).map_err(|error| offline::order_error(id, error))?;
    world.order(id)
}
