//! The address of a request's client.

use axum::{
    extract::{ConnectInfo, connect_info::MockConnectInfo},
    http::Extensions,
};
use std::net::SocketAddr;

/// The client's address, as axum's extractor `ConnectInfo` finds it. `None` if the app's server does not name it.
pub fn peer_of(extensions: &Extensions) -> Option<SocketAddr> {
    let real = extensions.get::<ConnectInfo<SocketAddr>>().map(|peer| peer.0);
    real.or_else(|| extensions.get::<MockConnectInfo<SocketAddr>>().map(|peer| peer.0))
}
