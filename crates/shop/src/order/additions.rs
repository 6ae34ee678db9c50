//! The members of an order's JSON that [`OrderView`] has no fields for. `compat::order` attaches them to the view.

use super::{OrderState, OrderView, PaymentTrack, Status, StockTrack, resolve::Resolution, terms::Terms};
use crate::Money;
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{ObjectBuilder, RefOr, Schema, Type},
};

const DUE: &str = "due";

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Additions {
    pub terms: Terms,
    pub members: Members,
    is_due: bool,
}

#[derive(Default, Serialize, Deserialize, ToSchema)]
pub(crate) struct Members {
    /// The money that the customer still has to pay. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amount_due: Option<Money>,
    /// The money that has arrived outside the gateway, oldest first. Only with `"payment": "external"`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    pub payments: Option<Vec<RecordedPayment>>,
    /// While the order needs attention: the actions that `POST …/resolve` accepts.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(inline)]
    actions: Option<Vec<Resolution>>,
    /// While the order needs attention: the money that the customer should have got back, and has not.
    #[serde(skip_serializing_if = "Option::is_none")]
    amount_owed: Option<Money>,
}

/// Money that has arrived outside the gateway.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct RecordedPayment {
    /// The money that has arrived.
    pub amount: Money,
    /// The text that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    reference: Option<String>,
    /// When the payment was recorded.
    #[schema(format = DateTime)]
    created_at: String,
}

impl Additions {
    /// For a view that [`OrderView::of`] has made.
    #[expect(clippy::expect_used, reason = "the view has encoded them itself")]
    pub fn of_view(view: &OrderView) -> Self {
        view.additions().expect("the additions of a view are valid").unwrap_or_default()
    }

    pub(super) fn add_to(&self, order: &mut Value) {
        self.terms.add_to(order);
        if self.is_due {
            order["payment_status"] = DUE.into();
        }
        if let (Some(order), Value::Object(members)) = (order.as_object_mut(), json!(self.members)) {
            order.extend(members);
        }
    }
}

impl OrderView {
    /// Adds the books, and the ways out of `needs_attention`.
    pub(super) fn with_additions(mut self, state: &OrderState) -> Self {
        let needs_attention = state.status == Status::NeedsAttention;
        if state.books.is_none() && !needs_attention {
            return self;
        }
        let books = state.books();
        let money = |amount| Money::new(amount, self.currency).ok();
        let mut members = Members::default();
        if needs_attention {
            members.actions = Some(state.resolutions());
            members.amount_owed = money(state.owed());
        }
        if books.terms.is_external {
            members.amount_due = money(state.due());
            let payments = books.receipts.iter().map(|receipt| RecordedPayment {
                amount: receipt.amount,
                reference: receipt.reference.clone(),
                created_at: rfc3339(receipt.at_ms),
            });
            members.payments = Some(payments.collect());
            if state.payment == PaymentTrack::Unknown {
                self.payment_status = state.external_track();
            }
        }
        for (at, amount) in &books.terms.included {
            self.adjustments.get_mut(*at).into_iter().for_each(|tax| tax.amount = *amount);
        }
        let is_due = state.stock == StockTrack::Committed && state.due() > 0;
        self.set_additions(&Additions { terms: books.terms.clone(), members, is_due });
        self
    }
}

/// The schema of an order's whole JSON.
pub(crate) fn schema() -> RefOr<Schema> {
    let mut schema = OrderView::schema();
    if let (RefOr::T(Schema::Object(order)), RefOr::T(Schema::Object(members))) = (&mut schema, Members::schema()) {
        let text = |description: &str| ObjectBuilder::new().schema_type(Type::String).description(Some(description));
        let mut statuses = json!(PaymentTrack::schema())["enum"].as_array().cloned().unwrap_or_default();
        statuses.push(DUE.into());
        let texts = [
            ("payment_status", text("The status of its payment.").enum_values(Some(statuses))),
            ("payment", text("Present if the customer pays outside the gateway.").enum_values(Some(["external"]))),
            ("reservation", text("The id of the reservation that the order was placed with.")),
        ];
        order.properties.extend(members.properties);
        order.properties.extend(texts.map(|(name, schema)| (name.to_owned(), schema.into())));
    }
    schema
}
