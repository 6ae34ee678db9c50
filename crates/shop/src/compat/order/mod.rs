//! Converts between the released forms of an order and the private ones on which it decides.
//!
//! RELEASED-IS-FOREVER: programs name the state, the commands and the rejections of the entity `Order`, and can build and
//! match them. Older nodes read their bytes in snapshots and replies. So these types are the stored form, and gain no field.
//!
//! | released | private | file |
//! |---|---|---|
//! | `State` | `OrderState` | `state`, `annex` |
//! | `OrderView::extras` | `Additions` | `annex` |
//! | `Command` | `Input` | `commands` |
//! | texts in states and rejections | `Attention`, `Hold`, `Conflict` | `texts` |

mod annex;
mod commands;
mod state;
#[cfg(test)]
mod tests;
mod texts;

pub use state::{Later, State};
