//! Handlers of the jobs of entities. Each creates a task, or runs one again.

mod dead_letters;
pub mod effects;
pub mod occurrences;
pub mod told;
