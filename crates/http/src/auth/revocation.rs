//! Ends the requests in progress of a token that is revoked: reads, long polls and streams.
//!
//! A change that has begun goes on, because a 401 would tell its client that nothing has happened.

use super::{Caller, Guard, refusal::Refusal};
use crate::api::Draining;
use axum::{
    body::Body,
    extract::{MatchedPath, Request},
    http::{Method, StatusCode, header},
    response::Response,
};
use futures::{
    FutureExt, StreamExt,
    future::{BoxFuture, Shared},
    stream,
};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::Body as _;
use tokio_util::sync::CancellationToken;

/// The long polls of workers.
const LEASES: [&str; 2] = ["/v1/queues/{queue}/lease", "/v1/runs/lease"];

/// An extension of a response that takes its connection over, as for a WebSocket. The server then closes the connection
/// when this completes.
#[derive(Clone)]
pub struct Revocation(pub Shared<BoxFuture<'static, ()>>);

/// The way in which a revocation ends a route that has not answered yet.
pub(super) enum Interruption {
    Never,
    Drop,
    /// The route ends its wait as it does when the node stops. If it were dropped, the queue's owner could still lease a
    /// task for it, and that task would wait until its lease has run out.
    Drain(CancellationToken),
}

/// Watches the token of one request.
pub(super) struct Watch {
    guard: Guard,
    caller: Caller,
}

impl Watch {
    pub fn new(guard: Guard, caller: Caller) -> Self {
        Self { guard, caller }
    }

    /// Runs the route, and makes its response end with the token.
    pub async fn around(self, mut route: BoxFuture<'static, Response>, interruption: Interruption) -> Response {
        let answered = tokio::select! {
            // The route may have data that was written after the revocation.
            biased;
            () = self.revoked(), if !matches!(interruption, Interruption::Never) => None,
            response = &mut route => Some(response),
        };
        let Some(mut response) = answered else {
            if let Interruption::Drain(draining) = interruption {
                draining.cancel();
                route.await;
            }
            return Refusal::Revoked { name: self.caller.name }.answer("");
        };
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            response.extensions_mut().insert(Revocation(self.into_future().shared()));
            return response;
        }
        if response.body().size_hint().exact().is_some() {
            return response;
        }
        let content_type = response.headers().get(header::CONTENT_TYPE);
        let is_events = content_type.is_some_and(|value| value.as_bytes().starts_with(b"text/event-stream"));
        response.map(|body| cut(body, self.into_future(), is_events))
    }

    fn into_future(self) -> BoxFuture<'static, ()> {
        async move { self.revoked().await }.boxed()
    }

    async fn revoked(&self) {
        loop {
            // It is created before the check, so that it misses no change.
            let changed = self.guard.next_change(&self.caller);
            if !self.guard.still_knows(&self.caller) {
                return;
            }
            changed.await;
        }
    }
}

impl Interruption {
    /// A lease request gets a [`Draining`] of its own.
    pub fn prepare(request: &mut Request) -> Self {
        if matches!(*request.method(), Method::GET | Method::HEAD) {
            return Self::Drop;
        }
        let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
        if !LEASES.iter().any(|lease| route.ends_with(lease)) {
            return Self::Never;
        }
        let of_server = request.extensions().get::<Draining>();
        let own = of_server.map_or_else(CancellationToken::new, |draining| draining.0.child_token());
        request.extensions_mut().insert(Draining(own.clone()));
        Self::Drain(own)
    }
}

/// A stream of events simply ends, and its client learns the reason when it connects again. Any other body fails, so that
/// nobody takes a part of a file for the whole.
fn cut(body: Body, revoked: BoxFuture<'static, ()>, is_events: bool) -> Body {
    let frames = stream::unfold(Some((body, revoked)), move |open| async move {
        let (mut body, mut revoked) = open?;
        let frame = tokio::select! {
            biased;
            () = &mut revoked => return (!is_events).then(|| (Err(axum::Error::new("the token was revoked")), None)),
            frame = body.frame() => frame?,
        };
        Some((frame, Some((body, revoked))))
    });
    Body::new(StreamBody::new(frames.fuse()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Bytes;
    use std::convert::Infallible;

    #[tokio::test]
    async fn download_fails_at_the_revocation_and_a_stream_of_events_ends() {
        for is_events in [false, true] {
            let endless = Body::from_stream(stream::repeat(Ok::<_, Infallible>(Bytes::from_static(b"row"))));
            let (revoke, revoked) = tokio::sync::oneshot::channel::<()>();
            let mut body = cut(endless, revoked.map(drop).boxed(), is_events);
            assert!(body.frame().await.is_some_and(|frame| frame.is_ok()));
            drop(revoke);
            let rest = body.collect().await.map(|rest| rest.to_bytes().len());
            assert_eq!(rest.ok(), is_events.then_some(0));
        }
    }
}
