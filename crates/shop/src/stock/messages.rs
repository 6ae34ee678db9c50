//! Commands, events, replies and rejections of a stock.
//!
//! The order of variants and fields is the stored format: append, never reorder, and raise the entity's
//! version when a shape changes (src/tests/fixtures/README.md).

use super::{Claim, Grant, Levels, Owner, Restock, State, Step, Survey, Undo};
use crate::stored::reserving::requests::Request;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A command to the stock of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Set the number of units on hand.
    Put {
        /// The new number of units on hand, including reserved ones.
        on_hand: u64,
        /// Maximum number of units by which `available` can be negative.
        backorder_limit: u64,
    },
    /// Change the number of units on hand by `delta`.
    Adjust {
        /// Units to add; negative to remove units.
        delta: i64,
        /// Free text for the history.
        reason: String,
    },
    /// From a chain: hold a leg for its owner.
    Reserve {
        /// The owner's chain. Its first leg is for this stock.
        route: Route,
        /// If there is no stock, wait for it.
        may_wait: bool,
    },
    /// Commit the units that this owner holds: they leave the stock. There is no answer, because it cannot fail.
    Commit(Owner),
    /// From a chain: undo a leg.
    Undo(Undo),
    /// From itself: continue to serve backorders, and to settle claims.
    Serve,
    /// From a chain: put units back that a customer returned.
    Restock(Restock),
    /// Set what is given, and leave the rest.
    Update {
        /// The new number of units on hand; `None` keeps it.
        on_hand: Option<u64>,
        /// The new backorder limit; `None` keeps it.
        backorder_limit: Option<u64>,
        /// Create the SKU if it is new.
        create: bool,
    },
    /// A change by people. Unlike `Put`, `Update` and `Adjust`, it makes a stock without sales keep track of its
    /// unshipped units, and its reply has them.
    Supply(Supply),
    /// From an order: sold units no longer wait for a shipment. `id` names their parcel or cancellation.
    Clear {
        /// The order that bought the units.
        owner: Owner,
        /// The id of the parcel or the cancellation.
        id: String,
        /// Number of units that were shipped or cancelled.
        quantity: u32,
    },
    /// Begin to keep track of the unshipped units.
    Track(Survey),
    /// Replace the history by a snapshot, unless people have changed the stock since this event.
    Snapshot {
        /// The number of the last change by people that is archived.
        last_supply: u64,
    },
    /// From a batch. Chains and batches are the ways of releases up to 0.1.5.
    Batched(Request),
    /// The units of this owner are no longer tentative.
    Keep(Owner),
    /// From an order: a shipment was undone, so its units wait for a shipment again.
    Reshelve {
        /// The order that bought the units.
        owner: Owner,
        /// Number of units in that shipment.
        quantity: u32,
    },
    /// Like `Undo`, for sold units for which their order also sends `Clear`. The two may arrive in either order.
    UndoCleared(Undo),
    /// Remove the SKU, unless an order or a reservation needs it.
    Remove,
    /// From an order or a reservation: reserve units, or give them back.
    Step {
        /// The order or reservation whose units these are.
        owner: Owner,
        /// The change of its units.
        step: Step,
    },
}

/// A change that people make to a stock.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Supply {
    /// Set the given levels.
    Set(Setting),
    /// Change the number of units on hand by `delta`.
    Adjust {
        /// Units to add; negative to remove units.
        delta: i64,
        /// Free text for the history.
        reason: String,
    },
    /// Like `Set`, but a count below the reserved and unshipped units is accepted. The difference is then missing.
    Count(Setting),
}

/// New levels. Those that are absent stay.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Setting {
    /// The new number of units; `None` keeps it.
    pub units: Option<Units>,
    /// The new backorder limit; `None` keeps it.
    pub backorder_limit: Option<u64>,
    /// Create the SKU if it is new.
    pub create: bool,
}

/// A number of units, with or without those that are sold and not shipped.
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
    /// The SKU was new.
    Created,
    /// The SKU existed, and its levels changed.
    Changed,
    /// The levels were already as requested.
    Unchanged,
}

/// The legs of an owner. A chain has only the remaining ones.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The order or reservation that gets the units and the answer.
    pub owner: Owner,
    /// Number of legs that are already done.
    pub done: u16,
    /// The legs that are not held yet, the current one first.
    pub legs: Vec<Leg>,
}

/// A number of units of one SKU.
// An owner has one leg per SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[schema(as = HeldItem)]
pub struct Leg {
    /// The SKU that the units belong to.
    #[schema(example = "mug-blue")]
    pub sku: String,
    /// Number of units.
    #[schema(minimum = 1)]
    pub quantity: u32,
}

/// A change to the stock of one SKU.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event {
    /// The levels were set. The first one creates the SKU.
    Put {
        /// The new number of units on hand.
        on_hand: u64,
        /// The new backorder limit.
        backorder_limit: u64,
        /// The number of the previous `Put` or `Adjusted`, 0 if there is none. With it, the changes by
        /// people can be listed without reading the events between them.
        previous: u64,
    },
    /// People added or removed units.
    Adjusted {
        /// Units that were added; negative if they were removed.
        delta: i64,
        /// The text that came with the adjustment.
        reason: String,
        /// The number of the event of the previous change by people; 0 if there is none.
        previous: u64,
    },
    /// Units are now held for an owner.
    Reserved {
        /// The order or reservation that holds the units.
        owner: Owner,
        /// Number of units that are held.
        quantity: u32,
    },
    /// An owner's held units left the stock.
    Committed {
        /// The order or reservation that took the units.
        owner: Owner,
    },
    /// An owner's held units are free again.
    Released {
        /// The order or reservation that held the units.
        owner: Owner,
    },
    /// Committed units were put back.
    Restocked {
        /// The owner that had committed the units.
        owner: Owner,
        /// Number of units that were put back.
        quantity: u32,
    },
    /// There was no stock: this owner waits at the end of the queue.
    Backordered {
        /// The owner that waits.
        owner: Owner,
        /// Number of units that it waits for.
        quantity: u32,
        /// Number of the owner's SKUs that sort before this one.
        done: u16,
    },
    /// New stock arrived: the first owners in the queue now hold their units.
    Served {
        /// The owners that were served, in the order of the queue.
        owners: Vec<Owner>,
    },
    /// An owner left the queue.
    Withdrawn {
        /// The owner that no longer waits.
        owner: Owner,
    },
    /// A customer returned units.
    Returned {
        /// The order whose items were returned.
        order_id: String,
        /// The id by which the stock recognises a repeated return.
        return_id: String,
        /// Number of units that were put back.
        quantity: u32,
    },
    /// Like `Put`. A stock that does not keep track of its unshipped units has none, and begins to.
    Set {
        /// The new number of units on hand.
        on_hand: u64,
        /// The new backorder limit.
        backorder_limit: u64,
        /// The number of the event of the previous change by people; 0 if there is none.
        previous: u64,
        /// The count of the shelf from which `on_hand` was computed.
        counted: Option<u64>,
    },
    /// Sold units were shipped or cancelled.
    Cleared {
        /// The id of the parcel or the cancellation.
        id: String,
        /// Number of units that no longer wait for a shipment.
        quantity: u32,
    },
    /// The stock begins to keep track of its unshipped units.
    Tracked {
        /// Number of units that are sold and not shipped at this time.
        unshipped: u64,
    },
    /// These reservations ran out. Only in histories from format 1.
    Expired {
        /// The owners whose units were released.
        owners: Vec<Owner>,
    },
    /// The first event after a restore, with its own number.
    Renumbered {
        /// The number of this event. Later events count on from it.
        number: u64,
    },
    /// The whole state. It replaces the events before it.
    Snapshot(Box<State>),
    /// Like `Reserved`, for an owner that may still lack other SKUs. It adds to the units that the owner has from a cart.
    ReservedTentatively {
        /// The order or reservation that holds the units.
        owner: Owner,
        /// Number of units that are held.
        quantity: u32,
    },
    /// An owner's units are no longer tentative.
    Kept {
        /// The order or reservation that holds the units.
        owner: Owner,
    },
    /// Sold units wait for a shipment again.
    Reshelved {
        /// The order that bought the units.
        owner: Owner,
        /// Number of units in the shipment that was undone.
        quantity: u32,
    },
    /// Like `Backordered`, for an order that does not hold or wait for all of its SKUs yet. It is served only after `Kept`.
    BackorderedTentatively {
        /// The order that waits.
        owner: Owner,
        /// Number of units that it waits for.
        quantity: u32,
        /// Number of the order's SKUs that sort before this one.
        done: u16,
    },
    /// People removed the SKU. A `Put` or `Set` creates it again.
    Removed,
    /// The number of missing units has changed, because of a new level or because free units have replaced them.
    Missing {
        /// Number of units that are missing now.
        missing: u64,
        /// Number of free units that have replaced missing ones. They are no longer on hand.
        replaced: u64,
    },
    /// A request waits at the end of the line of claims.
    Claimed(Claim),
    /// The first claim has left the line. If it was granted, the next events say so.
    ClaimSettled {
        /// The owner of the claim.
        owner: Owner,
    },
    /// Like `BackorderedTentatively`, but others can join the queue behind it.
    BackorderedShared {
        /// The order that waits.
        owner: Owner,
        /// Number of units that it waits for.
        quantity: u32,
        /// Number of the order's SKUs that sort before this one.
        done: u16,
    },
}

/// A stock's reply to a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    /// To `Put`, `Update` and `Adjust`: the levels after the command.
    Levels(Levels),
    /// To commands from other entities, except for tries.
    Ack,
    /// To `Supply`: the levels after the command.
    Supplied {
        /// The levels after the command.
        levels: Levels,
        /// Units that are sold and not shipped; `None` if the stock does not know their number.
        unshipped: Option<u64>,
        /// Says if the stock was created, changed or left as it was.
        outcome: Outcome,
    },
    /// Like `Supplied`, from a stock with missing units.
    Short {
        /// The levels after the command.
        levels: Levels,
        /// Units that are sold and not shipped.
        unshipped: Option<u64>,
        /// Says if the stock was changed or left as it was.
        outcome: Outcome,
        /// Number of reserved or unshipped units that are not on the shelf.
        missing: u64,
    },
    /// To a try.
    Tried(Grant),
}

/// The reason why a stock refused a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "snake_case")]
pub enum Rejection {
    /// The SKU was never created, or is removed.
    #[error("there is no stock item of this name")]
    NotFound,
    /// The new number of units on hand would not cover the reserved units.
    #[error("{on_hand} on hand would be less than the {reserved} reserved")]
    BelowReserved {
        /// The number that would be on hand.
        on_hand: u64,
        /// Number of units that are reserved.
        reserved: u64,
    },
    /// The adjustment would remove reserved units, or more units than are on hand.
    #[error("only {available} are available")]
    InsufficientStock {
        /// Number of units that are available; 0 if backorders exceed the free units.
        available: u64,
    },
    /// The units on hand would exceed their limit.
    #[error("at most {on_hand_max} may be on hand")]
    TooMany {
        /// Maximum number of units on hand.
        on_hand_max: u64,
    },
    /// An adjustment would have left more units owed to backorders than their limit. Only in replies of old releases.
    #[error("{short} units would be owed to backorders; the backorder limit is {limit}")]
    BelowBackorderLimit {
        /// Number of units by which `available` would be negative.
        short: u64,
        /// The stock's backorder limit.
        limit: u64,
    },
    /// The count of the shelf is less than the units that are sold and not shipped.
    #[error(
        "a count of {counted} is less than the {unshipped} that are sold and not shipped; cancel the missing units first, \
         without putting them back into stock"
    )]
    BelowUnshipped {
        /// The count in the command.
        counted: u64,
        /// Number of units that are sold and not shipped.
        unshipped: u64,
    },
    /// The stock cannot use a count or be removed, because it does not keep track of its unshipped units yet.
    #[error("the stock does not know its unshipped units yet; send the request again with a new key")]
    UnshippedUnknown,
    /// The SKU cannot be removed, because orders or reservations need it.
    #[error(
        "orders or reservations need this SKU: {reserved} reserved, {backordered} backordered, {unshipped} sold and not \
         shipped; ship, cancel or release them first"
    )]
    InUse {
        /// Number of units that are reserved.
        reserved: u64,
        /// Number of units that backorders wait for.
        backordered: u64,
        /// Number of units that are sold and not shipped.
        unshipped: u64,
    },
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
            Self::InUse { .. } => "in-use",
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
