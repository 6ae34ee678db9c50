//! The stock of one SKU: its levels, its open reservations and its backorders.
//!
//! An owner is an order or a standalone reservation, and each of its SKUs is one *leg*. It asks the stocks of all its legs
//! at once.
//!
//! ```text
//!        ┌────────────▶ refused
//! try ───┼─▶ open ────▶ committed | released
//!  ▲     ├─▶ waiting ─▶ open, when stock comes in; first come, first served
//!  └─────┴── claim, while the tentative units of others decide the answer
//! ```
//!
//! Units are held until their owner commits or undoes them. The owner keeps its deadline itself, if it has one. So
//! a commit cannot fail and needs no answer: the owner tells all its SKUs at once.
//!
//! | module | contents |
//! |---|---|
//! | `supply` | decides changes by people |
//! | `change` | sends those changes, for routes and imports |
//! | `shelf`, `survey` | the units that are sold and not shipped |
//! | `snapshots`, `archive` | limit the history; keep the changes by people that it loses |
//! | `sku` | valid SKUs, and their entity ids |
//! | `lists` | the list rows of a stock, and the lists that a search reads |
//! | `basket` | the rule by which an owner reserves several SKUs |
//! | `steps`, `claims` | decide an owner's requests; decide tries, and settle claims |
//! | `commits` | waits for commits, for the responses to clients |
//! | `removal` | decides the removal of a SKU |
//! | `serve` | serves the backorder queue |
//! | `open`, `queue`, `state` | the state, with its indexes |
//! | `owner` | the owner of a reservation, and the answers that it gets |
//!
//! CONSERVATION: `on_hand = supplied + returned − committed`, `reserved = Σ open`, `reserved ≤ on_hand`,
//! `backordered = Σ waiting`. A decision costs O(log n) in the number of open reservations and
//! backorders, plus the cost of those that it opens or ends itself. While claims wait, it also copies the state.

pub(crate) mod archive;
pub(crate) mod basket;
#[doc(hidden)]
pub mod change;
pub(crate) mod claims;
mod commits;
pub(crate) mod import;
#[doc(hidden)]
pub mod lists;
mod messages;
mod open;
mod owner;
mod queue;
mod removal;
mod requests;
pub(crate) mod routes;
pub(crate) mod serve;
mod shelf;
pub mod sku;
pub(crate) mod snapshots;
mod state;
mod steps;
mod supply;
mod survey;

pub use crate::stored::reserving::chain::{Restock, Undo, UndoLeg};
pub use claims::{Claim, Grant, Kind};
pub(crate) use commits::{TOLD_WAIT, until_cleared, until_committed};
pub use import::{ImportedStock, RefusedRow};
pub use lists::LIST;
pub use messages::{Command, Event, Leg, Outcome, Rejection, Reply, Route, Setting, Supply, Units};
pub use open::Open;
pub use owner::{Answer, Owner};
pub use queue::{Queue, Waiting};
pub use requests::{AdjustStock, ImportStock, PutStock, SKU_BYTES_MAX, SetStock, StockRow, StockView, UpdateStock};
pub use shelf::{Shelf, Survey};
pub use state::{Levels, State};
pub use steps::{RETURNS_REMEMBERED, Step, Wanted};

use crate::{
    stored::reserving::{self, chain},
    tail::Tail,
};
use quorate_entity::{__private::RowBuffer, Codec, Context, Decision, Effect, Entity, Row};
use std::borrow::Cow;

/// Maximum number of units on hand of one SKU.
pub const ON_HAND_MAX: u64 = 1_000_000_000_000;
/// Maximum number of open reservations on one SKU. Beyond it, new ones are refused. Together with
/// [`BACKORDERS_MAX`] and [`RETURNS_REMEMBERED`], it keeps the encoded state under
/// [`quorate_entity::codec::STATE_BYTES_MAX`].
pub const RESERVATIONS_MAX: usize = 8192;
/// Maximum number of owners that wait for one SKU. Beyond it, new ones are refused.
pub const BACKORDERS_MAX: usize = 2048;
/// Maximum number of backorders that one decision serves, and of claims that it settles. The next decision follows at once for the rest.
pub const SERVE_BATCH_MAX: usize = 64;

/// The entity; its id is [`sku::entity_id`] of the SKU.
pub struct Stock;

impl Entity for Stock {
    const TYPE: &'static str = "stock";
    const IS_BUILT_IN: bool = true;
    const CODEC: Codec = Codec::Bincode;
    const LISTS_VERSION: u16 = 2;
    const LIST_QUERY_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;
    const IS_PREDICTABLE: bool = true;

    type State = State;
    type Command = Command;
    type Event = Event;
    type Reply = Reply;
    type Rejection = Rejection;

    fn decide(state: &State, command: Command, context: &Context<'_>) -> Decision<Self> {
        let set = |on_hand: Option<u64>, backorder_limit, create| {
            let setting = Setting { units: on_hand.map(Units::OnHand), backorder_limit, create };
            supply::decide_plain(state, Supply::Set(setting), context)
        };
        let goes_on = matches!(command, Command::Serve);
        let mut decision = match command {
            Command::Put { on_hand, backorder_limit } => set(Some(on_hand), Some(backorder_limit), true),
            Command::Update { on_hand, backorder_limit, create } => set(on_hand, backorder_limit, create),
            Command::Adjust { delta, reason } => supply::decide_plain(state, Supply::Adjust { delta, reason }, context),
            Command::Supply(supply) => supply::decide(state, supply, context),
            Command::Clear { owner, id, quantity } => shelf::clear(state, owner, id, quantity, context),
            Command::Track(survey) => shelf::track(state, survey),
            Command::Reserve { route, may_wait } => chain::reserve(state, route, may_wait, context),
            Command::Commit(owner) => steps::commit(state, owner, context),
            Command::Undo(undo) => chain::undo(state, undo, false, context),
            Command::UndoCleared(undo) => chain::undo(state, undo, true, context),
            Command::Snapshot { last_supply } => return snapshots::decide(state, last_supply, context),
            Command::Batched(request) => reserving::requests::decide(state, request, context),
            Command::Step { owner, step } => steps::decide(state, owner, step, context),
            Command::Keep(owner) => steps::keep(state, owner, context),
            Command::Reshelve { owner, quantity } => shelf::reshelve(state, owner, quantity),
            Command::Remove => removal::decide(state),
            Command::Serve => serve::go_on(state, context),
            Command::Restock(returned) => chain::restock(state, returned, context),
        };
        claims::settle(state, &mut decision, goes_on, context);
        // The state counts the events, because changes by people refer to each other by number.
        if let Decision::Accept { events, .. } = &mut decision
            && !events.is_empty()
            && context.has_skipped_versions()
            && context.version != state.version
        {
            events.insert(0, Event::Renumbered { number: context.version + 1 });
        }
        decision
    }

    fn evolve(state: &mut State, event: &Event) {
        state.apply(event);
    }

    fn exists(state: &State, _now_ms: u64) -> bool {
        !state.is_removed()
    }

    fn rows(state: &State) -> Vec<Row> {
        RowBuffer::collect(|buffer| Self::write_rows(state, buffer))
    }

    fn write_rows(state: &State, buffer: &mut RowBuffer) {
        lists::write_rows(&state.levels, &mut buffer.rows);
    }

    fn rows_of_id(id: &str) -> Vec<Row> {
        lists::rows_of_id(id)
    }

    /// Lists hold only the levels. Reservations and backorders can take most of a megabyte.
    fn listed(state: &State) -> Cow<'_, State> {
        Cow::Owned(State { levels: state.levels, shelf: Tail(state.shelf.without_parcels()), ..State::default() })
    }

    fn check(state: &State) -> Result<(), String> {
        state.check()
    }
}

/// Sends a command to the stock of a SKU.
pub(crate) fn tell(sku: &str, command: &Command) -> Effect {
    Effect::tell::<Stock>(sku::entity_id(sku), command)
}
