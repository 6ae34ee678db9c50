//! The payment of an order as the API shows it.

use crate::{
    Money,
    order::model::{OrderState, PaymentTrack, StockTrack, receipt_id},
};
use quorate_http::time::rfc3339;
use serde::{Deserialize, Serialize};
use serde_json::json;
use utoipa::{
    PartialSchema, ToSchema,
    openapi::{ObjectBuilder, Type},
};

/// The status of an order's payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum PaymentStatus {
    /// The order is confirmed, and the customer still has to pay outside the gateway.
    Due,
    /// No money is due.
    #[serde(untagged)]
    Track(PaymentTrack),
}

/// A way to pay without the gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum PaymentKind {
    /// By invoice, by transfer or on delivery.
    External,
}

/// Money that has arrived outside the gateway.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct ReceiptView {
    /// The id of the recorded payment. It ends in its number within the order, from 1.
    #[schema(example = "rcp_6h303vaz912sekgbtnhkqjstc6_1")]
    pub id: String,
    /// The money that has arrived.
    pub amount: Money,
    /// The text that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
    /// When the payment was recorded.
    #[schema(format = DateTime)]
    pub created_at: String,
}

/// A part of the debt that staff have waived.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, ToSchema)]
pub struct CreditView {
    /// The money that the customer no longer has to pay.
    pub amount: Money,
    /// The reason that the request gave.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// When the credit was given.
    #[schema(format = DateTime)]
    pub created_at: String,
}

impl PaymentStatus {
    pub(super) fn of(state: &OrderState) -> Self {
        let is_confirmed = state.stock == StockTrack::Committed && state.ending.is_none();
        if is_confirmed && state.due() > 0 {
            Self::Due
        } else if state.is_external() && (is_confirmed || state.payment == PaymentTrack::Unknown) {
            // A return lowers the amount due one event before it changes the track, and a webhook can show that state.
            Self::Track(state.external_track())
        } else {
            Self::Track(state.payment)
        }
    }
}

pub(super) fn receipts(order_id: &str, state: &OrderState) -> Vec<ReceiptView> {
    let views = state.books().receipts().map(|(at, receipt)| ReceiptView {
        id: receipt_id(order_id, at),
        amount: receipt.amount,
        reference: receipt.reference.clone(),
        created_at: rfc3339(receipt.at_ms),
    });
    views.collect()
}

pub(super) fn credits(state: &OrderState) -> Vec<CreditView> {
    let views = state.books().credits.iter().map(|credit| CreditView {
        amount: credit.amount,
        reason: credit.reason.clone(),
        created_at: rfc3339(credit.at_ms),
    });
    views.collect()
}

/// One list of words. The derived schema would be a choice between two lists.
pub(super) fn status_schema() -> ObjectBuilder {
    let mut statuses = json!(PaymentTrack::schema())["enum"].as_array().cloned().unwrap_or_default();
    statuses.push(json!(PaymentStatus::Due));
    text_schema("The status of its payment.").enum_values(Some(statuses))
}

pub(super) fn kind_schema() -> ObjectBuilder {
    text_schema("Present if the customer pays outside the gateway.").enum_values(Some([json!(PaymentKind::External)]))
}

fn text_schema(description: &str) -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::String).description(Some(description))
}
