//! The events of orders, payments and reservations that endpoints can receive. Each event of a history
//! becomes one event for endpoints, or none.
//!
//! The type says what happened to the subject: `order.confirmed`, `payment.captured`. The event contains
//! the subject as `GET` showed it at that moment.

use super::{Endpoint, EndpointView};
use crate::{
    Order, OrderView, Payment, PaymentView, Reservation, ReservationView, history, order, payment, reservation,
};
use quorate_entity::Entity;
use quorate_http::time::rfc3339;
use quorate_runtime::cluster::Recorded;
use serde::Serialize;
use serde_json::{Value, json};

/// An entity whose events endpoints can receive. The entity's type is also the family of its events.
pub trait Announced: Entity {
    /// All names that can follow the family's name.
    fn words() -> Vec<&'static str>;
    fn mark(state: &Self::State) -> Mark;
    /// The name of an event that led from `before` to `after`; `None` if the event is internal.
    fn word(before: Mark, event: &Self::Event, after: Mark) -> Option<&'static str>;
    /// True if an event that has a name changes nothing that the name stands for.
    #[doc(hidden)]
    fn is_silent(_before: &Self::State, _event: &Self::Event) -> bool {
        false
    }
    /// The subject as `GET` shows it.
    fn view(id: &str, state: &Self::State, version: u64) -> Option<Value>;
    /// The id of the entity's event number `sequence`.
    fn event_id(id: &str, sequence: u64) -> String {
        format!("evt_{id}_{sequence}")
    }
}

/// Applies an event to a state. Returns the event's name, as [`Announced::word`] does.
pub fn apply<E: Announced>(state: &mut E::State, event: &E::Event) -> Option<&'static str> {
    let before = E::mark(state);
    let is_silent = E::is_silent(state, event);
    E::evolve(state, event);
    if is_silent { None } else { E::word(before, event, E::mark(state)) }
}

/// The part of a state that shows whether an event changed what clients see.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Mark {
    exists: bool,
    status: &'static str,
    /// For an order: the status, or the one that `needs_attention` has interrupted.
    goods: Option<order::Status>,
}

impl Mark {
    /// The name of the status change; `None` if the status is the same.
    fn change(self, after: Mark) -> Option<&'static str> {
        match self.exists {
            false => Some(CREATED),
            true => (self.status != after.status).then_some(after.status),
        }
    }
}

/// The subject type of test events.
pub const TEST: &str = "test";
pub const TEST_TYPE: &str = "webhook.test";

const CREATED: &str = "created";
pub(crate) const UPDATED: &str = "updated";
pub(crate) const PAID: &str = "paid";
const RESUMED: &str = "resumed";
const TRACKING_CORRECTED: &str = "tracking_corrected";
const EXTENDED: &str = "extended";
const REFUNDED: &str = "refunded";
const REFUND_FAILED: &str = "refund_failed";
const CAPTURE_DECLINED: &str = "capture_declined";
const DISPUTED: &str = "disputed";
const DISPUTE_WON: &str = "dispute_won";
const DISPUTE_LOST: &str = "dispute_lost";

impl Announced for Order {
    fn words() -> Vec<&'static str> {
        let statuses = order::Status::ALL.into_iter().filter(|status| *status != order::Status::Pending);
        [CREATED]
            .into_iter()
            .chain(statuses.map(order::Status::name))
            .chain([PAID, RESUMED, TRACKING_CORRECTED, UPDATED])
            .collect()
    }

    fn mark(state: &order::OrderState) -> Mark {
        let goods = match state.status {
            order::Status::NeedsAttention => state.goods_status(),
            status => status,
        };
        Mark { exists: state.details.is_some(), status: state.status.name(), goods: Some(goods) }
    }

    fn word(before: Mark, event: &order::Event, after: Mark) -> Option<&'static str> {
        use order::{Fact, Status};
        let status = match (&event.fact, after.goods) {
            // Every shipment and every return is an event of its own kind, whatever the status is.
            (Fact::Fulfilled { .. }, Some(Status::PartiallyFulfilled)) => Status::PartiallyFulfilled,
            (Fact::Fulfilled { .. }, _) => Status::Fulfilled,
            (Fact::Returned(_) | Fact::ReturnedWith(..), Some(Status::Returned)) => Status::Returned,
            (Fact::Returned(_) | Fact::ReturnedWith(..), _) => Status::PartiallyReturned,
            (Fact::RestCancelled(_) | Fact::RestWrittenOff(_), Some(Status::Returned)) => Status::Returned,
            (Fact::RestCancelled(_) | Fact::RestWrittenOff(_), Some(Status::Cancelled)) => Status::Cancelled,
            (Fact::RestCancelled(_) | Fact::RestWrittenOff(_), _) if before.goods != after.goods => Status::Fulfilled,
            (Fact::RestCancelled(_) | Fact::RestWrittenOff(_) | Fact::ShippingEnded, _)
            | (Fact::FulfillmentUndone { .. } | Fact::Updated { .. }, _) => return Some(UPDATED),
            (Fact::TrackingCorrected { .. }, _) => return Some(TRACKING_CORRECTED),
            (Fact::PaymentRecorded { .. } | Fact::Credited { .. } | Fact::DueLowered { .. }, _) => return Some(PAID),
            // The status that comes back was announced before. Warehouses would ship again on a second `order.confirmed`.
            (_, goods) if before.status == Status::NeedsAttention.name() && goods == before.goods => {
                return before.change(after).map(|_| RESUMED);
            }
            _ => return before.change(after),
        };
        Some(status.name())
    }

    fn is_silent(before: &order::OrderState, event: &order::Event) -> bool {
        use order::Fact;
        match (&event.fact, &before.details) {
            (Fact::Updated { contact, .. }, Some(details)) => {
                contact.shipping_address == details.contact.shipping_address
            }
            (Fact::PaymentRecorded { .. } | Fact::Credited { .. } | Fact::DueLowered { .. }, _) => {
                !before.becomes_paid_by(&event.fact)
            }
            _ => false,
        }
    }

    fn view(id: &str, state: &order::OrderState, version: u64) -> Option<Value> {
        shown(OrderView::of(id, state, version))
    }

    /// The same id as in the order's own history.
    fn event_id(id: &str, sequence: u64) -> String {
        history::event_id(id, sequence)
    }
}

impl Announced for Payment {
    fn words() -> Vec<&'static str> {
        let own = [REFUNDED, REFUND_FAILED, CAPTURE_DECLINED, DISPUTED, DISPUTE_WON, DISPUTE_LOST];
        payment::Status::ALL.into_iter().map(payment::Status::name).chain(own).collect()
    }

    fn mark(state: &payment::State) -> Mark {
        Mark { exists: state.exists(), status: state.status.name(), goods: None }
    }

    fn word(before: Mark, event: &payment::Event, after: Mark) -> Option<&'static str> {
        match event.fact {
            payment::Fact::RefundRecorded(ref refund) => {
                Some(if refund.failure.is_some() { REFUND_FAILED } else { REFUNDED })
            }
            payment::Fact::Refunded { .. } | payment::Fact::RefundSucceeded { .. } => Some(REFUNDED),
            payment::Fact::RefundFailed { .. } | payment::Fact::RefundFailedLate { .. } => Some(REFUND_FAILED),
            payment::Fact::DisputeChanged(ref dispute) => Some(match dispute.status {
                payment::DisputeStatus::Open => DISPUTED,
                payment::DisputeStatus::Won => DISPUTE_WON,
                payment::DisputeStatus::Lost => DISPUTE_LOST,
            }),
            payment::Fact::CaptureDeclined { .. } => Some(CAPTURE_DECLINED),
            _ => before.change(after),
        }
    }

    fn view(id: &str, state: &payment::State, version: u64) -> Option<Value> {
        shown(PaymentView::of(id, state, version))
    }
}

impl Announced for Reservation {
    fn words() -> Vec<&'static str> {
        let statuses = reservation::Status::ALL.into_iter().filter(|status| *status != reservation::Status::Pending);
        [CREATED, EXTENDED, UPDATED].into_iter().chain(statuses.map(reservation::Status::name)).collect()
    }

    fn mark(state: &reservation::State) -> Mark {
        Mark { exists: state.exists(), status: state.status.name(), goods: None }
    }

    fn word(before: Mark, event: &reservation::Event, after: Mark) -> Option<&'static str> {
        match event.fact {
            reservation::Fact::Extended { .. } => Some(EXTENDED),
            reservation::Fact::Changed { .. } => Some(UPDATED),
            _ => before.change(after),
        }
    }

    fn view(id: &str, state: &reservation::State, version: u64) -> Option<Value> {
        shown(ReservationView::of(id, state, version))
    }
}

fn shown(view: Option<impl Serialize>) -> Option<Value> {
    view.and_then(|view| serde_json::to_value(view).ok())
}

/// All event types.
pub fn types() -> Vec<String> {
    fn family<E: Announced>() -> impl Iterator<Item = String> {
        E::words().into_iter().map(type_of::<E>)
    }
    family::<Order>().chain(family::<Payment>()).chain(family::<Reservation>()).collect()
}

pub fn type_of<E: Entity>(word: &str) -> String {
    format!("{}.{word}", E::TYPE)
}

/// The requests that endpoints receive, for the API's description.
pub fn description() -> Value {
    fn family<E: Announced>(schema: &str) -> (String, Value) {
        let types: Vec<_> = E::words().into_iter().map(type_of::<E>).collect();
        let object = json!({"$ref": format!("#/components/schemas/{schema}")});
        let time = json!({"type": "string", "format": "date-time"});
        let event = json!({
            "type": "object",
            "required": ["id", "type", "created", "sequence", "data"],
            "properties": {
                "id": {"type": "string", "description": "The same each time that the event is sent"},
                "type": {"type": "string", "enum": types},
                "created": time,
                "sequence": {"type": "integer", "description": "Number of the event among those of its subject"},
                "data": {"type": "object", "required": ["object"], "properties": {"object": object}},
            },
        });
        let request = json!({"post": {
            "operationId": format!("receive_{}_event", E::TYPE),
            "summary": format!("What happened to {} {}", if E::TYPE == "order" { "an" } else { "a" }, E::TYPE),
            "description": "Signed as by Standard Webhooks. `data.object` is the subject after the event.",
            "requestBody": {"required": true, "content": {"application/json": {"schema": event}}},
            "responses": {"2XX": {"description": "The event was received. Any other response: it is sent again."}},
        }});
        (E::TYPE.to_owned(), request)
    }
    [family::<Order>("Order"), family::<Payment>("Payment"), family::<Reservation>("OwnReservation")]
        .into_iter()
        .collect()
}

/// True if an entry of `enabled_events` includes this type.
pub fn matches(pattern: &str, event_type: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(family) => event_type.starts_with(family),
        None => pattern == event_type,
    }
}

/// True if `text` is a valid entry of `enabled_events`.
pub fn is_pattern(text: &str, types: &[String]) -> bool {
    let whole = text == "*" || text.strip_suffix(".*").is_some_and(|family| !family.contains(['.', '*']));
    types.iter().any(|known| text == known || (whole && matches(text, known)))
}

/// The body of a webhook request. `object` is the subject after the event.
pub fn body<E: Announced>(id: &str, word: &str, recorded: &Recorded<E::Event>, object: Value) -> Vec<u8> {
    let event = json!({
        "id": E::event_id(id, recorded.sequence),
        "type": type_of::<E>(word),
        "created": rfc3339(recorded.at_ms),
        "sequence": recorded.sequence,
        "data": {"object": object},
    });
    event.to_string().into_bytes()
}

/// The body of a test event. Its object is the endpoint.
pub fn test_body(id: &str, now_ms: u64, endpoint: &Endpoint) -> Vec<u8> {
    let object = shown(Some(EndpointView::of(endpoint)));
    let event =
        json!({"id": id, "type": TEST_TYPE, "created": rfc3339(now_ms), "sequence": 1, "data": {"object": object}});
    event.to_string().into_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_is_named_alone_by_its_family_or_by_all() {
        let types = types();
        for known in ["order.created", "order.confirmed", "payment.refunded", "payment.unknown", "reservation.held"] {
            assert!(types.iter().any(|it| it == known), "{known}");
            assert!(is_pattern(known, &types) && matches(known, known) && matches("*", known), "{known}");
        }
        for family in ["*", "order.*", "payment.*", "reservation.*"] {
            assert!(is_pattern(family, &types), "{family}");
        }
        for nonsense in ["", "order", "order.", "order.c*", "**", ".*", "inventory.*", "order.*.x", "order.pending"] {
            assert!(!is_pattern(nonsense, &types), "{nonsense}");
        }
        assert!(matches("order.*", "order.confirmed") && !matches("order.*", "payment.created"));
        assert!(!matches("order.confirmed", "order.confirmed_twice"));
    }

    #[test]
    fn an_event_is_announced_when_people_see_a_change() {
        let event = |fact| order::Event { at_ms: 1, fact };
        let mark = |status: order::Status| Mark { exists: true, status: status.name(), goods: Some(status) };
        let word = |before, fact, after| Order::word(before, &event(fact), after);
        use order::{Fact, Status};
        let nowhere = Mark { exists: false, ..mark(Status::Pending) };
        assert_eq!(word(nowhere, Fact::StockReserved, mark(Status::Pending)), Some("created"));
        assert_eq!(word(mark(Status::Pending), Fact::StockReserved, mark(Status::Reserved)), Some("reserved"));
        assert_eq!(word(mark(Status::Authorized), Fact::StockCommitted, mark(Status::Authorized)), None);
        let parcel = Fact::Fulfilled { items: Vec::new(), tracking: None };
        let part = mark(Status::PartiallyFulfilled);
        assert_eq!(word(part, parcel, part), Some("partially_fulfilled"));
    }

    #[test]
    fn ids_of_events_differ_between_an_order_and_its_payment() {
        assert_eq!(Order::event_id("ord_7", 3), "evt_7_3");
        assert_eq!(Payment::event_id("pay_7", 3), "evt_pay_7_3");
    }
}
