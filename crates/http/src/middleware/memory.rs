//! Gives each request an account of its memory, and counts its response until the client has taken it.
//!
//! ```text
//! route ─▶ response ─ it has room ────────────────────────────────▶ client
//!   ▲         ├ a read without room: dropped ─ waits ─ too long ─▶ 503
//!   └─────────┼─────────────────────────────────┘ room for any read
//!             └ a write without room: 504 `outcome-unknown`
//! ```
//!
//! REFUSED-MEANS-UNCHANGED: a write has taken effect when its response exists, so that is never replaced by a refusal.

use crate::api::{
    memory::{Memory, WAIT_MAX, full},
    problem::{Code, Problem, RawMember},
};
use axum::{
    body::{Body, Bytes, HttpBody},
    extract::Request,
    http::{Version, header},
    response::{IntoResponse, Response},
    routing::Route,
};
use futures::{
    FutureExt,
    future::{Either, ready},
};
use hyper::body::{Frame, SizeHint};
use quorate_runtime::__private::memory::{Account, UNCOUNTED_BYTES};
use std::{
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};
use tokio::time::{Instant, timeout_at};

/// The state of gzip for one response.
const COMPRESSOR_BYTES: usize = 320 << 10;
/// The server compresses no smaller response.
const COMPRESSED_BYTES_MIN: usize = 1024;
/// `Prefer: wait` counts in seconds.
const PREFERRED_WAIT_MIN: Duration = Duration::from_secs(1);
/// A problem whose text finds no room keeps this much of its detail.
const SHORT_DETAIL_BYTES: usize = 1024;

/// The accounts of a response, as its extension. [`hold_until_sent`] moves them into its body.
#[derive(Debug, Clone, Default)]
struct Held {
    work: Option<Account>,
    _head: Option<Account>,
}

/// Answers a request with `call`, within the budgets of the node.
pub fn answer<F: Future<Output = Response> + Send + 'static>(
    memory: &Memory,
    request: Request,
    next: &mut Route,
    call: fn(&mut Route, Request) -> F,
) -> impl Future<Output = Response> + use<F> {
    let is_read = request.method().is_safe();
    let account = memory.account(is_read);
    let sending = Sending::of(&request);
    let can_repeat = is_read && request.body().is_end_stream();
    let again = can_repeat.then(|| {
        Box::new(Read { request: copy(&request), next: next.clone(), memory: memory.clone(), began: Instant::now() })
    });
    account.clone().during(call(next, request)).then(move |response| {
        match (counted(response, account, sending), again) {
            (Some(response), _) => Either::Left(ready(response)),
            (None, Some(read)) => Either::Right(read.repeat(call).boxed()),
            (None, None) => Either::Left(ready(full().into_response())),
        }
    })
}

/// Keeps the memory of a response and of its request's `head` counted until all bytes of the body are dropped.
pub fn hold_until_sent(response: &mut Response, head: Option<Account>) {
    if head.is_some() {
        response.extensions_mut().get_or_insert_default::<Held>()._head = head;
    }
    if let Some(held) = response.extensions().get::<Held>().cloned() {
        let body = std::mem::take(response.body_mut());
        let is_stream = body.size_hint().exact().is_none();
        *response.body_mut() = Body::new(HeldBody { body, held, is_stream });
    }
}

/// A body would keep a refused request of HTTP/2 in memory for as long as its client reads nothing.
pub fn remove_body(refusal: &mut Response) {
    refusal.headers_mut().remove(header::CONTENT_TYPE);
    *refusal.body_mut() = Body::empty();
}

/// A read that can be repeated.
struct Read {
    request: Request,
    next: Route,
    memory: Memory,
    began: Instant,
}

impl Read {
    /// A read with a reservation finds no room only if it has given that up for a long wait.
    async fn repeat<F: Future<Output = Response>>(mut self: Box<Self>, call: fn(&mut Route, Request) -> F) -> Response {
        if self.began.elapsed() >= PREFERRED_WAIT_MIN {
            // The read has had its wait.
            self.request.headers_mut().remove("prefer");
        }
        let sending = Sending::of(&self.request);
        let deadline = Instant::now() + WAIT_MAX;
        while Instant::now() < deadline {
            let account = self.memory.account(true);
            if timeout_at(deadline, account.reserve_for_any_read()).await.is_err() {
                break;
            }
            let response = account.clone().during(call(&mut self.next, copy(&self.request))).await;
            if let Some(response) = counted(response, account, sending) {
                return response;
            }
        }
        full().into_response()
    }
}

/// The way in which a response is sent.
#[derive(Clone, Copy)]
struct Sending {
    /// A response of this size can keep a compressor while its client reads nothing.
    compressed_bytes_min: usize,
}

impl Sending {
    fn of(request: &Request) -> Self {
        let compressed_bytes_min = if !request.headers().contains_key(header::ACCEPT_ENCODING) {
            usize::MAX
        } else if request.version() == Version::HTTP_2 {
            COMPRESSED_BYTES_MIN
        } else {
            // The buffers of the connection take a smaller one at once.
            UNCOUNTED_BYTES
        };
        Self { compressed_bytes_min }
    }

    fn bytes_for(self, body_bytes: usize) -> usize {
        body_bytes + if body_bytes >= self.compressed_bytes_min { COMPRESSOR_BYTES } else { 0 }
    }
}

/// The response with its account. `None` if a read has no room.
fn counted(mut response: Response, account: Account, sending: Sending) -> Option<Response> {
    let Some(body_bytes) = response.body().size_hint().exact() else {
        return account.try_begin_stream().then(|| with_work(response, account));
    };
    let body_bytes = usize::try_from(body_bytes).unwrap_or(usize::MAX);
    if account.try_hold_response(sending.bytes_for(body_bytes)) {
        return Some(if account.is_empty() { response } else { with_work(response, account) });
    }
    if account.is_read() {
        return None;
    }
    response.extensions_mut().remove::<RawMember>();
    let Some(problem) = response.extensions_mut().get_mut::<Problem>() else {
        let detail = "the request may have taken effect, but other responses use all memory that `http.body_memory_max` \
                      allows; retry with the same Idempotency-Key to get the response";
        return Some(Problem::new(Code::OutcomeUnknown, detail).retry_after(1).into_response());
    };
    problem.detail.truncate(problem.detail.floor_char_boundary(SHORT_DETAIL_BYTES));
    problem.errors.clear();
    Some(response)
}

fn with_work(mut response: Response, account: Account) -> Response {
    response.extensions_mut().insert(Held { work: Some(account), _head: None });
    response
}

/// A copy of a request without a body.
fn copy(request: &Request) -> Request {
    let mut copy = Request::new(Body::empty());
    *copy.method_mut() = request.method().clone();
    *copy.uri_mut() = request.uri().clone();
    *copy.version_mut() = request.version();
    *copy.headers_mut() = request.headers().clone();
    *copy.extensions_mut() = request.extensions().clone();
    copy
}

struct HeldBody {
    body: Body,
    held: Held,
    is_stream: bool,
}

/// A connection drops a body before it has sent the last bytes, so those keep the accounts, too.
struct HeldBytes {
    bytes: Bytes,
    _held: Held,
}

impl AsRef<[u8]> for HeldBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl HttpBody for HeldBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, held, is_stream } = self.get_mut();
        let mut poll = || Pin::new(&mut *body).poll_frame(cx);
        let frame = match &held.work {
            Some(account) if *is_stream => account.during_part(poll),
            _ => poll(),
        };
        frame.map_ok(|frame| frame.map_data(|bytes| Bytes::from_owner(HeldBytes { bytes, _held: held.clone() })))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
