//! Commands, events, replies and rejections of a stock.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Levels, Owner, Survey};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Set the number of units on hand.
    Put { on_hand: u64, backorder_limit: u64 },
    /// Change the number of units on hand by `delta`.
    Adjust { delta: i64, reason: String },
    /// Hold a leg for its owner.
    Reserve {
        route: Route,
        /// If there is no stock, wait for it.
        may_wait: bool,
    },
    /// Commit the units that this owner holds: they leave the stock. There is no answer, because it cannot fail.
    Commit(Owner),
    /// Undo a leg.
    Undo(Undo),
    /// From itself: continue to serve backorders.
    Serve,
    /// Put units back that a customer returned.
    Restock(Restock),
    /// Set what is given, and leave the rest.
    Update {
        on_hand: Option<u64>,
        backorder_limit: Option<u64>,
        /// Create the SKU if it is new.
        create: bool,
    },
    /// A change by people. Unlike `Put`, `Update` and `Adjust`, it makes a stock without sales keep track of its
    /// unshipped units, and its reply has them.
    Supply(Supply),
    /// From an order: sold units no longer wait for a shipment. `id` names their parcel or cancellation.
    Clear { owner: Owner, id: String, quantity: u32 },
    /// Begin to keep track of the unshipped units.
    Track(Survey),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Supply {
    Set(Setting),
    Adjust { delta: i64, reason: String },
}

/// New levels. Those that are absent stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    pub units: Option<Units>,
    pub backorder_limit: Option<u64>,
    /// Create the SKU if it is new.
    pub create: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Units {
    /// Units that are not sold.
    OnHand(u64),
    /// Units on the shelf, including those that are sold and not shipped.
    Counted(u64),
}

/// The effect of a change by people.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Created,
    Changed,
    Unchanged,
}

/// The remaining legs of an owner's chain, the current one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    pub owner: Owner,
    /// Number of legs that are already done.
    pub done: u16,
    pub legs: Vec<Leg>,
}

/// A number of units of one SKU.
// An owner has one leg per SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HeldItem)]
pub struct Leg {
    #[schema(example = "mug-blue")]
    pub sku: String,
    #[schema(minimum = 1)]
    pub quantity: u32,
}

/// The remaining legs of a chain that undoes reservations, the current one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Undo {
    pub owner: Owner,
    pub legs: Vec<UndoLeg>,
}

/// The remaining legs of a chain that restocks a return, the current one first.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restock {
    pub order_id: String,
    pub return_id: String,
    pub legs: Vec<Leg>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoLeg {
    pub sku: String,
    pub quantity: u32,
    /// True if the owner has committed the leg. The commit itself may still be on its way.
    pub is_committed: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    Put {
        on_hand: u64,
        backorder_limit: u64,
        /// The number of the previous `Put` or `Adjusted`, 0 if there is none. With it, the changes by
        /// people can be listed without reading the events between them.
        previous: u64,
    },
    Adjusted {
        delta: i64,
        reason: String,
        previous: u64,
    },
    Reserved {
        owner: Owner,
        quantity: u32,
    },
    Committed {
        owner: Owner,
    },
    Released {
        owner: Owner,
    },
    /// Committed units were put back.
    Restocked {
        owner: Owner,
        quantity: u32,
    },
    /// There was no stock: this owner waits at the end of the queue.
    Backordered {
        owner: Owner,
        quantity: u32,
        done: u16,
    },
    /// New stock arrived: the first owners in the queue now hold their units.
    Served {
        owners: Vec<Owner>,
    },
    /// An owner left the queue.
    Withdrawn {
        owner: Owner,
    },
    /// A customer returned units.
    Returned {
        order_id: String,
        return_id: String,
        quantity: u32,
    },
    /// Like `Put`. A stock that does not keep track of its unshipped units has none, and begins to.
    Set {
        on_hand: u64,
        backorder_limit: u64,
        previous: u64,
        /// The count of the shelf from which `on_hand` was computed.
        counted: Option<u64>,
    },
    /// Sold units were shipped or cancelled.
    Cleared {
        id: String,
        quantity: u32,
    },
    /// The stock begins to keep track of its unshipped units.
    Tracked {
        unshipped: u64,
    },
    /// These reservations ran out. Only in histories from format 1.
    Expired {
        owners: Vec<Owner>,
    },
    /// The first event after a restore, with its own number.
    Renumbered {
        number: u64,
    },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To `Put`, `Update` and `Adjust`: the levels after the command.
    Levels(Levels),
    /// To commands from other entities. They get their answer as a separate command.
    Ack,
    /// To `Supply`: the levels after the command.
    Supplied { levels: Levels, unshipped: Option<u64>, outcome: Outcome },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    #[error("there is no stock item of this name")]
    NotFound,
    #[error("{on_hand} on hand would be less than the {reserved} reserved")]
    BelowReserved { on_hand: u64, reserved: u64 },
    #[error("only {available} are available")]
    InsufficientStock { available: u64 },
    #[error("at most {on_hand_max} may be on hand")]
    TooMany { on_hand_max: u64 },
    #[error("{short} units would be owed to backorders; the backorder limit is {limit}")]
    BelowBackorderLimit { short: u64, limit: u64 },
    #[error(
        "a count of {counted} is less than the {unshipped} that are sold and not shipped; cancel the missing units first"
    )]
    BelowUnshipped { counted: u64, unshipped: u64 },
    #[error("the stock does not know its unshipped units yet; send the count again with a new key")]
    UnshippedUnknown,
}

impl Rejection {
    /// A stable code for clients.
    pub fn code(&self) -> &'static str {
        match self {
            Self::NotFound => "not-found",
            Self::BelowReserved { .. } => "below-reserved",
            Self::InsufficientStock { .. } => "insufficient-stock",
            Self::TooMany { .. } => "stock-limit",
            Self::BelowBackorderLimit { .. } => "backorder-limit",
            Self::BelowUnshipped { .. } => "below-unshipped",
            Self::UnshippedUnknown => "unshipped-unknown",
        }
    }
}

impl Event {
    /// The number of the previous change by people, 0 if there is none; `None` if this event is no
    /// such change.
    pub fn supply(&self) -> Option<u64> {
        match self {
            Self::Put { previous, .. } | Self::Set { previous, .. } | Self::Adjusted { previous, .. } => {
                Some(*previous)
            }
            _ => None,
        }
    }
}

impl Route {
    /// The current leg, if it is for this SKU.
    pub(super) fn leg_of(&self, sku: &str) -> Option<&Leg> {
        self.legs.first().filter(|leg| leg.sku == sku)
    }

    /// The next SKU and the remaining chain; or, at the end, the owner to answer.
    pub(super) fn next(mut self) -> Result<(String, Route), Owner> {
        if self.legs.len() < 2 {
            return Err(self.owner);
        }
        self.legs.remove(0);
        self.done += 1;
        Ok((self.legs[0].sku.clone(), self))
    }
}

impl Undo {
    /// Like [`Route::next`].
    pub(super) fn next(mut self) -> Result<(String, Undo), Owner> {
        if self.legs.len() < 2 {
            return Err(self.owner);
        }
        self.legs.remove(0);
        Ok((self.legs[0].sku.clone(), self))
    }
}
