//! Gossip: finds peers, spreads small metadata, and hints that a node is gone.
//!
//! ```text
//!            ┌──────────────── driver (one task) ────────────────┐
//! UDP or ───▶│ Datagrams ─▶ Seal::open ─▶ Engine::receive        │
//! memory ◀───│ Datagrams ◀─ Seal::seal ◀─ Engine::take_packets   │──▶ watch<View> ──▶ subscribers
//!            │                  clock ──▶ Engine::advance        │
//!            └───────────────────────────────────────────────────┘
//! ```
//!
//! [`Engine`] is the whole protocol: SWIM by `foca`, the records, and the announcements. It has no clock, socket or
//! random source of its own, so a simulation can run it in virtual time. The driver gives it packets first and the time
//! second. So a process that was stopped for a while handles its peers' packets before it suspects any of them.
//!
//! Invariants:
//! - GOSSIP-NEVER-OWNS: gossip never decides ownership, votes or the roster; those change only through Raft. Its data
//!   is only a hint.
//! - A packet without the cluster's seal is counted, never answered, and changes nothing.
//! - A restart is recognized by a new boot id, never by a name or an address.
//!
//! docs/internals/protocol.md has the bytes.
//!
//! Heartbeats on the links alone could not discover nodes other than the seeds. The Rust ports of memberlist bring
//! their own timers and sockets, so the simulation could not run them.

mod announce;
mod datagram;
mod driver;
mod engine;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod handle;
mod identity;
mod impaired;
pub mod memory;
mod options;
mod record;
mod record_broadcast;
mod seal;
mod timers;
mod udp;
mod view;
mod wire;

#[cfg(test)]
mod driver_tests;
#[cfg(test)]
mod engine_tests;
#[cfg(test)]
mod simulation;

pub use datagram::{Datagrams, PACKET_BYTES_MAX};
pub use engine::{Counts, Engine, Packet, Refused};
pub use handle::{Error, Membership, start, start_with};
pub use options::Options;
pub use record::{LocalRecord, RECORD_BYTES_MAX, Record};
pub use udp::Udp;
pub use view::{MemberView, State, View};
