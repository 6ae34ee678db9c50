//! Opens TCP connections.
//!
//! A node that listens on a loopback address of its own (such as 127.0.1.2) also dials from it. So a proxy between the
//! nodes of one machine can tell them apart by their addresses. For every other address, the system chooses the source.

use crate::host_names;
use futures::{StreamExt, stream::FuturesUnordered};
use std::{
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

/// The next address of a name is tried if the one before it is silent for this long (RFC 8305).
const NEXT_ADDRESS_AFTER: Duration = Duration::from_millis(100);

/// The address to dial from, if the listener has a loopback address other than 127.0.0.1.
pub(super) fn source(listener: &TcpListener) -> Option<Ipv4Addr> {
    match listener.local_addr().ok()?.ip() {
        IpAddr::V4(ip) if ip.is_loopback() && ip != Ipv4Addr::LOCALHOST => Some(ip),
        _ => None,
    }
}

/// Connects to the first address of `host:port` that accepts the connection.
pub(super) async fn connect(address: &str, from: Option<Ipv4Addr>) -> io::Result<TcpStream> {
    let stream = connect_to_any(host_names::resolve(address).await?, from).await?;
    host_names::note_reached(address, stream.peer_addr()?);
    Ok(stream)
}

async fn connect_to_any(targets: Vec<SocketAddr>, from: Option<Ipv4Addr>) -> io::Result<TcpStream> {
    let mut targets = targets.into_iter();
    let mut attempts = FuturesUnordered::new();
    let mut failure = io::Error::new(io::ErrorKind::InvalidInput, "the name has no address");
    loop {
        attempts.extend(targets.next().map(|target| connect_from(target, from)));
        match tokio::time::timeout(NEXT_ADDRESS_AFTER, attempts.next()).await {
            Ok(Some(Ok(stream))) => return Ok(stream),
            // A refusal says more than a missing route to another address.
            Ok(Some(Err(error))) if failure.kind() != io::ErrorKind::ConnectionRefused => failure = error,
            Ok(None) => return Err(failure),
            Ok(Some(Err(_))) | Err(_) => {}
        }
    }
}

async fn connect_from(target: SocketAddr, from: Option<Ipv4Addr>) -> io::Result<TcpStream> {
    let from = match from {
        Some(from) if target.ip().is_loopback() && target.is_ipv4() => from,
        _ => return TcpStream::connect(target).await,
    };
    let socket = TcpSocket::new_v4()?;
    socket.bind(SocketAddr::new(from.into(), 0))?;
    socket.connect(target).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silent_and_refusing_addresses_do_not_hide_a_working_one() {
        let bound = || {
            let socket = TcpSocket::new_v4().expect("a socket");
            socket.bind((Ipv4Addr::LOCALHOST, 0).into()).expect("a port");
            (socket.local_addr().expect("an address"), socket)
        };
        let [silent, refusing, working] = [bound(), bound(), bound()];
        let _listeners = [silent.1.listen(0), working.1.listen(1)].map(|listener| listener.expect("it listens"));
        // A listener with a full backlog does not answer.
        let _backlog = TcpStream::connect(silent.0).await.expect("connected");
        let stream = connect_to_any(vec![silent.0, refusing.0, working.0], None).await.expect("connected");
        assert_eq!(stream.peer_addr().expect("an address"), working.0);
    }

    #[tokio::test]
    async fn a_loopback_address_of_its_own_is_also_where_its_connections_come_from() {
        let target = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = target.local_addr().expect("an address").to_string();
        for (listens_on, comes_from) in [("127.0.99.7:0", "127.0.99.7"), ("127.0.0.1:0", "127.0.0.1")] {
            let own = TcpListener::bind(listens_on).await.expect("a port");
            let (dialled, accepted) = tokio::join!(connect(&address, source(&own)), target.accept());
            dialled.expect("connected");
            assert_eq!(accepted.expect("accepted").1.ip().to_string(), comes_from);
        }
    }
}
