//! Fault-injection testing: runs a cluster of real processes under load, injects faults, and checks the results.
//!
//! ```text
//! plan (seed) ─▶ cluster: N × `quorate node` ◀── load: clients through all nodes ─▶ history
//!                   │ all their links                                              │
//!                   ▼                                                              ▼
//!                network ◀── faults, at their times ─▶ healed ─▶ quiet ─▶ check: verdicts ─▶ report
//! ```
//!
//! | module | contents |
//! |---|---|
//! | `fault`, `schedule`, `plan` | the kinds of faults, their times, and the options of a run |
//! | `combined`, `scenario` | faults that wait for a phase of a node, and a plan together with them |
//! | `overload` | the times of the floods of requests, which run beside the other faults |
//! | `local` | node processes on this machine, also for `quorate dev` and tests |
//! | `cluster`, `network` | the nodes of a run, and the network between them: a namespace with nft, a proxy |
//! | `faults` | the execution of each fault, from its start until the cluster has recovered |
//! | `suspended_clock` | a monotonic clock that stands still while its process is stopped |
//! | `load`, `history`, `check`, `verdict` | the client load, its recorded history, and the checks of that history |
//! | `growth`, `layouts` | the planned reshardings, and the sets of shards before and after them |
//! | `rollout` | the planned deploys of a second build |
//! | `feed` | a consumer that follows the feed of changes through the faults |
//! | `work` | a light load of tasks, workflows and documents |
//! | `refused` | the writes whose answer said that nothing happened, and their lookup after the run |
//! | `commands`, `script` | the user's load, worker and check: their options, and their processes |
//! | `meter`, `backlog` | the writes of the user's load, and the work that is left for the user's worker |
//! | `final_round` | reads the final state through each node while it owns its shards |
//! | `run`, `quiet`, `timeline`, `progress`, `report` | the sequence of a run, its live output and its report |
//!
//! This crate uses only what any operator has: HTTP, signals, the nodes' logs, disks and network. No production crate
//! depends on it. Its user documentation is docs/operate/chaos.md.

mod backlog;
pub mod check;
mod cluster;
pub mod combined;
mod commands;
mod fault;
mod faults;
mod feed;
mod final_round;
pub mod growth;
pub mod history;
mod layouts;
pub mod load;
pub mod local;
mod meter;
pub mod network;
pub mod overload;
pub mod plan;
pub mod progress;
mod quiet;
mod refused;
pub mod report;
pub mod rollout;
mod run;
pub mod scenario;
pub mod schedule;
mod script;
pub mod suspended_clock;
mod timeline;
pub mod verdict;
mod work;

pub use commands::Commands;
pub use fault::{Fault, Kind};
pub use run::{Error, Extras, Settings, run, run_with};

/// The only setting that the nodes of a run take from the environment.
pub const STATE_ENGINE_VARIABLE: &str = "QUORATE__STORAGE__STATE_ENGINE";
