//! Code that only the data of earlier releases needs.

pub(crate) mod format_1;
