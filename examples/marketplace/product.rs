//! The catalogue. A product's id is its SKU, which begins with its seller: `ada.mug`.

use quorate::prelude::*;
use serde::{Deserialize, Serialize};

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Product {
    /// `None` while it is not for sale.
    pub offer: Option<Offer>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct Offer {
    pub name: String,
    /// In cents.
    pub price: u32,
}

#[quorate::entity(name = "product", http = "/v1/products", get(state), post(offer, withdraw))]
impl Product {
    /// Put the product on sale, or change its name and its price in cents.
    fn offer(product: &mut Draft<Self>, context: &Context<'_>, name: String, price: u32) -> Result<(), String> {
        if seller_of(context.id).is_none() {
            return Err("a SKU begins with its seller and a dot, as in ada.mug".into());
        }
        product.emit(Some(Offer { name, price }));
        Ok(())
    }

    /// Take the product off sale.
    fn withdraw(product: &mut Draft<Self>) {
        product.emit(None);
    }

    fn evolve(&mut self, offer: &Option<Offer>) {
        self.offer.clone_from(offer);
    }
}

pub fn seller_of(sku: &str) -> Option<&str> {
    sku.split_once('.').map(|(seller, _)| seller).filter(|seller| !seller.is_empty())
}
