//! The state that format 5 adds to an order.
//!
//! Programs can build [`State`], [`super::OrderView`] and every struct in them, so none of these can get a new field.
//! Both have [`Extras`], and an annex is one more entry of its `names`, after those of the lines: a control character,
//! which no name can have, and JSON. Only this file knows that form. Events have the same data in ordinary fields.

use super::{Extras, State, external::Receipt, terms::Terms};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::sync::Arc;

const MARK: char = '\u{1}';

/// All amounts are minor units.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Annex {
    pub terms: Terms,
    /// Number of SKUs without stock. They are the last of the order's `reservations`.
    pub unstocked_legs: usize,
    /// The money that has arrived outside the gateway, oldest first.
    pub receipts: Vec<Receipt>,
    /// The sum by which returns and cancellations have lowered the amount due.
    pub waived: i64,
    /// The sum by which the chosen refunds are less than the computed ones.
    pub withheld: i64,
    /// The sum of the lost disputes, while there are any; `None` stands for the order's total.
    pub charged_back: Option<i64>,
}

impl Extras {
    pub(crate) fn annex<T: DeserializeOwned>(&self) -> Option<T> {
        serde_json::from_str(self.annex_text()?).ok()
    }

    /// `lines` is the number of the order's lines.
    pub(super) fn set_annex(&mut self, lines: usize, annex: &impl Serialize) {
        self.names.resize(lines, None);
        self.names.push(serde_json::to_string(annex).ok().map(|json| format!("{MARK}{json}")));
    }

    pub(super) fn annex_text(&self) -> Option<&str> {
        self.names.last()?.as_deref()?.strip_prefix(MARK)
    }
}

impl State {
    pub(super) fn has_annex(&self) -> bool {
        self.later.extras.as_ref().is_some_and(|extras| extras.annex_text().is_some())
    }

    /// Decodes the annex, so do not call it for each line.
    pub(super) fn annex(&self) -> Annex {
        self.later.extras.as_ref().and_then(|extras| extras.annex()).unwrap_or_default()
    }

    pub(super) fn change_annex(&mut self, change: impl FnOnce(&mut Annex)) {
        let mut annex = self.annex();
        change(&mut annex);
        let lines = self.details.as_ref().map_or(0, |details| details.items.len());
        Arc::make_mut(self.later.extras.get_or_insert_default()).set_annex(lines, &annex);
    }
}
