//! Admits clients' requests at the node that receives them, before they cause any work.
//!
//! ```text
//! request ─▶ lane of its work and shard ─ within the limit, or from the node's reserve ─▶ the cluster ─┐
//!                  ▲                    ├ waits for a pass                                             │
//!                  │                    └ in overload: refused at once                                 │
//!                  └──────────────────────────────── the delay of each step ───────────────────────────┘
//! ```
//!
//! REFUSED-MEANS-UNCHANGED: a request is admitted once, before its first step. Its later steps, and the work that the
//! cluster does by itself, never come here. So work in progress always finishes before new work begins.
//!
//! The delay of a step includes every queue on its way: processors, links, mailboxes and the proposer. The queue of
//! tells is not on that way, so an owner holds a reply back for as long as tells wait.

mod door;
mod lanes;
pub mod memory;
mod rule;
mod scope;
#[cfg(test)]
mod tests;

pub(crate) use door::{Door, Entry, Pass, Waiting};
pub(crate) use lanes::Ticket;
pub(crate) use scope::{Current, current, keep_for_request, note_begun};
pub use scope::{add_change, as_one_request, begin_long_wait, may_have_changed, remove_change};

use quorate_entity::GroupId;

/// A kind of request at one shard. Each has its own limit, so that a flood of one does not stop the others.
#[derive(Debug, Clone, Copy, Hash)]
pub(crate) struct Work<'a> {
    /// An HTTP method, or `ask`, `read` or `list`.
    pub verb: &'a str,
    /// The template of a route, or an entity type. Clients cannot invent these names.
    pub name: &'a str,
    /// `None` if the request needs all shards.
    pub group: Option<GroupId>,
}
