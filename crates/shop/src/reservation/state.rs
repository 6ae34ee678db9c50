//! The state of a reservation, its transition table, and how each event changes the state.

use super::{Change, Event, Fact};
use crate::{
    in_progress::{UNDER_WAY, UNDER_WAY_AS},
    order::lists::{ALL, STATUS},
    order::{Reason, Refusal},
    stock::Leg,
    tail::Tail,
};
use quorate_entity::{Row, newest_first};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The state of a reservation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// One per SKU, sorted by SKU. Empty until a reservation is requested.
    pub items: Vec<Leg>,
    /// The stored status. `status_at` also considers an expiry whose timer has not fired yet.
    pub status: Status,
    /// The progress of the stocks, which can lag behind the status.
    pub stock: StockTrack,
    /// The time that the first request asked for, in milliseconds.
    pub ttl_ms: u64,
    /// The time until which the units are held; `None` before they are.
    pub until_ms: Option<u64>,
    /// `None` unless the reservation was rejected.
    pub refused: Option<Refused>,
    /// The time of the request, in milliseconds since the epoch.
    pub created_at_ms: u64,
    /// The time of its last event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// The change of the items that is in progress. Must stay the last field.
    #[serde(default)]
    pub change: Tail<Option<Change>>,
}

/// The reason for a rejection.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refused {
    /// The SKU whose stock refused.
    pub sku: String,
    /// The stock's reason.
    pub refusal: Refusal,
}

/// The status that clients see.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The stocks have not all answered yet.
    #[default]
    Pending,
    /// All units are held until the reservation is committed, is released or expires.
    Held,
    /// The units were taken out of the stock, or an order has taken them over.
    Committed,
    /// A client gave the units back.
    Released,
    /// The time ran out before a commit, so the units go back to the stock.
    Expired,
    /// A stock refused its leg, so nothing is held.
    Rejected,
}

/// The state of the reservation's stock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StockTrack {
    /// The stocks have not all answered yet.
    #[default]
    Reserving,
    /// Every stock holds its units.
    Held,
    /// The stocks were told to commit their units. They do not answer.
    Committed,
    /// The stocks are releasing their units.
    Undoing,
    /// No units are held or committed.
    Clear,
}

impl Status {
    /// Every status, in the order of declaration.
    pub const ALL: [Status; 6] =
        [Self::Pending, Self::Held, Self::Committed, Self::Released, Self::Expired, Self::Rejected];

    /// The transition table: the statuses that can follow this one.
    pub fn allowed(self) -> &'static [Status] {
        match self {
            Self::Pending => &[Self::Held, Self::Rejected],
            Self::Held => &[Self::Committed, Self::Released, Self::Expired],
            Self::Committed | Self::Released | Self::Expired | Self::Rejected => &[],
        }
    }

    /// True if `next` can directly follow this status.
    pub fn may_become(self, next: Status) -> bool {
        self.allowed().contains(&next)
    }

    /// The name in the API, such as `held`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Held => "held",
            Self::Committed => "committed",
            Self::Released => "released",
            Self::Expired => "expired",
            Self::Rejected => "rejected",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl State {
    /// False for an id under which no reservation was ever requested.
    pub fn exists(&self) -> bool {
        !self.items.is_empty()
    }

    /// True if the stocks have done all that the status requires.
    pub fn is_settled(&self) -> bool {
        matches!(self.stock, StockTrack::Held | StockTrack::Committed | StockTrack::Clear) && !self.is_changing()
    }

    /// True from the request for other items until the stocks have followed its outcome.
    pub fn is_changing(&self) -> bool {
        self.change.is_some()
    }

    /// True if nothing can change it any more.
    pub(crate) fn has_ended(&self) -> bool {
        self.status.allowed().is_empty() && self.is_settled()
    }

    /// Newest first. While it waits for the stocks, a reservation is also in the lists of what is in progress.
    pub(super) fn rows(&self) -> Vec<Row> {
        if !self.exists() {
            return Vec::new();
        }
        let order = newest_first(self.created_at_ms);
        let mut rows = vec![Row::new(ALL, "", order), Row::new(STATUS, self.status.name(), order)];
        if !self.is_settled() {
            rows.extend([Row::new(UNDER_WAY, "", order), Row::new(UNDER_WAY_AS, self.status.name(), order)]);
        }
        rows
    }

    /// The status at `now_ms`. A held reservation counts as expired after its deadline, even before the timer fires.
    pub fn status_at(&self, now_ms: u64) -> Status {
        let over = self.until_ms.is_some_and(|until_ms| until_ms <= now_ms);
        if self.status == Status::Held && over { Status::Expired } else { self.status }
    }

    /// Why it was rejected.
    pub fn reason(&self) -> Option<Reason> {
        self.refused.as_ref().map(|refused| refused.refusal.reason(&refused.sku))
    }

    pub(super) fn apply(&mut self, event: &Event) {
        self.updated_at_ms = event.at_ms;
        match &event.fact {
            Fact::Requested { items, ttl_ms } => {
                self.items.clone_from(items);
                self.ttl_ms = *ttl_ms;
                self.created_at_ms = event.at_ms;
            }
            Fact::Held { until_ms } => {
                (self.status, self.stock) = (Status::Held, StockTrack::Held);
                self.until_ms = Some(*until_ms);
            }
            Fact::Refused { done, sku, refusal } => {
                self.status = Status::Rejected;
                self.stock = if *done == 0 { StockTrack::Clear } else { StockTrack::Undoing };
                self.refused = Some(Refused { sku: sku.clone(), refusal: refusal.clone() });
            }
            Fact::Committed => (self.status, self.stock) = (Status::Committed, StockTrack::Committed),
            Fact::Released => (self.status, self.stock) = (Status::Released, StockTrack::Undoing),
            Fact::Extended { until_ms } => self.until_ms = Some(*until_ms),
            Fact::Expired => (self.status, self.stock) = (Status::Expired, StockTrack::Undoing),
            Fact::StockUndone => self.stock = StockTrack::Clear,
            Fact::StockCommitted => {}
            Fact::HandedOver { .. } => (self.status, self.stock) = (Status::Committed, StockTrack::Clear),
            Fact::ChangeRequested { items } => {
                *self.change = Some(Change { wanted: Some(items.clone()), hand_over: None });
            }
            Fact::Changed { items } => {
                self.items.clone_from(items);
                self.change.get_or_insert_default().wanted = None;
            }
            Fact::ChangeRefused { .. } | Fact::ChangeAbandoned => self.change.get_or_insert_default().wanted = None,
            Fact::ChangeEnded => *self.change = None,
            Fact::HandOverDelayed(hand_over) => self.change.get_or_insert_default().hand_over = Some(hand_over.clone()),
        }
    }

    /// CONSERVATION: the granted units are held, committed as a whole, or released as a whole, and never
    /// two of these.
    pub fn check(&self) -> Result<(), String> {
        use StockTrack::{Clear, Committed, Held, Reserving, Undoing};
        let fits = match self.status {
            Status::Pending => self.stock == Reserving,
            Status::Held => self.stock == Held && self.until_ms.is_some(),
            Status::Committed => matches!(self.stock, Committed | Clear),
            Status::Released | Status::Expired | Status::Rejected => matches!(self.stock, Undoing | Clear),
        };
        match fits {
            true => Ok(()),
            false => Err(format!("it is {}, and its stock {:?}", self.status, self.stock)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_what_is_serialised() {
        for status in Status::ALL {
            assert_eq!(serde_json::to_string(&status).expect("serialises"), format!("\"{status}\""));
        }
    }

    #[test]
    fn what_has_ended_stays_as_it_is() {
        for status in [Status::Committed, Status::Released, Status::Expired, Status::Rejected] {
            assert!(status.allowed().is_empty(), "{status}");
        }
    }
}
