//! The choices of a new order beyond its lines: the way to pay, a reservation, and included taxes.

use super::{OrderState, Reservation};
use crate::stock::{Leg, batch::CHAIN_LEGS_MAX};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;

/// The choices of a new order that `NewOrder` and `Extras` have no place for.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Terms {
    /// The order asks its stocks in batches.
    pub(crate) is_batched: bool,
    /// The customer pays outside the gateway.
    pub(crate) is_external: bool,
    /// The id of the reservation that the order takes over.
    pub(crate) reservation: Option<String>,
    /// The indexes of the lines that need no stock.
    pub(crate) unstocked: Vec<usize>,
    /// The index and the amount of each tax that the prices contain. It changes neither the total nor a refund, so its
    /// amount among the order's adjustments is 0.
    pub(crate) included: Vec<(usize, i64)>,
}

impl Terms {
    /// Adds the terms to JSON that shows the order's `items` and `adjustments`.
    pub(super) fn add_to(&self, order: &mut Value) {
        for at in &self.unstocked {
            if let Some(item) = order["items"].get_mut(at) {
                item["stocked"] = false.into();
            }
        }
        for (at, amount) in &self.included {
            if let Some(tax) = order["adjustments"].get_mut(at) {
                tax["amount"] = (*amount).into();
                tax["included"] = true.into();
            }
        }
        if self.is_external {
            order["payment"] = "external".into();
        }
        if let Some(id) = &self.reservation {
            order["reservation"] = id.as_str().into();
        }
    }
}

impl OrderState {
    pub(super) fn take_terms(&mut self, terms: &Terms) {
        let Some(details) = self.details.clone() else { return };
        let lines = terms.unstocked.iter().filter_map(|at| details.items.get(*at));
        let unstocked: BTreeSet<_> = lines.map(|item| &item.sku).collect();
        self.reservations.sort_by_key(|leg| unstocked.contains(&leg.sku));
        let books = self.books_mut();
        books.terms = terms.clone();
        books.unstocked_legs = unstocked.len();
    }

    /// The reservations of the SKUs that have a stock.
    pub(crate) fn stocked(&self) -> &[Reservation] {
        &self.reservations[..self.reservations.len().saturating_sub(self.books().unstocked_legs)]
    }

    /// Those of the items that have a stock.
    pub(super) fn with_stock(&self, items: &[Leg]) -> Vec<Leg> {
        let unstocked: BTreeSet<_> = self.reservations[self.stocked().len()..].iter().map(|leg| &leg.sku).collect();
        items.iter().filter(|item| !unstocked.contains(&item.sku)).cloned().collect()
    }

    pub(super) fn is_batched(&self) -> bool {
        let is_large = self.details.as_ref().is_some_and(|details| details.items.len() > CHAIN_LEGS_MAX);
        is_large || self.books().terms.is_batched
    }
}
