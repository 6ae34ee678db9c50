//! The lists that staff work from.
