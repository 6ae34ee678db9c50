//! A route of the marketplace that changes an order of the shop.

use crate::product::seller_of;
use quorate::{
    http::{
        App,
        axum::{
            Json, Router,
            extract::{Path, State},
            routing::post,
        },
    },
    prelude::*,
    shop::{FulfillOrder, OrderView},
};

pub fn routes() -> App {
    App { routes: Router::new().route("/v1/sellers/{id}/shipments/{order}", post(ship)), ..App::default() }
}

/// Ships an order, if it belongs to this seller.
async fn ship(
    State(cluster): State<Cluster>,
    Path((seller, id)): Path<(String, String)>,
    key: IdempotencyKey,
) -> Result<Json<OrderView>, Problem> {
    let order = cluster.shop().order(&id);
    if seller_of(&order.read().await?.items[0].sku) != Some(&seller) {
        return Err(Problem::new(Code::NotFound, format!("{seller} has no order {id}")));
    }
    Ok(Json(order.change(key, FulfillOrder::all()).await?))
}
