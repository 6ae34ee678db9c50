//! Keeps a connection under the server's control after a route has taken it over, as for a WebSocket.

use super::{connection::Stream, connection_limit::Slot, head_timer::HeadTimer};
use crate::auth::Revocation;
use axum::http::{Response, StatusCode};
use futures::future::OptionFuture;
use parking_lot::Mutex;
use std::{
    io::{self, IoSlice},
    pin::Pin,
    sync::{Arc, OnceLock},
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    sync::oneshot,
};

/// A route has this time to close its connection when the server stops.
const CLOSE_WAIT: Duration = Duration::from_secs(1);

/// The server's side. It closes the connection when it is dropped.
pub(super) struct Lender {
    shared: Arc<Mutex<Shared>>,
    returned: oneshot::Receiver<()>,
    /// The end of the token with which a route has taken the connection over.
    revocation: OnceLock<Revocation>,
}

/// The side of hyper, and after an upgrade that of the route.
pub(super) struct Lent {
    shared: Arc<Mutex<Shared>>,
    timer: HeadTimer,
    _returned: oneshot::Sender<()>,
}

struct Shared {
    /// `None` once the server has closed it.
    stream: Option<Stream>,
    /// By [`Direction`].
    waiting: [Waker; 2],
}

enum Direction {
    Read,
    Write,
}

/// `timer` learns of each read.
pub(super) fn lend(stream: Stream, timer: HeadTimer) -> (Lender, Lent) {
    let waiting = [Waker::noop().clone(), Waker::noop().clone()];
    let shared = Arc::new(Mutex::new(Shared { stream: Some(stream), waiting }));
    let (_returned, returned) = oneshot::channel();
    (Lender { shared: shared.clone(), returned, revocation: OnceLock::new() }, Lent { shared, timer, _returned })
}

impl Lender {
    /// Passes a response on, and notes whether its token can end the connection.
    pub fn watch<B>(&self, mut response: Response<B>) -> Response<B> {
        if response.status() == StatusCode::SWITCHING_PROTOCOLS
            && let Some(revocation) = response.extensions_mut().remove()
        {
            _ = self.revocation.set(revocation);
        }
        response
    }

    /// Waits while a route has the connection. That counts as a request in progress, so no other connection replaces it.
    pub async fn until_returned(mut self, slot: &Arc<Slot>) {
        let _in_progress = slot.begin_request();
        let revoked = OptionFuture::from(self.revocation.take().map(|revocation| revocation.0));
        tokio::select! {
            biased;
            _ = &mut self.returned => {}
            Some(()) = revoked => {}
            () = slot.closing() => {
                _ = tokio::time::timeout(CLOSE_WAIT, &mut self.returned).await;
            }
        }
    }
}

impl Drop for Lender {
    fn drop(&mut self) {
        let mut shared = self.shared.lock();
        shared.stream = None;
        shared.waiting.iter().for_each(Waker::wake_by_ref);
    }
}

impl Lent {
    fn poll<T>(
        &self,
        direction: Direction,
        cx: &mut Context<'_>,
        poll: impl FnOnce(Pin<&mut Stream>, &mut Context<'_>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let mut shared = self.shared.lock();
        let Some(stream) = &mut shared.stream else { return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into())) };
        let polled = poll(Pin::new(stream), cx);
        if polled.is_pending() {
            shared.waiting[direction as usize].clone_from(cx.waker());
        }
        polled
    }
}

impl AsyncRead for Lent {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let polled = self.poll(Direction::Read, cx, |stream, cx| stream.poll_read(cx, into));
        if polled.is_ready() {
            self.timer.note_read();
        }
        polled
    }
}

impl AsyncWrite for Lent {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll(Direction::Write, cx, |stream, cx| stream.poll_write(cx, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll(Direction::Write, cx, |stream, cx| stream.poll_write_vectored(cx, parts))
    }

    fn is_write_vectored(&self) -> bool {
        self.shared.lock().stream.as_ref().is_some_and(Stream::is_write_vectored)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(Direction::Write, cx, Stream::poll_flush)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll(Direction::Write, cx, Stream::poll_shutdown)
    }
}
