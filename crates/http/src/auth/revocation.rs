//! Ends the requests in progress of a token that is revoked: reads, long polls and streams.
//!
//! A change that has begun goes on, because a 401 would tell its client that nothing has happened.

use super::{Caller, Guard, refusal::Refusal};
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

/// The long polls of workers. The leases of a request that is dropped are given back.
const LEASES: [&str; 2] = ["/v1/queues/{queue}/lease", "/v1/runs/lease"];

/// An extension of a response that takes its connection over, as for a WebSocket. The server then closes the connection
/// when this completes.
#[derive(Clone)]
pub struct Revocation(pub Shared<BoxFuture<'static, ()>>);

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
    pub async fn around(self, route: BoxFuture<'static, Response>, is_interruptible: bool) -> Response {
        let mut response = if is_interruptible {
            tokio::select! {
                // The route may have data that was written after the revocation.
                biased;
                () = self.revoked() => return Refusal::Revoked { name: self.caller.name.clone() }.answer(""),
                response = route => response,
            }
        } else {
            route.await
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

/// True if the route of a request may be dropped before it has answered.
pub(super) fn is_interruptible(request: &Request) -> bool {
    let route = request.extensions().get::<MatchedPath>().map_or("", MatchedPath::as_str);
    matches!(*request.method(), Method::GET | Method::HEAD) || LEASES.iter().any(|lease| route.ends_with(lease))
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
