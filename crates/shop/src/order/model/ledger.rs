//! The books of an order: its terms, the receipts and credits of an invoice, and the sums that its shipments and
//! refunds do not show.

use super::{Terms, ids::index_of};
use crate::Money;
use serde::{Deserialize, Serialize};

pub(crate) const OWED: &str = "the customer is owed money; pay it back, and record that with `refunded_outside`";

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

/// Money that has arrived outside the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Receipt {
    /// It is 0 if the payment was undone. The receipt keeps its place, so that its id is never used again.
    pub amount: Money,
    pub reference: Option<String>,
    pub at_ms: u64,
}

/// A part of the debt that staff have waived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Credit {
    pub amount: Money,
    pub reason: Option<String>,
    pub at_ms: u64,
}

/// The books of an order to which no event has written.
pub(super) static EMPTY: Books = Books {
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

impl Books {
    /// The payments that were not undone, with their indexes.
    pub(crate) fn receipts(&self) -> impl Iterator<Item = (usize, &Receipt)> {
        self.receipts.iter().enumerate().filter(|(_, receipt)| receipt.amount.amount() > 0)
    }

    pub(super) fn add_credit(&mut self, credit: Credit) {
        self.waived += credit.amount.amount();
        self.credits.push(credit);
    }

    pub(super) fn undo_receipt(&mut self, id: &str, credited: i64) {
        if let Some(receipt) = index_of(id).and_then(|at| self.receipts.get_mut(at))
            && let Ok(nothing) = Money::new(0, receipt.amount.currency())
        {
            receipt.amount = nothing;
            receipt.reference = None;
        }
        self.waived += credited;
    }
}
