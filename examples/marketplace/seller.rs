//! A seller's account follows the money of their orders.

use crate::product::seller_of;
use quorate::{
    prelude::*,
    shop::{OrderChange, OrderView},
};
use serde::{Deserialize, Serialize};

const COMMISSION_PERCENT: i64 = 10;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Seller {
    /// The cents that the marketplace owes the seller.
    balance: i64,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Booked {
    order: String,
    cents: i64,
}

#[quorate::entity(name = "seller", http = "/v1/sellers", get(state))]
impl Seller {
    fn book(seller: &mut Draft<Self>, order: String, cents: i64) {
        seller.emit(Booked { order, cents });
    }

    fn evolve(&mut self, booked: &Booked) {
        self.balance += booked.cents;
    }
}

/// Books the difference that a change makes to the seller's share. So a refund takes back its part.
pub fn book_sale(change: &OrderChange) -> Vec<Effect> {
    let order = &change.after;
    let cents = share(order) - change.before.as_ref().map_or(0, share);
    match seller_of(&order.items[0].sku) {
        Some(seller) if cents != 0 => {
            vec![Effect::tell::<Seller>(seller, &SellerCommand::Book { order: order.id.clone(), cents })]
        }
        _ => Vec::new(),
    }
}

fn share(order: &OrderView) -> i64 {
    let kept = order.amount_paid.amount() - order.refunded.amount() - order.amount_lost.amount();
    kept - kept * COMMISSION_PERCENT / 100
}
