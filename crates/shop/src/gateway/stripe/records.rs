//! Reads Stripe's refunds and disputes, and finds out what a refund means for a payment. Webhooks and reconciliations
//! share this.

use super::{amount::from_stripe, refund};
use crate::{
    Money,
    gateway::{
        http::answer::word,
        messages::{GatewayResponse, Operation, key},
    },
    payment::{Dispute, DisputeStatus, History, Notice, OutsideRefund, RefundStatus, Report},
};
use serde_json::Value;

/// People can edit metadata. A larger number in a key was not made by a payment.
const KEY_NUMBER_MAX: u16 = 1000;

/// A refund at Stripe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refund {
    pub id: String,
    /// Our key, from its metadata.
    key: Option<String>,
    pub amount: Option<Money>,
    /// The reason why it has failed.
    pub failure: Option<String>,
    is_pending: bool,
    /// It has succeeded without a change of the account's balance.
    is_unbooked: bool,
}

/// The origin of one of Stripe's objects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// A webhook can be days old.
    Webhook,
    /// It was read just now.
    Lookup,
}

impl Refund {
    /// `None` if it has no id, or a status that is not known.
    pub fn read(object: &Value) -> Option<Self> {
        let (failure, is_pending) = match refund::outcome(object).ok()? {
            GatewayResponse::Declined { reason } => (Some(reason), false),
            response => (None, matches!(response, GatewayResponse::Pending { .. })),
        };
        Some(Self {
            id: word(&object["id"])?,
            key: word(&object["metadata"][refund::KEY]),
            amount: money(object, "amount"),
            is_unbooked: failure.is_none() && !is_pending && object.get("balance_transaction") == Some(&Value::Null),
            failure,
            is_pending,
        })
    }

    /// Reads the refunds of an intent from Stripe's list of them. Failed ones come first, because they make room for others.
    pub fn all_of(intent: &str, objects: &[Value]) -> Vec<Self> {
        let own = objects.iter().rev().filter(|object| object["payment_intent"] == intent);
        let mut refunds: Vec<Self> = own.filter_map(Self::read).collect();
        refunds.sort_by_key(|refund| refund.failure.is_none());
        refunds
    }

    /// The report that the payment needs about this refund; `None` if it agrees with Stripe already.
    pub fn report(&self, history: &History, source: Source) -> Option<Report> {
        let state = history.state();
        if let Some(known) = state.refunds.outside(&self.id) {
            let amount = Money::new(known.amount, state.amount?.currency()).ok()?;
            let has_failed = known.status == RefundStatus::Succeeded && self.failure.is_some();
            return has_failed.then(|| self.as_outside(history, amount));
        }
        if let Some(number) = history.refund_number(&self.id, self.key.as_deref(), self.amount) {
            let is_awaited = state.all_awaited().any(|own| (own.operation, own.number) == (Operation::Refund, number));
            let ended = |outcome| Some(Report::Notice(Notice::RefundEnded { number, outcome }));
            match (&self.failure, is_awaited, state.has_made_refund(number)) {
                (Some(reason), true, _) | (Some(reason), _, true) => return ended(Err(reason.clone())),
                (None, true, _) if !self.is_pending => return ended(Ok(self.id.clone())),
                // The payment has given it up, for example because an operator settled it as failed. An old webhook may
                // be from before a real failure, so only a lookup shows that it was made.
                (None, false, false) if source == Source::Lookup && !history.has_reference(&self.id) => {}
                _ => return None,
            }
        }
        let amount = self.amount?;
        // Older versions of Stripe's API list the released rest of an authorization as a refund.
        let is_release = self.is_unbooked && state.amount?.amount() - state.captured == amount.amount();
        (!is_release).then(|| self.as_outside(history, amount))
    }

    fn as_outside(&self, history: &History, amount: Money) -> Report {
        let unused = self.key.as_deref().filter(|key| !history.has_used(key));
        let key_number = unused.and_then(|given| {
            (1..=KEY_NUMBER_MAX).find(|number| key(history.id(), Operation::Refund, *number) == given)
        });
        Report::Refund(OutsideRefund { reference: self.id.clone(), amount, failure: self.failure.clone(), key_number })
    }
}

/// `None` if it has no id.
pub fn dispute(object: &Value) -> Option<Dispute> {
    let status = match object["status"].as_str() {
        Some("won" | "warning_closed") => DisputeStatus::Won,
        Some("prevented") if is_blocked(object) => DisputeStatus::Won,
        Some("lost" | "prevented") => DisputeStatus::Lost,
        _ => DisputeStatus::Open,
    };
    let reason = word(&object["reason"]).unwrap_or_else(|| "general".into());
    Some(Dispute { id: word(&object["id"])?, status, reason, amount: money(object, "amount") })
}

/// The report that an inquiry has begun, or has become a chargeback; `None` if the dispute shows neither.
pub fn inquiry_report(object: &Value, history: &History) -> Option<Report> {
    let dispute = dispute(object)?;
    match object["status"].as_str()? {
        "warning_needs_response" | "warning_under_review"
            if history.state().tail.disputes.status(&dispute.id).is_none() =>
        {
            Some(Report::Inquiry(dispute))
        }
        "needs_response" | "under_review" if history.is_inquiry(&dispute.id) => Some(Report::Escalation(dispute)),
        _ => None,
    }
}

/// A dispute is prevented either by a resolution, which pays the customer, or by a block, which moves no money.
fn is_blocked(dispute: &Value) -> bool {
    match dispute["payment_method_details"]["card"]["case_type"].as_str() {
        Some("block") => true,
        Some("resolution") => false,
        _ => dispute["balance_transactions"].as_array().is_some_and(Vec::is_empty),
    }
}

/// An amount of an object, in the object's currency.
pub(super) fn money(object: &Value, field: &str) -> Option<Money> {
    from_stripe(object[field].as_i64()?, object["currency"].as_str()?)
}
