//! Keeps a write from being answered with "not done" after one of its steps may have taken effect.

use crate::api::problem::{Code, Problem};
use axum::{
    http::StatusCode,
    response::{IntoResponse, Response},
};
use quorate_runtime::__private::may_have_changed;

/// The statuses that promise that a write has not taken effect, and that it may be sent again.
const REFUSALS: [StatusCode; 3] =
    [StatusCode::TOO_MANY_REQUESTS, StatusCode::SERVICE_UNAVAILABLE, StatusCode::INSUFFICIENT_STORAGE];

/// Replaces the refusal of a later step by `outcome-unknown`. It must run in the scope of the write's request.
pub fn correct_refusal(response: &mut Response) {
    if !REFUSALS.contains(&response.status()) || !may_have_changed() {
        return;
    }
    let Some(refusal) = response.extensions_mut().remove::<Problem>() else { return };
    let detail = format!(
        "the request may have taken effect, wholly or in part, but one of its steps was refused ({}: {}); retry with \
         the same Idempotency-Key",
        refusal.code.as_str(),
        refusal.detail.replace("; nothing happened", "")
    );
    let unknown = Problem { extra: refusal.extra, ..Problem::new(Code::OutcomeUnknown, detail) };
    *response = unknown.retry_after(refusal.retry_after_s.unwrap_or(1)).into_response();
}
