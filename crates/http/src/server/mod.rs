//! Accepts connections of HTTP/1 and HTTP/2, with or without TLS, and limits them.

mod connection;
mod connection_limit;
mod files;
mod head_timer;
mod listener;
mod refuse;
mod tls;
mod upgraded;

pub use listener::serve;
pub(crate) use tls::watch_certificate;
