mod control;

pub use control::{GrowError, Growth, GrowthPlan, MemberNeeds, MoveStatus, MoveStep, Resharding};
