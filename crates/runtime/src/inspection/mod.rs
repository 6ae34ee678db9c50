mod all_effects;
mod holding;
mod inspector;

pub use crate::owner::inspection::Resolution;
pub use all_effects::{AllEffects, ResolveError, Resolved};
pub use holding::{HOLD_WAIT_MAX, Held, HoldError, HoldStatus, Holds};
pub use inspector::{Inspector, JsonEvent, Pending};
