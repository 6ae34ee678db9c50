//! HTTP/1.1 requests to other systems, for the card gateway and for webhooks.
//!
//! The client follows no redirects, and sends each request once; the caller decides about retries. It sends an https
//! request only to a server with a valid certificate.

mod client;
mod guard;
mod range;
mod trust;
mod url;

pub use client::{ANSWER_BYTES_MAX, Client};
pub use guard::{Forbidden, Guard};
pub use range::{BadRange, Range};
pub use trust::{Options, Trust};
pub use url::{BadUrl, HttpUrl, Origin};

/// The reason why a request has no response. The request may or may not have been carried out.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Error(pub String);
