//! Reasons for a 409. Programs match all variants of [`Rejection`], so these are texts of [`Rejection::Invalid`].

use super::Rejection;
use quorate_http::problem::{Code, Problem};
use std::fmt::Display;

/// A stable code for clients, and the start of the text.
#[derive(Clone, Copy)]
pub(super) struct Conflict(&'static str, &'static str);

impl Conflict {
    pub const ACTION: Self = Self("action-not-possible", "this action is not possible");
    pub const NOT_DUE: Self = Self("nothing-due", "the order takes no payment");
    pub const MORE_THAN_DUE: Self = Self("more-than-due", "the payment is more than is due");
    pub const PAYMENTS: Self = Self("too-many-payments", "the order has too many payments");
    pub const UNDO: Self = Self("fulfillment-not-undoable", "the shipment cannot be undone");
    pub const WRITE_OFF: Self = Self("stock-not-held", "the units cannot be written off");
    const ALL: [Self; 6] =
        [Self::ACTION, Self::NOT_DUE, Self::MORE_THAN_DUE, Self::PAYMENTS, Self::UNDO, Self::WRITE_OFF];

    pub fn because(self, why: impl Display) -> Rejection {
        Rejection::Invalid { detail: format!("{}: {why}", self.1) }
    }

    /// `None` if the text is that of no conflict.
    pub fn problem(detail: &str) -> Option<Problem> {
        let Self(code, _) = Self::ALL.into_iter().find(|Self(_, start)| detail.starts_with(start))?;
        Some(Problem::new(Code::Conflict, detail).with("reason", code.into()))
    }
}
