//! Code that only the data of earlier releases needs.

pub mod rows;
