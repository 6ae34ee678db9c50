//! The requests that change an order, and the methods with which a program writes them.

use super::{CancelOrder, CreditOrder, FulfillOrder, RecordPayment, RefundOrder, ReturnOrder};
use crate::{
    FieldError,
    order::{Command, ParcelLine, Resolution, api::returns::ChosenRefund},
    payment::Amount,
};

/// A request for [`OrderRef::change`](super::OrderRef::change). Only the shop's own types implement it.
pub trait OrderRequest {
    #[doc(hidden)]
    fn into_command(self) -> Result<Command, Vec<FieldError>>;
}

/// Undoes a payment that was recorded by mistake.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UndoPayment(String);

impl FulfillOrder {
    /// Ships everything that is left.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = FulfillOrder::all().tracking("1Z999AA10123456784");
    /// ```
    pub fn all() -> Self {
        Self::default()
    }

    /// Ships these units of each SKU.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = FulfillOrder::items([("mug", 1), ("cup", 2)]);
    /// ```
    pub fn items<S: Into<String>>(items: impl IntoIterator<Item = (S, u32)>) -> Self {
        Self { items: Some(lines(items)), ..Self::default() }
    }

    /// Sets the carrier's tracking number.
    #[must_use]
    pub fn tracking(self, tracking: impl Into<String>) -> Self {
        Self { tracking: Some(tracking.into()), ..self }
    }
}

impl CancelOrder {
    /// Cancels, restocks and refunds everything that is not shipped.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = CancelOrder::all().reason("changed my mind");
    /// ```
    pub fn all() -> Self {
        Self::default()
    }

    /// Cancels these units of a confirmed order.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = CancelOrder::items([("mug", 1)]).restock(false);
    /// ```
    pub fn items<S: Into<String>>(items: impl IntoIterator<Item = (S, u32)>) -> Self {
        Self { items: Some(lines(items)), ..Self::default() }
    }

    /// Sets the reason, as free text.
    #[must_use]
    pub fn reason(self, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..self }
    }

    /// With `false`, the units are written off, for example because they are broken.
    #[must_use]
    pub fn restock(self, restock: bool) -> Self {
        Self { restock: Some(restock), ..self }
    }

    /// Cancels a whole order even if it needs attention.
    #[must_use]
    pub fn strict(self) -> Self {
        Self { strict: Some(true), ..self }
    }

    /// Replaces the whole computed refund, in minor units. It may be 0.
    #[must_use]
    pub fn refund(self, amount: i64, currency: &str) -> Self {
        Self { refund: Some(ChosenRefund { amount, currency: currency.to_owned() }), ..self }
    }
}

impl ReturnOrder {
    /// Restocks and refunds everything that was shipped and has not come back.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = ReturnOrder::all().refund_shipping();
    /// ```
    pub fn all() -> Self {
        Self::default()
    }

    /// Restocks and refunds these shipped units.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = ReturnOrder::items([("mug", 1)]).reason("chipped").restock(false);
    /// ```
    pub fn items<S: Into<String>>(items: impl IntoIterator<Item = (S, u32)>) -> Self {
        Self { items: Some(lines(items)), ..Self::default() }
    }

    /// Sets the reason, as free text.
    #[must_use]
    pub fn reason(self, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..self }
    }

    /// With `false`, the units stay out of stock.
    #[must_use]
    pub fn restock(self, restock: bool) -> Self {
        Self { restock: Some(restock), ..self }
    }

    /// Also refunds the shipping with its tax, once for each order.
    #[must_use]
    pub fn refund_shipping(self) -> Self {
        Self { refund_shipping: Some(true), ..self }
    }

    /// Replaces the whole computed refund, in minor units. It may be 0.
    #[must_use]
    pub fn refund(self, amount: i64, currency: &str) -> Self {
        Self { refund: Some(ChosenRefund { amount, currency: currency.to_owned() }), ..self }
    }
}

impl RefundOrder {
    /// Refunds all that is still refundable, without a return.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = RefundOrder::all().reason("lost in the mail");
    /// ```
    pub fn all() -> Self {
        Self::default()
    }

    /// Refunds these minor units, without a return.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = RefundOrder::amount(500, "EUR").reason("late");
    /// ```
    pub fn amount(amount: i64, currency: &str) -> Self {
        Self { amount: Some(money(amount, currency)), reason: None }
    }

    /// Sets the reason, as free text.
    #[must_use]
    pub fn reason(self, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..self }
    }
}

impl RecordPayment {
    /// Records minor units that have arrived for an invoice.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = RecordPayment::new(2000, "EUR").reference("transfer 4711");
    /// ```
    pub fn new(amount: i64, currency: &str) -> Self {
        Self { amount: money(amount, currency), reference: None }
    }

    /// Sets your own text, such as the number of the transfer.
    #[must_use]
    pub fn reference(self, reference: impl Into<String>) -> Self {
        Self { reference: Some(reference.into()), ..self }
    }
}

impl UndoPayment {
    /// Takes an id from the order's `payments`.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = UndoPayment::new("rcp_6h303vaz912sekgbtnhkqjstc6_1");
    /// ```
    pub fn new(payment_id: impl Into<String>) -> Self {
        Self(payment_id.into())
    }
}

impl CreditOrder {
    /// Lowers the amount due of an invoice by these minor units.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let request = CreditOrder::new(590, "EUR").reason("parcel refused");
    /// ```
    pub fn new(amount: i64, currency: &str) -> Self {
        Self { amount: money(amount, currency), reason: None }
    }

    /// Sets the reason, as free text.
    #[must_use]
    pub fn reason(self, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..self }
    }
}

impl OrderRequest for FulfillOrder {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for CancelOrder {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for ReturnOrder {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for RefundOrder {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for RecordPayment {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for CreditOrder {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        self.validate()
    }
}

impl OrderRequest for UndoPayment {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        Ok(Command::UndoPayment { payment_id: self.0 })
    }
}

impl OrderRequest for Resolution {
    fn into_command(self) -> Result<Command, Vec<FieldError>> {
        Ok(Command::Resolve(self))
    }
}

fn lines<S: Into<String>>(items: impl IntoIterator<Item = (S, u32)>) -> Vec<ParcelLine> {
    items.into_iter().map(|(sku, quantity)| ParcelLine { sku: sku.into(), quantity: quantity.into() }).collect()
}

fn money(amount: i64, currency: &str) -> Amount {
    Amount { amount, currency: currency.to_owned() }
}
