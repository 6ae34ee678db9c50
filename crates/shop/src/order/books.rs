//! The terms of an order, and the sums that its shipments and refunds do not show.

use super::{
    OrderState,
    external::{Credit, Receipt},
    terms::Terms,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// All amounts are minor units. The names and the order of the fields are stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Books {
    pub terms: Terms,
    /// Number of SKUs without stock. They are the last of the order's `reservations`.
    pub unstocked_legs: usize,
    /// The money that has arrived outside the gateway, oldest first.
    pub receipts: Vec<Receipt>,
    /// The sum by which credits, returns and cancellations have lowered the amount due.
    pub waived: i64,
    /// The sum by which the chosen refunds are less than the computed ones.
    pub withheld: i64,
    /// The sum of the lost disputes, while there are any; `None` stands for the order's total.
    pub charged_back: Option<i64>,
    /// Oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub credits: Vec<Credit>,
    /// True if staff want the remaining units shipped, although all money is refunded or credited.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_refund_acknowledged: bool,
}

static EMPTY: Books = Books {
    terms: Terms {
        is_batched: false,
        is_external: false,
        reservation: None,
        unstocked: Vec::new(),
        included: Vec::new(),
    },
    unstocked_legs: 0,
    receipts: Vec::new(),
    waived: 0,
    withheld: 0,
    charged_back: None,
    credits: Vec::new(),
    is_refund_acknowledged: false,
};

impl OrderState {
    pub(super) fn books(&self) -> &Books {
        self.books.as_deref().unwrap_or(&EMPTY)
    }

    /// An order with books has extras with one name for each line, like the state that is read from its bytes.
    pub(super) fn books_mut(&mut self) -> &mut Books {
        if self.books.is_none() {
            let lines = self.line_count();
            let extras = self.extras.get_or_insert_default();
            if extras.names.len() != lines {
                Arc::make_mut(extras).names.resize(lines, None);
            }
        }
        self.books.get_or_insert_with(|| Box::new(EMPTY.clone()))
    }
}
