//! A connection in the form that `ractor_cluster` takes, with or without TLS, and a handle that closes it from outside.

use super::{announcements::Filtered, handshake::Greeting};
use crate::transport::tls::{self, Anonymous};
use parking_lot::Mutex;
use ractor::ActorId;
use ractor_cluster::{BoxRead, BoxWrite, ClusterBidiStream};
use std::{
    io,
    net::{Shutdown, SocketAddr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader, Join, ReadBuf},
    net::{
        TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
};
use tokio_rustls::TlsStream;

const READ_BUFFER_BYTES: usize = 128 * 1024;
/// A smaller read is no part of a large batch. It may be a ping of `ractor_cluster`, which proves nothing about the link.
const PART_BYTES_MIN: usize = 512;

/// Sets the options that every connection has: no delay, and probes when idle.
pub(super) fn tune(stream: &TcpStream, keepalive: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let probes = socket2::TcpKeepalive::new().with_time(keepalive).with_interval(keepalive / 2);
    socket2::SockRef::from(stream).set_tcp_keepalive(&probes)
}

/// A TCP connection with a read buffer. The buffer lies below TLS, because rustls reads only 4 KiB at a time.
pub(super) type Buffered = Join<BufReader<Timed<OwnedReadHalf>>, OwnedWriteHalf>;

pub(super) fn buffered(tcp: TcpStream) -> Buffered {
    let (read, write) = tcp.into_split();
    tokio::io::join(BufReader::with_capacity(READ_BUFFER_BYTES, Timed(read, LastPart::default())), write)
}

/// This node's end of a connection.
#[derive(Clone, Copy)]
pub(super) enum Side {
    Dialler,
    Acceptor,
}

/// A connection to a peer, with or without TLS.
pub(super) enum Channel {
    Plain(TcpStream),
    Tls(Box<TlsStream<Buffered>>),
}

impl Channel {
    /// A handle that can close the connection after it was handed over.
    pub fn socket(&self) -> io::Result<Socket> {
        socket2::SockRef::from(self.tcp()).try_clone().map(Socket)
    }

    /// The dialler's port as this side sees it, if both addresses are loopback addresses. Otherwise 0.
    pub fn loopback_port(&self, side: Side) -> io::Result<u16> {
        let local = self.tcp().local_addr()?;
        let peer = self.tcp().peer_addr()?;
        Ok(match side {
            Side::Dialler => loopback_port(local, peer),
            Side::Acceptor => loopback_port(peer, local),
        })
    }

    /// Begins TLS if the greeting calls for it, and the connection has none yet.
    pub async fn encrypt(self, greeting: &Greeting, tls: &Anonymous, side: Side) -> io::Result<Self> {
        let tcp = match self {
            Self::Plain(tcp) if greeting.needs_tls() => buffered(tcp),
            unchanged => return Ok(unchanged),
        };
        let stream = match side {
            Side::Dialler => tls.connect(tcp).await?,
            Side::Acceptor => tls.accept(tcp).await?,
        };
        Ok(Self::Tls(stream.into()))
    }

    /// Identifies the TLS session. It is empty without TLS.
    pub fn binding(&self) -> io::Result<Vec<u8>> {
        match self {
            Self::Plain(_) => Ok(Vec::new()),
            Self::Tls(stream) => tls::binding(stream),
        }
    }

    fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => tls.get_ref().0.writer().as_ref(),
        }
    }
}

fn loopback_port(dialler: SocketAddr, acceptor: SocketAddr) -> u16 {
    let is_loopback = [dialler, acceptor].iter().all(|address| address.ip().to_canonical().is_loopback());
    if is_loopback { dialler.port() } else { 0 }
}

impl AsyncRead for Channel {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_read(cx, into),
            Self::Tls(tls) => Pin::new(tls).poll_read(cx, into),
        }
    }
}

impl AsyncWrite for Channel {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_write(cx, bytes),
            Self::Tls(tls) => Pin::new(tls).poll_write(cx, bytes),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_flush(cx),
            Self::Tls(tls) => Pin::new(tls).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(tcp) => Pin::new(tcp).poll_shutdown(cx),
            Self::Tls(tls) => Pin::new(tls).poll_shutdown(cx),
        }
    }
}

/// Closes a connection that other code owns.
pub(super) struct Socket(socket2::Socket);

impl Socket {
    /// Ends both directions at once. Reads and writes in progress return.
    pub fn shut_down(&self) {
        // An error means that it is already closed.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// The stream of a link, with the label that identifies its session.
pub(super) struct LinkStream {
    pub channel: Channel,
    pub label: String,
    pub last_part: LastPart,
    /// The only actor that the peer may learn of.
    pub receiver: ActorId,
}

/// The time at which a part of a large batch last arrived.
pub(super) type LastPart = Arc<Mutex<Option<Instant>>>;

/// Reads a stream, and notes the time.
pub(super) struct Timed<R>(R, LastPart);

impl<R: AsyncRead + Unpin> AsyncRead for Timed<R> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = into.filled().len();
        let read = Pin::new(&mut self.0).poll_read(cx, into);
        if into.filled().len() - before >= PART_BYTES_MIN {
            *self.1.lock() = Some(Instant::now());
        }
        read
    }
}

impl ClusterBidiStream for LinkStream {
    fn split(self: Box<Self>) -> (BoxRead, BoxWrite) {
        let Self { channel, last_part, receiver, .. } = *self;
        let note_parts = |tcp: &mut Buffered| tcp.reader_mut().get_mut().1 = last_part;
        match channel {
            Channel::Plain(tcp) => {
                let mut tcp = buffered(tcp);
                note_parts(&mut tcp);
                let (read, write) = tcp.into_inner();
                (Box::new(read), Box::new(Filtered::new(write, receiver)))
            }
            Channel::Tls(mut tls) => {
                note_parts(tls.get_mut().0);
                let (read, write) = tokio::io::split(tls);
                (Box::new(read), Box::new(Filtered::new(write, receiver)))
            }
        }
    }

    fn peer_label(&self) -> Option<String> {
        Some(self.label.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::{PROTOCOLS, ractor_wire::handshake::Purpose};
    use tokio::net::TcpListener;

    #[test]
    fn only_two_loopback_addresses_have_a_loopback_port() {
        for (dialler, acceptor, port) in [
            ("127.0.0.1:9", "127.0.1.2:1", 9),
            ("[::1]:9", "[::1]:1", 9),
            ("[::ffff:127.0.0.1]:9", "[::ffff:127.0.0.1]:1", 9),
            ("192.0.2.1:9", "192.0.2.1:1", 0),
            ("192.0.2.1:9", "127.0.0.1:1", 0),
            ("127.0.0.1:9", "192.0.2.1:1", 0),
            ("[2001:db8::1]:9", "[2001:db8::2]:1", 0),
        ] {
            assert_eq!(
                loopback_port(dialler.parse().unwrap(), acceptor.parse().unwrap()),
                port,
                "{dialler} {acceptor}"
            );
        }
    }

    #[tokio::test]
    async fn both_ends_of_a_direct_loopback_connection_do_without_tls() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut near = Channel::Plain(TcpStream::connect(listener.local_addr().unwrap()).await.unwrap());
        let mut far = Channel::Plain(listener.accept().await.unwrap().0);
        let near_port = near.loopback_port(Side::Dialler).unwrap();
        let far_port = far.loopback_port(Side::Acceptor).unwrap();
        let version = *PROTOCOLS.end();
        let sent = Greeting::send(&mut near, version, Purpose::Link, near_port);
        let (sent, received) = tokio::try_join!(sent, Greeting::receive(&mut far, version, far_port)).unwrap();
        assert!(!sent.needs_tls() && !received.needs_tls());
    }
}
