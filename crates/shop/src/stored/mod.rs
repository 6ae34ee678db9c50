//! The stored forms of an order, and the old ways to reserve stock (`reserving`). Nodes of 0.1.5 read and send the same bytes.
//!
//! | stored | in memory | file |
//! |---|---|---|
//! | the fields of a state, and its annex | `OrderState` | `state`, `annex` |
//! | `Command`, with a variant for each form that a release has sent | `Input` | `commands` |
//! | texts in states, events and rejections | `Attention`, `Hold`, `Conflict` | `texts` |

mod annex;
mod commands;
pub(crate) mod reserving;
mod state;
#[cfg(test)]
mod tests;
mod texts;
