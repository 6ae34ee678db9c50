//! The audit log: one line for each change of money or access, with its outcome, and a bounded number for refusals.
//!
//! ```text
//! request ─▶ kind ─▶ Line ─▶ route, which leaves notes ─▶ response ─▶ outcome and amount ─▶ log
//!                      └─ dropped without a response ─▶ outcome `unknown` ─────────────────▶ log
//! ```
//!
//! A client cannot avoid its line by hanging up. A change of an order or a payment even goes on without its client, so that
//! the line has the real outcome.
//!
//! A line is written at the end of its request, so a node that crashes during the request writes none.

mod amount;
mod kind;
mod limit;

pub use crate::api::notes::note_dry_run;
pub use kind::is_logged;
pub(crate) use kind::{Kind, needs_line_without_token};
pub(crate) use limit::RefusalLimit;

use crate::api::{headers::IDEMPOTENT_REPLAYED, notes::Notes, peer::peer_of, problem::Problem};
use axum::{
    extract::Request,
    http::{HeaderValue, Method, StatusCode, Uri},
    response::Response,
};
use futures::{FutureExt, future::BoxFuture};
use quorate_net::__private::supervision;
use serde_json::Value;
use std::{
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Instant,
};
use tracing::Span;

/// Maximum length of a text that the client has chosen.
const TEXT_BYTES_MAX: usize = 256;

/// The line of one request. It is written when it is dropped.
pub(crate) struct Line {
    /// `None` if the request is logged only when it lacks the rights.
    kind: Option<Kind>,
    token: Option<Arc<str>>,
    client: Option<SocketAddr>,
    forwarded_for: Vec<HeaderValue>,
    method: Method,
    uri: Uri,
    span: Span,
    /// `None` unless a route runs for a request with a kind.
    notes: Option<Notes>,
    answer: Option<Answer>,
    limit: RefusalLimit,
}

/// The parts of a response that the line shows.
struct Answer {
    status: StatusCode,
    code: Option<&'static str>,
    is_replayed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Accepted,
    /// The answer repeats the first one with this idempotency key.
    Replayed,
    DryRun,
    Refused,
    Unknown,
}

impl Line {
    /// `token` is the name of the request's token.
    pub fn new(request: &Request, kind: Option<Kind>, token: Option<Arc<str>>, limit: &RefusalLimit) -> Self {
        Self {
            kind,
            token,
            client: peer_of(request.extensions()),
            forwarded_for: request.headers().get_all("x-forwarded-for").iter().cloned().collect(),
            method: request.method().clone(),
            uri: request.uri().clone(),
            span: Span::current(),
            notes: None,
            answer: None,
            limit: limit.clone(),
        }
    }

    /// Runs the route, and writes the line.
    pub async fn around(mut self, route: BoxFuture<'static, Response>) -> Response {
        let Some(kind) = self.kind else { return self.end(route.await) };
        let notes = self.notes.insert(Notes::default()).clone();
        notes.lock().wants_before = matches!(kind, Kind::Order | Kind::Admin);
        let logged = notes.during(route).map(move |response| self.end(response)).boxed();
        if matches!(kind, Kind::Order | Kind::Payment) { Uninterrupted(Some(logged)).await } else { logged.await }
    }

    /// Writes the line, and returns the response.
    pub fn end(mut self, response: Response) -> Response {
        self.answer = Some(Answer {
            status: response.status(),
            code: response.extensions().get::<Problem>().map(|problem| problem.code.as_str()),
            is_replayed: response.headers().contains_key(IDEMPOTENT_REPLAYED),
        });
        response
    }

    fn outcome(&self, request: &Value) -> Outcome {
        let Some(Answer { status, is_replayed, .. }) = self.answer else { return Outcome::Unknown };
        match status.as_u16() {
            500 | 504 => Outcome::Unknown,
            400.. => Outcome::Refused,
            _ if is_replayed => Outcome::Replayed,
            _ if self.kind == Some(Kind::Admin) && request["dry_run"] == true => Outcome::DryRun,
            _ => Outcome::Accepted,
        }
    }

    fn write(&self) {
        let noted = self.notes.as_ref().map(|notes| std::mem::take(&mut *notes.lock())).unwrap_or_default();
        if noted.is_dry_run {
            return;
        }
        let outcome = self.outcome(&noted.request);
        let mut skipped = 0;
        if outcome == Outcome::Refused {
            let Some(count) = self.limit.admit(self.token.is_some(), Instant::now()) else { return };
            skipped = count;
        }
        let path = self.uri.path();
        let money = self.kind.and_then(|kind| amount::of(kind, path, &noted));
        let message = match self.kind {
            Some(Kind::Admin) => "an admin's request",
            Some(_) => "a sensitive request",
            None => "a refused request",
        };
        let scopes = noted.request["scopes"].as_array().filter(|scopes| !scopes.is_empty());
        let scopes = scopes.map(|scopes| scopes.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(" "));
        tracing::info!(
            parent: &self.span,
            token = self.token.as_deref(),
            client = self.client.map(|client| client.ip().to_canonical().to_string()),
            forwarded_for = self.forwarded_for(),
            method = %shortened(self.method.as_str()),
            path = shortened(path),
            outcome = outcome.name(),
            status = self.answer.as_ref().map(|answer| answer.status.as_u16()),
            code = self.answer.as_ref().and_then(|answer| answer.code),
            id = noted.after["id"].as_str().filter(|_| self.kind == Some(Kind::Purchase)),
            amount = money.map(|money| money.amount),
            currency = money.map(|money| shortened(money.currency)),
            amount_due = noted.after["amount_due"]["amount"].as_i64(),
            action = noted.request["action"].as_str().map(shortened),
            role = noted.request["role"].as_str().map(shortened),
            scopes = scopes.as_deref().map(shortened),
            skipped = (skipped > 0).then_some(skipped),
            "{message}"
        );
    }

    /// The end of the header, because proxies add to that.
    fn forwarded_for(&self) -> Option<String> {
        let values: Vec<&[u8]> = self.forwarded_for.iter().map(HeaderValue::as_bytes).collect();
        let all = values.join(&b',');
        let end = &all[all.len().saturating_sub(TEXT_BYTES_MAX)..];
        (!end.is_empty()).then(|| String::from_utf8_lossy(end).into_owned())
    }
}

impl Drop for Line {
    fn drop(&mut self) {
        let lacks_rights = |answer: &Answer| matches!(answer.status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN);
        if self.kind.is_some() || self.answer.as_ref().is_some_and(lacks_rights) {
            self.write();
        }
    }
}

impl Outcome {
    fn name(self) -> &'static str {
        match self {
            Self::Accepted => "accepted",
            Self::Replayed => "replayed",
            Self::DryRun => "dry_run",
            Self::Refused => "refused",
            Self::Unknown => "unknown",
        }
    }
}

/// A route that goes on in a task of its own if it is dropped before its end.
struct Uninterrupted(Option<BoxFuture<'static, Response>>);

impl Future for Uninterrupted {
    type Output = Response;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Response> {
        // It is taken out meanwhile, so that a route which panics does not go on.
        let mut route = self.0.take().expect("a future is not polled after its end");
        let polled = route.poll_unpin(context);
        if polled.is_pending() {
            self.0 = Some(route);
        }
        polled
    }
}

impl Drop for Uninterrupted {
    fn drop(&mut self) {
        if let Some(route) = self.0.take()
            && tokio::runtime::Handle::try_current().is_ok()
        {
            supervision::spawn(route.map(drop));
        }
    }
}

fn shortened(text: &str) -> &str {
    let end = (0..=text.len().min(TEXT_BYTES_MAX)).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or(0)]
}
