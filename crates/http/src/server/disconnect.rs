//! Notices that an HTTP/1 client has disconnected while its request is in progress.
//!
//! hyper can do that, too. But it needs a new read buffer of 8 KiB in each request for it, because the request's headers
//! still refer to the old one. This module reads a single byte ahead instead.

use super::connection_limit::Slot;
use parking_lot::Mutex;
use std::{
    future::poll_fn,
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll, ready},
};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream that hyper uses by reference, so that the same task can watch it for its end.
pub(super) struct Watched<S>(Mutex<State<S>>);

struct State<S> {
    stream: S,
    /// The next byte of the stream, if the watch has read it.
    ahead: Option<u8>,
    /// True while hyper waits for bytes. It then finds the end of the stream itself.
    is_reading: bool,
}

impl<S: AsyncRead + Unpin> Watched<S> {
    pub fn new(stream: S) -> Self {
        Self(Mutex::new(State { stream, ahead: None, is_reading: false }))
    }

    /// Resolves if the stream ends or fails during a request. Poll it after each poll of hyper's connection.
    pub async fn disconnected(&self, slot: &Slot) {
        poll_fn(|cx| if slot.is_idle() { Poll::Pending } else { self.poll_end(cx) }).await;
        // If the request's body is incomplete, hyper needs one more poll to respond with that error.
        tokio::task::yield_now().await;
    }

    fn poll_end(&self, cx: &mut Context<'_>) -> Poll<()> {
        let state = &mut *self.0.lock();
        if state.is_reading || state.ahead.is_some() {
            return Poll::Pending;
        }
        let mut byte = [0];
        let mut byte = ReadBuf::new(&mut byte);
        // An error leaves the buffer empty, as the end does.
        _ = ready!(Pin::new(&mut state.stream).poll_read(cx, &mut byte));
        state.ahead = byte.filled().first().copied();
        if state.ahead.is_some() { Poll::Pending } else { Poll::Ready(()) }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for &Watched<S> {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let state = &mut *self.0.lock();
        let ahead = state.ahead.take_if(|_| into.remaining() > 0);
        into.put_slice(ahead.as_slice());
        let read = match Pin::new(&mut state.stream).poll_read(cx, into) {
            Poll::Pending if ahead.is_some() => Poll::Ready(Ok(())),
            read => read,
        };
        state.is_reading = read.is_pending();
        read
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for &Watched<S> {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write(cx, bytes)
    }

    fn poll_write_vectored(self: Pin<&mut Self>, cx: &mut Context<'_>, parts: &[IoSlice]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0.lock().stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_shutdown(cx)
    }
}
