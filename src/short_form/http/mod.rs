//! The HTTP routes of an entity in short form.

pub mod description;
pub mod routes;
