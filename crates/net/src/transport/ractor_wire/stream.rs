//! A connection in the form that `ractor_cluster` takes, with or without TLS, and a handle that closes it from outside.

use super::announcements::Filtered;
use parking_lot::Mutex;
use ractor::ActorId;
use ractor_cluster::{BoxRead, BoxWrite, ClusterBidiStream};
use std::{
    io,
    net::Shutdown,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader, ReadBuf},
    net::TcpStream,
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

/// A connection to a peer, with or without TLS.
pub(super) enum Channel {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Channel {
    /// A handle that can close the connection after it was handed over.
    pub fn socket(&self) -> io::Result<Socket> {
        let tcp = match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => tls.get_ref().0,
        };
        socket2::SockRef::from(tcp).try_clone().map(Socket)
    }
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
struct Timed<R>(R, LastPart);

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
        match self.channel {
            Channel::Plain(tcp) => {
                let (read, write) = tcp.into_split();
                let write = Filtered::new(write, self.receiver);
                (Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, Timed(read, self.last_part))), Box::new(write))
            }
            Channel::Tls(tls) => {
                let (read, write) = tokio::io::split(tls);
                let write = Filtered::new(write, self.receiver);
                (Box::new(BufReader::with_capacity(READ_BUFFER_BYTES, Timed(read, self.last_part))), Box::new(write))
            }
        }
    }

    fn peer_label(&self) -> Option<String> {
        Some(self.label.clone())
    }
}
