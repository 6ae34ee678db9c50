//! The limits of a call: its memory, the size of its message, the time to send it, and the client's deadline.

use crate::{entries, gateway};
use axum::{
    body::Body,
    extract::{Request, State},
    http::{HeaderMap, StatusCode},
    middleware::Next,
    response::Response,
};
use futures::FutureExt;
use quorate_http::{__private::hold_until_sent, body::Limits, problem::Problem};
use std::time::Duration;
use tonic::Status;

const IDEMPOTENCY_KEY: &str = "idempotency-key";
/// These calls stay open, and have a limit of their own.
const WATCH: &str = "/grpc.health.v1.Health/Watch";

pub async fn apply(State(limits): State<Limits>, request: Request, next: Next) -> Response {
    let timeout = timeout(request.headers());
    let key = request.headers().get(IDEMPOTENCY_KEY).cloned();
    let answered = async {
        let memory = limits.memory.take_head(&request).map_err(refusal)?;
        let (head, body) = request.into_parts();
        let message = limits.read(body).await.map_err(refusal)?;
        entries::check(head.uri.path(), &message)?;
        let is_watch = head.uri.path() == WATCH;
        let mut response = next.run(Request::from_parts(head, Body::from(message))).await;
        hold_until_sent(&mut response, if is_watch { None } else { memory });
        Ok::<_, Status>(response)
    };
    let answered = answered.map(|answered| answered.unwrap_or_else(Status::into_http));
    let mut response = match timeout {
        None => answered.await,
        Some(timeout) => tokio::time::timeout(timeout, answered).await.unwrap_or_else(|_| deadline_exceeded()),
    };
    // Only an error has its status in the headers. The caller needs the key to ask again.
    if let Some(key) = key
        && response.headers().contains_key("grpc-status")
    {
        response.headers_mut().insert(IDEMPOTENCY_KEY, key);
    }
    response
}

/// Counts the memory of a call whose requests are a stream.
pub async fn count_head(State(limits): State<Limits>, request: Request, next: Next) -> Response {
    let memory = match limits.memory.take_head(&request) {
        Ok(memory) => memory,
        Err(problem) => return refusal(problem).into_http(),
    };
    let mut response = next.run(request).await;
    hold_until_sent(&mut response, memory);
    response
}

fn refusal(Problem { code, detail, .. }: Problem) -> Status {
    gateway::refusal(code.status(), code.as_str(), &detail, HeaderMap::new())
}

/// The route may have begun its work, so the outcome is unknown.
fn deadline_exceeded() -> Response {
    let detail = "the deadline of the call is over; a write may have taken effect";
    gateway::refusal(StatusCode::GATEWAY_TIMEOUT, "outcome-unknown", detail, HeaderMap::new()).into_http()
}

/// The time until the client's deadline: up to eight digits and a unit.
fn timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get("grpc-timeout")?.to_str().ok()?;
    let (amount, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let amount = u64::from(amount.parse::<u32>().ok()?);
    Some(match unit {
        "H" => Duration::from_secs(amount * 3600),
        "M" => Duration::from_secs(amount * 60),
        "S" => Duration::from_secs(amount),
        "m" => Duration::from_millis(amount),
        "u" => Duration::from_micros(amount),
        "n" => Duration::from_nanos(amount),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::{HeaderName, HeaderValue};

    #[test]
    fn a_timeout_has_a_unit() {
        let read = |text: &'static str| {
            let value = HeaderValue::from_static(text);
            timeout(&HeaderMap::from_iter([(HeaderName::from_static("grpc-timeout"), value)]))
        };
        assert_eq!(read("2H"), Some(Duration::from_secs(7200)));
        assert_eq!(read("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(read("1500m"), Some(Duration::from_millis(1500)));
        assert_eq!(read("7u"), Some(Duration::from_micros(7)));
        for bad in ["", "S", "5", "5s", "-1S", "1.5S"] {
            assert_eq!(read(bad), None, "{bad}");
        }
    }
}
