//! The methods with which a program writes the draft of an order.

use super::{AdjustmentDraft, ItemDraft, OrderDraft};
use crate::order::{
    api::view::PaymentKind,
    model::{AdjustmentKind, On},
};
use std::collections::BTreeMap;

impl OrderDraft {
    /// An order without items. `currency` is an ISO 4217 code.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let mut draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).card("pm_card_ok");
    /// draft.email = Some("ada@example.com".into());
    /// ```
    pub fn new(customer_id: impl Into<String>, currency: impl Into<String>) -> Self {
        Self {
            customer_id: customer_id.into(),
            items: Vec::new(),
            adjustments: Vec::new(),
            currency: currency.into(),
            payment_method: String::new(),
            confirmation_token: None,
            backorder: false,
            email: None,
            shipping_address: None,
            billing_address: None,
            metadata: BTreeMap::new(),
            gateway_customer: None,
            return_url: None,
            payment: None,
            reservation: None,
        }
    }

    /// Adds a line: an [`ItemDraft`], or a SKU with its quantity and the price of one unit.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).item(ItemDraft::new("cup", 1).price(899));
    /// assert_eq!(draft.items.len(), 2);
    /// ```
    #[must_use]
    pub fn item(mut self, item: impl Into<ItemDraft>) -> Self {
        self.items.push(item.into());
        self
    }

    /// Adds shipping, a tax or a discount.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).adjustment(AdjustmentDraft::shipping(490));
    /// ```
    #[must_use]
    pub fn adjustment(mut self, adjustment: AdjustmentDraft) -> Self {
        self.adjustments.push(adjustment);
        self
    }

    /// Charges this payment method through the gateway.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).card("pm_card_ok");
    /// ```
    #[must_use]
    pub fn card(self, payment_method: impl Into<String>) -> Self {
        Self { payment_method: payment_method.into(), ..self }
    }

    /// Lets the customer pay outside the gateway: by invoice, by transfer or on delivery.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).invoice();
    /// ```
    #[must_use]
    pub fn invoice(self) -> Self {
        Self { payment: Some(PaymentKind::External), ..self }
    }

    /// Lets the order wait for stock.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).card("pm_card_ok").backorder();
    /// ```
    #[must_use]
    pub fn backorder(self) -> Self {
        Self { backorder: true, ..self }
    }

    /// Takes over the units of this held reservation.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let draft = OrderDraft::new("ada", "EUR").item(("mug", 2, 1999)).invoice().reservation("res_6h303vaz912sekgbtnhkqjstc6");
    /// ```
    #[must_use]
    pub fn reservation(self, id: impl Into<String>) -> Self {
        Self { reservation: Some(id.into()), ..self }
    }
}

impl ItemDraft {
    /// A line without a price. [`ItemDraft::price`] or a hook must set one.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let download = ItemDraft::new("e-book", 1).price(535).name("Sketch of the Analytical Engine").unstocked();
    /// ```
    pub fn new(sku: impl Into<String>, quantity: u32) -> Self {
        Self { sku: sku.into(), name: None, quantity: quantity.into(), unit_price: None, stocked: None }
    }

    /// Sets the price of one unit, in minor units.
    #[must_use]
    pub fn price(self, unit_price: i64) -> Self {
        Self { unit_price: Some(unit_price), ..self }
    }

    /// Sets the product's name, as the customer saw it.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// Marks a download, a service or a fee: the SKU needs no stock.
    #[must_use]
    pub fn unstocked(self) -> Self {
        Self { stocked: Some(false), ..self }
    }
}

/// A SKU, its quantity, and the price of one unit.
impl<S: Into<String>> From<(S, u32, i64)> for ItemDraft {
    fn from((sku, quantity, unit_price): (S, u32, i64)) -> Self {
        Self::new(sku, quantity).price(unit_price)
    }
}

impl AdjustmentDraft {
    /// A shipping charge, in minor units.
    pub fn shipping(amount: i64) -> Self {
        Self::of(AdjustmentKind::Shipping, amount)
    }

    /// A tax that is added to the total.
    pub fn tax(amount: i64) -> Self {
        Self::of(AdjustmentKind::Tax, amount)
    }

    /// A tax that the prices already contain.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let vat = AdjustmentDraft::included_tax(380).name("VAT 19 %").sku("mug");
    /// ```
    pub fn included_tax(amount: i64) -> Self {
        Self { included: Some(true), ..Self::tax(amount) }
    }

    /// An amount that is subtracted from the total.
    ///
    /// ```
    /// # use quorate_shop::library::*;
    /// let free_shipping = AdjustmentDraft::discount(490).on_shipping();
    /// ```
    pub fn discount(amount: i64) -> Self {
        Self::of(AdjustmentKind::Discount, amount)
    }

    /// Sets the label that the customer sees.
    #[must_use]
    pub fn name(self, name: impl Into<String>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    /// The tax or discount belongs to the lines of this SKU, and is refunded with them.
    #[must_use]
    pub fn sku(self, sku: impl Into<String>) -> Self {
        Self { sku: Some(sku.into()), ..self }
    }

    /// The tax or discount belongs to shipping, and is refunded with it.
    #[must_use]
    pub fn on_shipping(self) -> Self {
        Self { on: Some(On::Shipping), ..self }
    }

    fn of(kind: AdjustmentKind, amount: i64) -> Self {
        Self { kind, name: None, amount, sku: None, on: None, included: None }
    }
}
