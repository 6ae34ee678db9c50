//! For Quorate's own crates. It is no API, and may change in any release.

#[cfg(any(test, feature = "authority"))]
pub mod certificates;
pub mod supervision;
