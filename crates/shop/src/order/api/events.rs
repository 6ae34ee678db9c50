//! The events of an order as clients read them. Each has the type under which webhooks announce it.

use crate::{
    history::Event,
    order::{
        model::{self, Extras, Fact, OrderState, Target, Terms},
        saga::Order,
    },
    timeline::unfold,
    webhooks::events::{PAID, UPDATED, apply, type_of},
};
use quorate_http::problem::Problem;
use quorate_runtime::cluster::{Consistency, EntityRef, Recorded};
use serde_json::{Value, json};
use std::time::Duration;

/// Events read at a time.
const PAGE: usize = 100;

/// Reads the events of an order from the first one on: the type of an event depends on the state before it.
pub struct Events {
    order: EntityRef<Order>,
    state: OrderState,
    /// The number of the last event that was read.
    read: u64,
}

impl Events {
    pub fn of(order: EntityRef<Order>) -> Self {
        Self { order, state: OrderState::default(), read: 0 }
    }

    /// The id of the order.
    pub fn id(&self) -> &str {
        self.order.id()
    }

    /// Waits for the next events, but no longer than `wait`.
    pub async fn wait(&mut self, wait: Duration) -> Result<Vec<Event>, Problem> {
        let found = self.order.new_events(self.read, PAGE, wait).await?;
        unfold::<Order>(found, self.read)?.iter().map(|recorded| self.shown(recorded)).collect()
    }

    /// The next events, none if there are no more.
    async fn next(&mut self, consistency: Consistency) -> Result<Vec<Event>, Problem> {
        let found = self.order.history(self.read, PAGE, consistency).await?;
        unfold::<Order>(found, self.read)?.iter().map(|recorded| self.shown(recorded)).collect()
    }

    /// The events after number `after`: `count` of them or more, unless there are fewer. `None` if there is no such order.
    pub async fn after(
        mut self,
        after: u64,
        count: usize,
        consistency: Consistency,
    ) -> Result<Option<Vec<Event>>, Problem> {
        let mut found = Vec::new();
        loop {
            let next = self.next(consistency).await?;
            let is_last = next.len() < PAGE;
            found.extend(next.into_iter().filter(|event| event.sequence > after));
            if is_last || found.len() >= count {
                return Ok((self.read > 0).then_some(found));
            }
        }
    }

    fn shown(&mut self, recorded: &Recorded<model::Event>) -> Result<Event, Problem> {
        let Recorded { sequence, at_ms, event } = recorded;
        // Releases have listed a cancellation of items and the last payment under the names of their steps.
        let is_cancellation = matches!(event.fact, Fact::RestCancelled(_) | Fact::RestWrittenOff(_));
        let word = apply::<Order>(&mut self.state, event);
        let word = word.filter(|word| *word != PAID && !(is_cancellation && *word == UPDATED));
        self.read = *sequence;
        let mut fact = fact_json(&event.fact);
        if let Fact::DisputeChanged { attention: Some(text) } = &event.fact {
            fact["dispute_changed"]["attention"] = self.state.shown_attention(text).into();
        }
        let mut shown = Event::of(self.order.id(), *sequence, *at_ms, &fact)?;
        let kind = type_of::<Order>(word.unwrap_or(&shown.kind));
        shown.step = Some(std::mem::replace(&mut shown.kind, kind));
        Ok(shown)
    }
}

/// Clients see one kind of step for a placed order, and one for a return, whatever the stored form.
pub(crate) fn fact_json(fact: &Fact) -> Value {
    match fact {
        Fact::PlacedWith(details, extras) | Fact::PlacedOnTerms(details, extras, _) => {
            let mut data = json!(details);
            extras.add_to(&mut data);
            if let Fact::PlacedOnTerms(.., terms) = fact {
                terms.add_to(&mut data);
            }
            json!({"placed": data})
        }
        Fact::RestWrittenOff(given) => {
            let mut data = json!(given);
            data["restock"] = false.into();
            json!({"rest_cancelled": data})
        }
        Fact::ReturnedWith(given, terms) => {
            let mut data = json!(given);
            data["restock"] = terms.restock.into();
            data["refund_shipping"] = terms.refund_shipping.into();
            json!({"returned": data})
        }
        fact => json!(fact),
    }
}

impl Extras {
    /// Adds the extras to JSON that shows the order's `items` and `adjustments`.
    fn add_to(&self, order: &mut Value) {
        let mut set = |place: String, name: &str, text: &str| {
            if let Some(Value::Object(members)) = order.pointer_mut(&place) {
                members.insert(name.to_owned(), text.into());
            }
        };
        for (at, name) in self.names.iter().enumerate() {
            name.iter().for_each(|name| set(format!("/items/{at}"), "name", name));
        }
        for (at, target) in self.targets.iter().enumerate() {
            match target {
                Target::Order => {}
                Target::Sku(sku) => set(format!("/adjustments/{at}"), "sku", sku),
                Target::Shipping => set(format!("/adjustments/{at}"), "on", "shipping"),
            }
        }
    }
}

impl Terms {
    /// Adds the terms to JSON that shows the order's `items` and `adjustments`.
    fn add_to(&self, order: &mut Value) {
        for at in &self.unstocked {
            if let Some(item) = order["items"].get_mut(at) {
                item["stocked"] = false.into();
            }
        }
        for (at, amount) in &self.included {
            if let Some(tax) = order["adjustments"].get_mut(at) {
                tax["amount"] = (*amount).into();
                tax["included"] = true.into();
            }
        }
        if self.is_external {
            order["payment"] = "external".into();
        }
        if let Some(id) = &self.reservation {
            order["reservation"] = id.as_str().into();
        }
    }
}
