//! Room for new fields at the end of the shop's states.

pub use quorate_entity::codec::Tail;
