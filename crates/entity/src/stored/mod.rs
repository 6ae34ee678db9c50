//! Reads the values that earlier releases have stored.

#[doc(hidden)]
pub mod format_1;
