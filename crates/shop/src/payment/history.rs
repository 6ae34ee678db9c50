//! Reads from a payment's events what its state does not hold: when each gateway operation began, the gateway's id
//! of it, and which disputes are inquiries.

use super::{DisputeStatus, Event, Fact, InFlight, Payment, Refund, State, Status};
use crate::{
    Money,
    gateway::{
        Progress,
        messages::{self as gateway, Operation},
    },
    timeline::unfold,
};
use quorate_runtime::cluster::{Cluster, Consistency, Unavailable};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Events read at a time.
const PAGE_SIZE: usize = 1000;

/// A payment after its events.
#[derive(Default)]
pub(crate) struct History {
    id: String,
    state: State,
    /// By gateway key.
    operations: BTreeMap<String, Begun>,
    /// The id of the shop, if the payment's keys begin with it.
    shop: Option<String>,
    /// The customer was given the data to confirm the payment.
    has_asked_customer: bool,
    /// The ids of the open disputes that are still inquiries.
    inquiries: BTreeSet<String>,
}

struct Begun {
    operation: InFlight,
    at_ms: u64,
    amount: Option<Money>,
    reference: Option<String>,
}

impl History {
    pub fn new(id: &str) -> Self {
        Self { id: id.to_owned(), ..Self::default() }
    }

    pub fn id(&self) -> &str {
        &self.id
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    pub async fn read(cluster: &Cluster, id: &str, consistency: Consistency) -> Result<Self, Unavailable> {
        let (payment, mut history, mut after) = (cluster.entity::<Payment>(id), Self::new(id), 0);
        loop {
            // A page can be short because of its size, so only an empty one is the end.
            let page = payment.history(after, PAGE_SIZE, consistency).await?;
            let page = unfold::<Payment>(page, after)?;
            let Some(last) = page.last() else { return Ok(history) };
            after = last.sequence;
            page.iter().for_each(|recorded| history.apply(&recorded.event));
        }
    }

    pub fn apply(&mut self, event: &Event) {
        if let Some((operation, reference)) = self.reference_in(&event.fact)
            && let Some(begun) = self.operations.get_mut(&self.key(operation))
        {
            begun.reference = Some(reference.to_owned());
        }
        match &event.fact {
            Fact::KeysScoped { shop } => self.shop = Some(shop.clone()),
            Fact::ActionRequired { .. } => self.has_asked_customer = true,
            Fact::InquiryOpened { dispute_id } => _ = self.inquiries.insert(dispute_id.clone()),
            Fact::InquiryEscalated { dispute_id } => _ = self.inquiries.remove(dispute_id),
            Fact::DisputeChanged(dispute) if dispute.status != DisputeStatus::Open => {
                _ = self.inquiries.remove(&dispute.id)
            }
            _ => {}
        }
        self.state.apply(event.clone());
        let refund = self.state.refunds.last().filter(|refund| !refund.is_outside());
        for operation in self.state.in_flight.into_iter().chain(refund.map(Refund::in_flight)) {
            let begun =
                Begun { operation, at_ms: event.at_ms, amount: self.state.amount_of(operation), reference: None };
            self.operations.entry(self.key(operation)).or_insert(begun);
        }
    }

    /// The progress of the operation with this key; `None` if the payment does not wait for it.
    pub fn progress(&self, key: &str, now_ms: u64) -> Option<Progress> {
        let state = &self.state;
        let awaited = state.all_awaited().find(|awaited| self.key(*awaited) == key)?;
        let begun = self.operations.get(key)?;
        let is_given_up = state.reverse_wanted && state.status == Status::Unknown;
        Some(Progress {
            attempt: 1,
            round: awaited.round,
            age: Duration::from_millis(now_ms.saturating_sub(begun.at_ms)),
            payer: state.tail.payer.clone(),
            authorization: state.authorization.clone(),
            reference: begun.reference.clone(),
            awaits_customer: self.has_asked_customer,
            is_unwanted: is_given_up && awaited.operation == Operation::Authorize,
            shop: self.shop.clone(),
            is_off_session: false,
        })
    }

    pub fn is_inquiry(&self, dispute_id: &str) -> bool {
        self.inquiries.contains(dispute_id)
    }

    /// True if one of the payment's operations has this id at the gateway.
    pub fn has_reference(&self, reference: &str) -> bool {
        self.operations.values().any(|begun| begun.reference.as_deref() == Some(reference))
    }

    /// True if the payment has begun an operation with this key.
    pub fn has_used(&self, key: &str) -> bool {
        self.operations.contains_key(key)
    }

    /// The number of the refund that has this id at the gateway. A refund whose id is not known yet is found by its key
    /// and its amount.
    pub fn refund_number(&self, reference: &str, key: Option<&str>, amount: Option<Money>) -> Option<u16> {
        let by_reference = self.operations.values().find(|begun| begun.reference.as_deref() == Some(reference));
        let by_key = || self.operations.get(key?).filter(|begun| begun.reference.is_none() && begun.amount == amount);
        let found = by_reference.or_else(by_key)?.operation;
        (found.operation == Operation::Refund).then_some(found.number)
    }

    /// The operation of which a fact tells the gateway's id. Call it before the fact is applied.
    fn reference_in<'a>(&self, fact: &'a Fact) -> Option<(InFlight, &'a str)> {
        let (operation, reference) = match fact {
            Fact::GatewayPending { operation, number, reference } => {
                (InFlight { operation: *operation, number: *number, round: 0 }, reference)
            }
            Fact::RefundSucceeded { refund_id, reference } => {
                (self.state.refunds.find(refund_id)?.in_flight(), reference)
            }
            Fact::Refunded { reference } => (self.state.in_flight?, reference),
            _ => return None,
        };
        // An operator can settle a refund without its id.
        (!reference.is_empty()).then_some((operation, reference))
    }

    fn key(&self, operation: InFlight) -> String {
        gateway::key(&self.id, operation.operation, operation.number)
    }
}
