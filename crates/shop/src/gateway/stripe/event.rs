//! Reads an event of Stripe. It uses only members that all recent versions of the API have, because a webhook endpoint
//! has a version of its own.

use super::records::{self, Refund, money};
use crate::{
    gateway::http::answer::{reason, word},
    payment::Notice,
};
use serde_json::Value;

/// An event about a PaymentIntent.
#[derive(Debug, PartialEq, Eq)]
pub struct Event {
    pub intent: String,
    /// The payment that the metadata names. People can edit metadata, so it is only a hint.
    pub payment_id: Option<String>,
    pub subject: Subject,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Subject {
    Payment(Notice),
    Refund(Refund),
    /// The charge has a new refund. The event does not say which one.
    Refunds,
}

impl Event {
    /// `None` for an event that means nothing for a payment.
    pub fn read(event: &Value) -> Option<Self> {
        let object = &event["data"]["object"];
        let (family, happened) = event["type"].as_str()?.rsplit_once('.')?;
        let subject = match family {
            "payment_intent" => Subject::Payment(of_intent(happened, object)),
            "refund" | "charge.refund" => Subject::Refund(Refund::read(object)?),
            "charge.dispute" => Subject::Payment(Notice::Disputed(records::dispute(object)?)),
            "charge" if happened == "refunded" => Subject::Refunds,
            "charge" => Subject::Payment(Notice::Changed),
            _ => return None,
        };
        let intent = word(&object[if family == "payment_intent" { "id" } else { "payment_intent" }])?;
        Some(Self { intent, payment_id: word(&object["metadata"]["payment_id"]), subject })
    }
}

/// `happened` is the last word of the event's type, or the status of the intent.
pub(super) fn of_intent(happened: &str, intent: &Value) -> Notice {
    match happened {
        "succeeded" => money(intent, "amount_received").map_or(Notice::Changed, |amount| Notice::Captured { amount }),
        "canceled" => Notice::Cancelled {
            expired: matches!(intent["cancellation_reason"].as_str(), Some("automatic" | "expired")),
            reason: reason(&intent["last_payment_error"]).unwrap_or_else(|| "canceled".into()),
        },
        _ => Notice::Changed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Money;
    use serde_json::json;

    fn read(kind: &str, object: Value) -> Option<Event> {
        Event::read(&json!({"type": kind, "data": {"object": object}}))
    }

    #[test]
    fn a_success_carries_the_received_amount_in_our_unit() {
        let intent = json!({"id": "pi_1", "amount": 900, "amount_received": 500, "currency": "isk"});
        let amount = Money::new(5, "ISK".parse().expect("known")).expect("in range");
        let event = read("payment_intent.succeeded", intent).expect("an event");
        assert_eq!((event.intent.as_str(), event.subject), ("pi_1", Subject::Payment(Notice::Captured { amount })));
    }

    #[test]
    fn an_event_without_an_intent_means_nothing() {
        assert_eq!(read("customer.created", json!({"id": "cus_1"})), None);
        assert_eq!(read("charge.dispute.created", json!({"id": "dp_1", "payment_intent": null})), None);
        assert_eq!(read("payment_intent.succeeded", json!([1])), None);
        assert_eq!(Event::read(&json!("text")), None);
    }
}
