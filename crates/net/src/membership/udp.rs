//! Packets over UDP, to addresses or to names.

use super::Datagrams;
use crate::host_names;
use futures::future::BoxFuture;
use quorate_telemetry::Limited;
use std::{
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::net::UdpSocket;

/// Maximum number of lookups in progress. Packets that need a further one are dropped.
const LOOKUPS_MAX: usize = 32;
/// Pause after a failed receive, so that a broken socket does not cause a busy loop.
const ERROR_PAUSE: Duration = Duration::from_millis(50);

static RECEIVE_FAILED: Limited = Limited::new();
static LOOKUP_FAILED: Limited = Limited::new();

/// A bound UDP socket. Names are resolved in the background. A packet to an unknown name is sent when its address is
/// found.
pub struct Udp {
    inner: Arc<Inner>,
}

struct Inner {
    /// Used to wait for packets.
    socket: UdpSocket,
    /// The same socket without tokio's bookkeeping. It returns packets that have arrived even if the reactor has not
    /// run since, because the process was stopped.
    raw: std::net::UdpSocket,
    is_ipv4: bool,
    lookups: AtomicUsize,
    receive_failed: AtomicBool,
}

impl Udp {
    /// Must be called inside a tokio runtime.
    pub fn new(socket: std::net::UdpSocket) -> io::Result<Self> {
        socket.set_nonblocking(true)?;
        let raw = socket.try_clone()?;
        let is_ipv4 = socket.local_addr()?.is_ipv4();
        let inner = Inner {
            socket: UdpSocket::from_std(socket)?,
            raw,
            is_ipv4,
            lookups: AtomicUsize::new(0),
            receive_failed: AtomicBool::new(false),
        };
        Ok(Self { inner: Arc::new(inner) })
    }
}

impl Datagrams for Udp {
    fn send(&self, address: &str, packet: Vec<u8>) {
        if let Ok(address) = address.parse() {
            return self.inner.send(address, &packet);
        }
        let known = host_names::for_packets(address, |to| self.inner.fitting(*to).is_some());
        if known.is_empty() {
            return self.inner.look_up(address, packet);
        }
        known.into_iter().for_each(|to| self.inner.send(to, &packet));
    }

    fn send_to_all(&self, name: &str, packet: Vec<u8>) {
        match name.parse() {
            Ok(address) => self.inner.send(address, &packet),
            Err(_) => self.inner.look_up(name, packet),
        }
    }

    fn readable(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            if self.inner.receive_failed.swap(false, Ordering::Relaxed) {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
            if self.inner.socket.readable().await.is_err() {
                tokio::time::sleep(ERROR_PAUSE).await;
            }
        })
    }

    fn try_receive(&self, buffer: &mut [u8]) -> Option<usize> {
        let received = self.inner.socket.try_recv_from(buffer);
        let received = match received {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => self.inner.raw.recv_from(buffer),
            other => other,
        };
        match received {
            Ok((length, _)) => Some(length),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => None,
            Err(error) => {
                self.inner.receive_failed.store(true, Ordering::Relaxed);
                if let Some(left_out) = RECEIVE_FAILED.admit() {
                    tracing::warn!(%error, left_out, "receiving gossip failed");
                }
                None
            }
        }
    }
}

impl Inner {
    /// Ignores errors, because the protocol tolerates lost packets.
    fn send(&self, to: SocketAddr, packet: &[u8]) {
        if let Some(to) = self.fitting(to) {
            let _ = self.raw.send_to(packet, to);
        }
    }

    /// Converts an address to the family of this socket. `None` if that is not possible.
    fn fitting(&self, address: SocketAddr) -> Option<SocketAddr> {
        match (self.is_ipv4, address.ip()) {
            (true, IpAddr::V6(_)) => None,
            (false, IpAddr::V4(ip)) => Some(SocketAddr::new(ip.to_ipv6_mapped().into(), address.port())),
            _ => Some(address),
        }
    }

    /// Resolves a name in the background, then sends the packet to all its addresses.
    fn look_up(self: &Arc<Self>, name: &str, packet: Vec<u8>) {
        if self.lookups.fetch_add(1, Ordering::Relaxed) >= LOOKUPS_MAX {
            self.lookups.fetch_sub(1, Ordering::Relaxed);
            return;
        }
        let (inner, name) = (self.clone(), name.to_owned());
        crate::__private::supervision::spawn(async move {
            let found = host_names::resolve(&name).await;
            inner.lookups.fetch_sub(1, Ordering::Relaxed);
            match found {
                Ok(found) => found.into_iter().for_each(|to| inner.send(to, &packet)),
                Err(error) => {
                    if let Some(left_out) = LOOKUP_FAILED.admit() {
                        tracing::warn!(name, %error, left_out, "no address for a gossip peer");
                    }
                }
            }
        });
    }
}
