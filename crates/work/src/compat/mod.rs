//! The messages of earlier protocols.

pub mod queries;
