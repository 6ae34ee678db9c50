//! Compares one of Stripe's objects with a payment. These functions are pure.

use super::difference::{Difference, Kind};
use crate::{
    Money,
    gateway::{
        http::answer::{reason, word},
        messages::Operation,
        stripe::{
            SHOP,
            event::of_intent,
            records::{self, Refund, Source, money},
            routes::is_id,
        },
    },
    order,
    payment::{
        Dispute, DisputeStatus, FoundCharge, History, InFlight, NewPayment, Notice, RefundStatus, Report, State, Status,
    },
};
use serde_json::Value;

/// A difference, and the report that records it; `None` if it needs a person.
pub type Finding = (Difference, Option<Report>);

/// Compares a payment with its intent. A payment whose request is on its way has no difference.
pub fn intent(payment: &State, intent: &Value) -> Option<Finding> {
    let (reference, status) = (word(&intent["id"])?, word(&intent["status"])?);
    let awaited = payment.awaiting_gateway().filter(|awaited| awaited.operation != Operation::Refund);
    let is_open = awaited.is_some() || payment.status == Status::Authorized;
    let is_authorizing = awaited.is_some_and(|awaited| awaited.operation == Operation::Authorize);
    if awaited.is_some_and(|awaited| is_on_its_way(payment, awaited)) {
        return None;
    }
    let amount = received(intent).or_else(|| money(intent, "amount"));
    let notice = match status.as_str() {
        "succeeded" | "canceled" if is_open => Some(of_intent(&status, intent)),
        "requires_capture" if is_authorizing => Some(Notice::Changed),
        "requires_payment_method" if is_authorizing && reason(&intent["last_payment_error"]).is_some() => {
            Some(Notice::Changed)
        }
        "succeeded" if payment.captured > 0 && captured_agrees(payment, intent) => return None,
        "succeeded" => None,
        _ if is_open => return None,
        "requires_capture" | "processing" => None,
        _ if payment.captured > 0 => None,
        _ => return None,
    };
    let kind = if notice.is_some() { Kind::MissedOutcome } else { Kind::Mismatch };
    let detail = format!(
        "the intent is `{status}` at Stripe; the payment is {}, with {} minor units captured",
        payment.status, payment.captured
    );
    Some((Difference::new(kind, &reference, amount, detail), notice.map(Report::Notice)))
}

/// Compares a payment with one of its intent's refunds.
pub fn refund(history: &History, refund: &Refund) -> Option<Finding> {
    let (payment, report) = (history.state(), refund.report(history, Source::Lookup)?);
    if let Report::Notice(Notice::RefundEnded { number, .. }) = &report
        && let Some(own) = payment.all_awaited().find(|own| (own.operation, own.number) == (Operation::Refund, *number))
        && is_on_its_way(payment, own)
    {
        return None;
    }
    // The charge itself is the difference of a payment that has ended without money.
    if payment.status.allowed().is_empty() {
        return None;
    }
    let (kind, detail) = match (&refund.failure, &report) {
        (Some(reason), _) => (Kind::FailedRefund, format!("the refund has failed at Stripe: {reason}")),
        (None, Report::Notice(_)) => (Kind::MissedOutcome, "the refund has succeeded at Stripe".to_owned()),
        (None, _) => (Kind::UnrecordedRefund, "Stripe has made a refund that the shop does not have".to_owned()),
    };
    Some((Difference::new(kind, &refund.id, refund.amount, detail), Some(report)))
}

/// Compares a payment and its order with one of the intent's disputes.
pub fn dispute(payment: &State, order: Option<&order::OrderState>, dispute: &Dispute) -> Option<Finding> {
    let lacks_loss = |order: &order::OrderState| order.is_charged() && order.charged_back() != payment.charged_back();
    if payment.tail.disputes.knows(dispute, true)
        && !(payment.tail.disputes.has_lost() && order.is_some_and(lacks_loss))
    {
        return None;
    }
    let status = match dispute.status {
        DisputeStatus::Open => "open",
        DisputeStatus::Lost => "lost",
        DisputeStatus::Won => "won",
    };
    let difference =
        Difference::new(Kind::Dispute, &dispute.id, dispute.amount, format!("the dispute is {status} at Stripe"));
    Some((difference, Some(Report::Dispute { dispute: dispute.clone(), is_current: true })))
}

/// Finds an inquiry that the payment does not know, or one that has become a chargeback.
pub fn inquiry(history: &History, object: &Value) -> Option<Finding> {
    let report = records::inquiry_report(object, history)?;
    let (dispute, detail) = match &report {
        Report::Inquiry(dispute) => (dispute, "the dispute is an open inquiry at Stripe"),
        Report::Escalation(dispute) => (dispute, "the inquiry has become a chargeback at Stripe"),
        _ => return None,
    };
    Some((Difference::new(Kind::Dispute, &dispute.id, dispute.amount, detail), Some(report)))
}

/// The id and the data of the payment that an intent of this shop was made for; `None` if its metadata names none.
pub fn found_charge(intent: &Value, shop: &str, authorization_valid_ms: u64) -> Option<(String, FoundCharge)> {
    let metadata = &intent["metadata"];
    let id = word(&metadata["payment_id"]).filter(|id| is_id(id) && metadata[SHOP] == shop)?;
    // The metadata of a standalone payment is the client's own, and can have any `order_id`.
    let order_id = word(&metadata["order_id"]).filter(|order_id| is_id(order_id) && order::payment_id(order_id) == id);
    let payment = NewPayment {
        amount: money(intent, "amount")?,
        payment_method: word(&intent["payment_method"]).unwrap_or_default(),
        capture: intent["capture_method"] != "manual",
        metadata: Default::default(),
        authorization_valid_ms,
    };
    let (reference, shop, is_pending) = (word(&intent["id"])?, shop.to_owned(), intent["status"] == "processing");
    Some((id, FoundCharge { reference, shop, order_id, payment, captured: received(intent), is_pending }))
}

/// The amount that the customer has paid; `None` unless the intent has succeeded.
pub fn received(intent: &Value) -> Option<Money> {
    money(intent, "amount_received").filter(|_| intent["status"] == "succeeded")
}

/// The sum of refunds, in minor units.
pub fn sum<'a>(refunds: impl Iterator<Item = &'a Refund>) -> i64 {
    refunds.filter_map(|refund| refund.amount).map(|amount| amount.amount()).sum()
}

fn captured_agrees(payment: &State, intent: &Value) -> bool {
    received(intent).is_some_and(|amount| amount.amount() == payment.captured)
}

/// True if the job of this operation has not ended yet.
fn is_on_its_way(payment: &State, operation: InFlight) -> bool {
    let own = |number| payment.refunds.numbered(number);
    let is_sent = match own(operation.number).filter(|_| operation.operation == Operation::Refund) {
        Some(refund) => refund.status == RefundStatus::Pending,
        None => payment.in_flight.is_some() && payment.status != Status::Unknown,
    };
    is_sent && !payment.is_pending_at_gateway(operation)
}
