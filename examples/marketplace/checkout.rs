//! The prices of an order come from the catalogue, whatever its client sends.

use crate::product::{Product, seller_of};
use quorate::{
    prelude::*,
    shop::{AdjustmentDraft, OrderDraft},
};

const SHIPPING_CENTS: i64 = 490;
/// Each line costs one read of the catalogue.
const LINES_MAX: usize = 50;

pub async fn set_prices(cluster: Cluster, mut order: OrderDraft) -> Result<OrderDraft, Problem> {
    if order.currency != "EUR" || order.payment.is_some() || !order.adjustments.is_empty() {
        return Err(refusal("pay in EUR and by card, and send no adjustments"));
    }
    let seller = seller_of(&order.items[0].sku);
    if order.items.len() > LINES_MAX || order.items.iter().any(|item| seller_of(&item.sku) != seller) {
        return Err(refusal(format!("an order has up to {LINES_MAX} products, all of one seller")));
    }
    for item in &mut order.items {
        let product = cluster.entity::<Product>(&item.sku).state(Consistency::Linearizable).await?.state;
        let offer = product.offer.ok_or_else(|| refusal(format!("{} is not for sale", item.sku)))?;
        item.name = Some(offer.name);
        item.unit_price = Some(offer.price.into());
        item.stocked = None;
    }
    Ok(order.adjustment(AdjustmentDraft::shipping(SHIPPING_CENTS)))
}

fn refusal(detail: impl Into<String>) -> Problem {
    Problem::new(Code::ValidationFailed, detail)
}
