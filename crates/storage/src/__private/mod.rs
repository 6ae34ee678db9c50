//! For Quorate's own crates. It is no API, and may change in any release.

pub mod lz4;
