//! Golden fixtures: events in the format of version 1 must stay readable forever. fixtures/README.md
//! explains how to add more.

use crate::{
    Money, Payment, Stock,
    gateway::messages::NextAction,
    order::{
        self, Address, Adjustment, AdjustmentKind, Contact, Details, Ending, Fact, GivenBack, Item, Order, Reason,
        Reversal, Status,
    },
    payment,
    reservation::{self, Reservation},
    stock::{self, Leg, Owner},
    stored::reserving::batch,
    timeline::Timeline,
};
use quorate_entity::{
    Context, Decision, Entity, Versioned,
    codec::{self, decode},
    decode_event, encode_event,
};
use quorate_runtime::cluster::Recorded;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, fmt::Debug, sync::Arc};

const AT_MS: u64 = 1_800_000_000_123;

fn money(amount: i64) -> Money {
    Money::new(amount, "USD".parse().expect("known")).expect("in range")
}

fn timeline() -> Timeline {
    let event = order::Event { at_ms: AT_MS, fact: Fact::StockReserved };
    let mut timeline = Timeline::default();
    assert_eq!(timeline.extend::<Order>(&[Recorded { sequence: 2, at_ms: 3, event }]), Ok(true));
    timeline
}

fn order_events() -> Vec<crate::order::Event> {
    let address = Address {
        name: Some("Ada".into()),
        line1: "1 High Street".into(),
        line2: None,
        city: "London".into(),
        state: None,
        postal_code: Some("SW1Y 4LB".into()),
        country: "GB".into(),
        phone: None,
    };
    let contact =
        Contact { email: Some("ada@example.com".into()), shipping_address: Some(address), billing_address: None };
    let metadata: BTreeMap<_, _> = [("channel".to_owned(), "web".to_owned())].into();
    let shipping = Adjustment { kind: AdjustmentKind::Shipping, name: Some("Express".into()), amount: 490 };
    let details = Details {
        number: "1".into(),
        customer_id: "cus_1".into(),
        items: vec![Item { sku: "apple".into(), quantity: 2, unit_price: 1999 }],
        adjustments: vec![shipping],
        total: money(4488),
        payment_method: "pm_card_ok".into(),
        backorder: true,
        contact: contact.clone(),
        metadata: metadata.clone(),
        created_at_ms: AT_MS,
        reserved_until_ms: AT_MS + 900_000,
    };
    let reason = || "card_declined".to_owned();
    let items = || vec![Leg { sku: "apple".into(), quantity: 2 }];
    let return_id = || "ret_1_1".to_owned();
    let given = || GivenBack {
        return_id: return_id(),
        items: items(),
        price: 3998,
        refund: money(3998),
        reason: Some("chipped".into()),
    };
    let ending = |status| Ending { status, reason: Reason { code: "code".into(), detail: "detail".into() } };
    let extras = order::Extras {
        names: vec![Some("Apple".into())],
        targets: vec![order::Target::Order, order::Target::Sku("apple".into()), order::Target::Shipping],
        payer: payment::Payer { gateway_customer: Some("cus_9".into()), return_url: None },
    };
    let placed_with = Fact::PlacedWith(Arc::new(details.clone()), Arc::new(extras));
    let terms = order::model::Terms {
        is_batched: true,
        is_external: true,
        reservation: Some("res_1".into()),
        unstocked: vec![0],
        included: vec![(0, 78)],
    };
    let placed_on_terms = Fact::PlacedOnTerms(Arc::new(details.clone()), Arc::default(), Box::new(terms));
    let facts = vec![
        Fact::Placed(Arc::new(details)),
        Fact::StockReserved,
        Fact::StockRefused { done: 1, ending: ending(Status::Rejected) },
        Fact::PaymentAuthorized,
        Fact::StockCommitted,
        Fact::PaymentCaptured,
        Fact::PaymentDeclined { reason: reason() },
        Fact::CompensationStarted { ending: ending(Status::Cancelled) },
        Fact::UndoStarted,
        Fact::StockUndone,
        Fact::ReversalStarted,
        Fact::PaymentReversed { outcome: Reversal::Refunded },
        Fact::AttentionNeeded { reason: reason() },
        Fact::CompensationResumed,
        Fact::Ended,
        Fact::StockBackordered { done: 1, sku: "bread".into() },
        Fact::BackorderServed { done: 1, sku: "bread".into() },
        Fact::Fulfilled { items: items(), tracking: Some("1Z999".into()) },
        Fact::Returned(given()),
        Fact::ReturnRestocked { return_id: return_id() },
        Fact::ReturnRefunded { return_id: return_id() },
        Fact::RefundDeclined { return_id: return_id(), reason: reason() },
        Fact::RefundUnresolved { return_id: return_id(), reason: reason() },
        Fact::RefundRetried { return_id: return_id() },
        Fact::PaymentActionRequired,
        Fact::PaymentNotRequired,
        Fact::RestCancelled(given()),
        Fact::RefundRequested(given()),
        Fact::Updated { contact: Box::new(contact), metadata },
        placed_with,
        Fact::ReturnedWith(given(), order::ReturnTerms { restock: false, refund_shipping: true }),
        Fact::ReversalFailed { refunded: 500, reason: reason() },
        Fact::DisputeChanged { attention: Some(reason()) },
        Fact::CaptureDeclined { reason: reason() },
        Fact::CommitRefused { done: 1 },
        Fact::ReservationExpired { sku: "apple".into() },
        Fact::Redacted { timeline: timeline(), state: Box::default() },
        Fact::PaymentProcessing,
        Fact::RefundedAtGateway { reference: "re_1".into(), refund: money(500) },
        Fact::RefundReduced { return_id: return_id(), refund: money(250) },
        Fact::RefundTotalChanged { refunded: 500 },
        Fact::DisputeLost,
        Fact::DisputeClosed,
        Fact::ReversalSkipped,
        Fact::TrackingCorrected { fulfillment_id: "ful_1_1".into(), tracking: Some("1Z998".into()) },
        placed_on_terms,
        Fact::PaymentDeferred,
        Fact::PaymentRecorded { amount: money(500), reference: Some("transfer".into()) },
        Fact::DueLowered { amount: money(500) },
        Fact::RefundOwed { return_id: return_id() },
        Fact::RefundedOutside { refund: money(500) },
        Fact::RefundChosen { withheld: -250 },
        Fact::RestWrittenOff(given()),
        Fact::StockWrittenOff,
        Fact::ShippingEnded,
        Fact::FulfillmentUndone { fulfillment_id: "ful_1_1".into() },
        Fact::ChargedBack { amount: money(500) },
        Fact::Credited { amount: money(500), reason: Some("late".into()) },
        Fact::PaymentUndone { payment_id: "rcp_1_1".into(), amount: money(500), credited: money(250) },
        Fact::LinesQueued { skus: vec!["mug".into()] },
        Fact::RefundAcknowledged,
    ];
    facts.into_iter().map(|fact| crate::order::Event { at_ms: AT_MS, fact }).collect()
}

fn payment_events() -> Vec<payment::Event> {
    use payment::Fact::*;
    let reference = || "auth_1".to_owned();
    let reason = || "card_declined".to_owned();
    let order_id = || "ord_1".to_owned();
    let refund_id = || "re_1_1".to_owned();
    let facts = vec![
        ChargeRequested(payment::Charge {
            order_id: order_id(),
            amount: money(3998),
            payment_method: "pm_card_ok".into(),
        }),
        Authorized { reference: reference() },
        Declined { reason: reason() },
        CaptureRequested,
        Captured { reference: reference() },
        CaptureDeclined { reason: reason() },
        VoidedBeforeAuthorization { order_id: order_id() },
        ReversalRequested,
        VoidRequested,
        Voided { reference: reference() },
        RefundRequested,
        Refunded { reference: reference() },
        ReversalDeclined { reason: reason() },
        OutcomeUnknown { error: "timed out".into() },
        Created(Box::new(payment::NewPayment {
            amount: money(3998),
            payment_method: "pm_card_ok".into(),
            capture: true,
            metadata: [("cart".to_owned(), "7".to_owned())].into(),
            authorization_valid_ms: 604_800_000,
        })),
        PartCaptureRequested { amount: money(1000) },
        ExpiryRequested,
        AuthorizationExpired,
        RefundOpened { refund_id: refund_id(), amount: money(250) },
        RefundSucceeded { refund_id: refund_id(), reference: "re_1".into() },
        RefundFailed { refund_id: refund_id(), reason: reason() },
        RefundUnknown { refund_id: refund_id(), error: "timed out".into() },
        ActionRequired {
            reference: reference(),
            next_action: NextAction {
                kind: "redirect_to_url".into(),
                url: Some("https://bank.example/3ds".into()),
                client_secret: None,
            },
        },
        PayerNamed(payment::Payer {
            gateway_customer: Some("cus_1".into()),
            return_url: Some("https://shop.example/paid".into()),
        }),
        AuthorizationPrepared { reference: reference() },
        GatewayPending { operation: crate::gateway::messages::Operation::Refund, number: 2, reference: "re_1".into() },
        RefundFailedLate { number: 2, reason: reason() },
        DisputeChanged(payment::Dispute {
            id: "dp_1".into(),
            status: payment::DisputeStatus::Lost,
            reason: "fraudulent".into(),
            amount: Some(money(3998)),
        }),
        CaptureDeferred,
        Redacted { timeline: Timeline::default(), state: Box::default() },
        KeysScoped { shop: "5a0f".into() },
        CustomerConfirmed,
        RefundRecorded(payment::OutsideRefund {
            reference: "re_1".into(),
            amount: money(500),
            failure: Some(reason()),
            key_number: Some(2),
        }),
        InquiryOpened { dispute_id: "dp_1".into() },
        InquiryEscalated { dispute_id: "dp_1".into() },
    ];
    facts.into_iter().map(|fact| payment::Event { at_ms: AT_MS, fact }).collect()
}

fn stock_events() -> Vec<stock::Event> {
    use stock::Event::*;
    let order = || Owner::order("ord_1");
    let reservation = || Owner::reservation("res_1");
    vec![
        Put { on_hand: 100, backorder_limit: 7, previous: 0 },
        Adjusted { delta: -3, reason: "broken".into(), previous: 1 },
        Reserved { owner: order(), quantity: 2 },
        Committed { owner: reservation() },
        Released { owner: order() },
        Restocked { owner: order(), quantity: 2 },
        Backordered { owner: order(), quantity: 5, done: 2 },
        Served { owners: vec![order()] },
        Withdrawn { owner: order() },
        Returned { order_id: "ord_1".into(), return_id: "ret_1_1".into(), quantity: 2 },
        Set { on_hand: 6, backorder_limit: 1, previous: 3, counted: Some(10) },
        Cleared { id: "ful_1_1".into(), quantity: 2 },
        Tracked { unshipped: 4 },
        Expired { owners: vec![order()] },
        Renumbered { number: 1 << 50 },
        Snapshot(Box::default()),
        ReservedTentatively { owner: order(), quantity: 2 },
        Kept { owner: order() },
        Reshelved { owner: order(), quantity: 2 },
        BackorderedTentatively { owner: order(), quantity: 2, done: 1 },
        Removed,
        Released { owner: Owner::addition("res_1") },
        Missing { missing: 2, replaced: 1 },
        Claimed(stock::Claim {
            owner: order(),
            wanted: stock::Wanted { leg: 1, quantity: 2, may_wait: true },
            kind: stock::Kind::Exclusive,
        }),
        ClaimSettled { owner: order() },
        BackorderedShared { owner: order(), quantity: 2, done: 1 },
    ]
}

fn reservation_events() -> Vec<reservation::Event> {
    use reservation::Fact::*;
    let items = vec![Leg { sku: "apple".into(), quantity: 2 }, Leg { sku: "bread".into(), quantity: 1 }];
    let refusal = order::Refusal::InsufficientStock { available: 1 };
    let mugs = || vec![Leg { sku: "mug".into(), quantity: 2 }];
    let route = stock::Route { owner: Owner::order("ord_1"), done: 0, legs: mugs() };
    let facts = vec![
        Requested { items, ttl_ms: 900_000 },
        Held { until_ms: AT_MS },
        Refused { done: 1, sku: "bread".into(), refusal },
        Refused { done: 0, sku: "bread".into(), refusal: order::Refusal::TooManyBackorders },
        Committed,
        Released,
        Extended { until_ms: AT_MS },
        Expired,
        StockUndone,
        StockCommitted,
        HandedOver { order_id: "ord_1".into() },
        ChangeRequested { items: mugs() },
        Changed { items: mugs() },
        ChangeRefused { sku: "mug".into(), refusal: order::Refusal::InsufficientStock { available: 1 } },
        ChangeAbandoned,
        ChangeEnded,
        HandOverDelayed(route),
    ];
    facts.into_iter().map(|fact| reservation::Event { at_ms: AT_MS, fact }).collect()
}

fn batch_events() -> Vec<batch::Event> {
    use batch::{Basket, Cart, Event, Phase::*, Work};
    let owner = || Owner::order("ord_1");
    let legs = || vec![Leg { sku: "mug".into(), quantity: 2 }];
    let route = stock::Route { owner: owner(), done: 1, legs: legs() };
    let cart = Cart { id: "res_1".into(), skus: vec!["mug".into()] };
    let sold = stock::UndoLeg { sku: "mug".into(), quantity: 2, is_committed: true };
    let undo = stock::Undo { owner: owner(), legs: vec![sold] };
    let basket = Basket { route, may_wait: true, cart: Some(cart) };
    let works = [
        Work::Reserve(basket.clone()),
        Work::Undo(undo.clone()),
        Work::Restock(stock::Restock { order_id: "ord_1".into(), return_id: "ret_1".into(), legs: legs() }),
    ];
    let phases = [GivingBack, TakingOver, TryingFrom(1), ReleasingAfter(2), Claiming(3)];
    let mut events = Vec::from(works.map(|work| Event::Began(Arc::new(work))));
    events.extend(phases.map(|phase| Event::Asked { phase, stocks: 4 }));
    events.push(Event::Answered { missed: Some(2) });
    events.push(Event::Began(Arc::new(Work::UndoCleared(undo))));
    events.extend([Event::Began(Arc::new(Work::ReserveAll(basket))), Event::Queued(2)]);
    events
}

fn check<E: Entity<Event: PartialEq + Debug>>(version: u16, fixture: &str, expected: &[E::Event]) {
    assert_eq!(quorate_testing::assert_events_readable::<E>(version, fixture, expected), expected);
}

#[test]
fn order_events_of_version_1_stay_readable() {
    check::<Order>(1, include_str!("fixtures/order.v1.hex"), &order_events());
}

#[test]
fn payment_events_of_version_1_stay_readable() {
    check::<Payment>(1, include_str!("fixtures/payment.v1.hex"), &payment_events());
}

#[test]
fn stock_events_of_version_1_stay_readable() {
    check::<Stock>(1, include_str!("fixtures/stock.v1.hex"), &stock_events());
}

#[test]
fn reservation_events_of_version_1_stay_readable() {
    check::<Reservation>(1, include_str!("fixtures/reservation.v1.hex"), &reservation_events());
}

#[test]
fn batch_events_of_version_1_stay_readable() {
    check::<batch::Batch>(1, include_str!("fixtures/batch.v1.hex"), &batch_events());
}

#[test]
fn events_of_a_version_from_the_future_are_refused_by_name() {
    let stored = Versioned { version: 2, bytes: vec![0] };
    let unknown = codec::Error::UnknownVersion { what: "event", found: 2, known: 1 };
    assert_eq!(decode_event::<Stock>(&stored), Err(unknown));
}

/// Shows how an entity reads the events of an older version: `Added` once held a bare number.
struct Tally;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
enum TallyEvent {
    Added { count: u64, by: Option<String> },
}

#[derive(Serialize, Deserialize)]
enum TallyEventV1 {
    Added(u32),
}

impl Entity for Tally {
    const TYPE: &'static str = "tally";
    const EVENT_VERSION: u16 = 2;
    type State = u64;
    type Command = u64;
    type Event = TallyEvent;
    type Reply = ();
    type Rejection = String;

    fn decide(_: &u64, count: u64, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![TallyEvent::Added { count, by: None }], ())
    }

    fn evolve(state: &mut u64, event: &TallyEvent) {
        let TallyEvent::Added { count, .. } = event;
        *state += count;
    }

    fn upcast_event(version: u16, bytes: &[u8]) -> Result<TallyEvent, codec::Error> {
        match version {
            1 => {
                let TallyEventV1::Added(count) = decode("event", bytes)?;
                Ok(TallyEvent::Added { count: u64::from(count), by: None })
            }
            found => Err(codec::Error::UnknownVersion { what: "event", found, known: Self::EVENT_VERSION }),
        }
    }
}

#[test]
fn an_upcaster_reads_what_version_1_wrote() {
    let old = Versioned { version: 1, bytes: codec::encode("event", &TallyEventV1::Added(41)).expect("encodes") };
    let new = encode_event::<Tally>(&TallyEvent::Added { count: 1, by: Some("me".into()) }).expect("encodes");
    let mut sum = 0;
    for stored in [old, new] {
        Tally::evolve(&mut sum, &decode_event::<Tally>(&stored).expect("readable"));
    }
    assert_eq!(sum, 42);
    let unreadable = decode_event::<Tally>(&Versioned { version: 3, bytes: Vec::new() });
    assert!(matches!(unreadable, Err(codec::Error::UnknownVersion { found: 3, known: 2, .. })));
}
