//! The stream that the driver gets. It watches the server's messages during the login, because the driver neither
//! restricts the methods of authentication nor tells the id of the server's process.

use super::settings::Settings;
use crate::error::Error;
use std::{
    convert::Infallible,
    future::{self, Ready},
    io,
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_postgres::tls::{ChannelBinding, TlsConnect, TlsStream};

/// The names of `require_auth`, each with the code by which the server asks for the method. 0 accepts the login.
const METHODS: [(&str, i32); 7] =
    [("none", 0), ("password", 3), ("md5", 5), ("gss", 7), ("sspi", 9), ("scram-sha-256", 10), ("oauth", -1)];
/// Maximum size of a message during the login.
const MESSAGE_BYTES_MAX: usize = 1 << 16;

pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// An open connection, with or without TLS.
pub(super) struct Transport {
    pub stream: Box<dyn Stream>,
    /// The hash of the server's certificate, for channel binding.
    pub end_point: Option<Vec<u8>>,
    /// The server has asked for a client certificate, and has got one.
    pub has_certificate: bool,
}

/// The methods of authentication that `require_auth` forbids.
#[derive(Clone)]
pub(super) struct Forbidden(Vec<(&'static str, i32)>);

pub(super) struct Wire {
    transport: Transport,
    /// `None` after the login.
    watch: Option<Watch>,
}

/// Takes the place of the driver's TLS, and passes the stream on as it is.
pub(super) struct AsItIs;

struct Watch {
    forbidden: Forbidden,
    /// The start of a message that has not arrived completely.
    unread: Vec<u8>,
    has_asked: bool,
    pid: Arc<OnceLock<i32>>,
}

impl Forbidden {
    pub fn new(settings: &Settings) -> Result<Self, Error> {
        let Some(text) = settings.text("require_auth") else { return Ok(Self(Vec::new())) };
        let is_negated = text.starts_with('!');
        let listed = text.split(',').map(|name| {
            let name = if is_negated { name.strip_prefix('!')? } else { name };
            METHODS.into_iter().find(|(known, _)| *known == name)
        });
        let listed: Vec<_> = listed.collect::<Option<_>>().ok_or_else(|| {
            let names = METHODS.map(|(name, _)| name).join(", ");
            settings.refuse("require_auth", format!("it must list some of {names}, with ! before all or none of them"))
        })?;
        Ok(Self(METHODS.into_iter().filter(|method| listed.contains(method) == is_negated).collect()))
    }
}

impl Wire {
    /// Sets `pid` to the id of the process that the server announces.
    pub fn new(transport: Transport, forbidden: Forbidden, pid: Arc<OnceLock<i32>>) -> Self {
        Self { transport, watch: Some(Watch { forbidden, unread: Vec::new(), has_asked: false, pid }) }
    }

    fn stream(self: Pin<&mut Self>) -> Pin<&mut dyn Stream> {
        Pin::new(&mut *self.get_mut().transport.stream)
    }
}

impl Watch {
    /// Returns true at the end of the login. It fails before the driver has seen a request for a forbidden method, so
    /// the password is not sent.
    fn read(&mut self, bytes: &[u8]) -> io::Result<bool> {
        let denied = |text: String| io::Error::new(io::ErrorKind::PermissionDenied, text);
        self.unread.extend_from_slice(bytes);
        while let [kind, a, b, c, d, ..] = self.unread[..] {
            let size = (u32::from_be_bytes([a, b, c, d]) as usize).saturating_add(1);
            if !(5..=MESSAGE_BYTES_MAX).contains(&size) {
                return Err(denied("the server does not speak PostgreSQL's protocol".into()));
            }
            let Some(body) = self.unread.get(5..size) else { break };
            match (kind, body.first_chunk().copied().map(i32::from_be_bytes)) {
                (b'R', Some(0)) if self.has_asked => {}
                (b'R', Some(code)) => {
                    if let Some((name, _)) = self.forbidden.0.iter().find(|(_, forbidden)| *forbidden == code) {
                        return Err(denied(format!("the server uses the method `{name}`, which require_auth forbids")));
                    }
                    self.has_asked = true;
                }
                (b'K', Some(pid)) => {
                    self.pid.get_or_init(|| pid);
                }
                (b'Z', _) => return Ok(true),
                _ => {}
            }
            self.unread.drain(..size);
        }
        Ok(false)
    }
}

impl AsyncRead for Wire {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(self.as_mut().stream().poll_read(cx, buffer))?;
        if let Some(watch) = &mut self.watch
            && watch.read(&buffer.filled()[before..])?
        {
            self.watch = None;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.stream().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.stream().poll_shutdown(cx)
    }
}

impl TlsStream for Wire {
    fn channel_binding(&self) -> ChannelBinding {
        self.transport.end_point.clone().map_or_else(ChannelBinding::none, ChannelBinding::tls_server_end_point)
    }
}

impl TlsConnect<Wire> for AsItIs {
    type Stream = Wire;
    type Error = Infallible;
    type Future = Ready<Result<Wire, Infallible>>;

    fn connect(self, wire: Wire) -> Self::Future {
        future::ready(Ok(wire))
    }
}
