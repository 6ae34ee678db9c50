//! Decides whether a write that has failed may have taken effect.
//!
//! A refusal says only that its own attempt had no effect. So after an attempt that may have taken effect, the outcome
//! stays unknown until a node answers for the write itself.

use super::{Error, Response};

/// Statuses with which a node judges the request itself. It would have replayed an attempt that had taken effect.
const VERDICTS: [u16; 8] = [400, 404, 409, 410, 412, 413, 415, 422];
/// Codes with such a status that are about the present state of a node or a resource.
const NO_VERDICTS: [&str; 4] = ["frozen", "stopped", "replicas-differ", "route-not-found"];

/// The attempts of one write, which all have the same idempotency key or are safe to repeat.
#[derive(Debug, Clone, Copy, Default)]
pub struct Attempts {
    is_unknown: bool,
}

impl Attempts {
    /// Continues a write whose earlier attempts have left its outcome unknown.
    #[must_use]
    pub fn after_unknown() -> Self {
        Self { is_unknown: true }
    }

    /// Records the result of an attempt.
    pub fn record(&mut self, sent: &Result<Response, Error>) {
        match sent {
            Ok(response) if response.is_success() || is_verdict(response) => self.is_unknown = false,
            Ok(response) => self.is_unknown |= may_have_effect(response),
            Err(Error::TimedOut { .. } | Error::Broken { .. }) => self.is_unknown = true,
            Err(Error::BadUrl { .. } | Error::BadRequest(_) | Error::Unreachable { .. }) => {}
        }
    }

    /// True if the write may have taken effect, whatever its last attempt says.
    #[must_use]
    pub fn is_unknown(self) -> bool {
        self.is_unknown
    }
}

/// A response without a code comes from a proxy, which knows nothing about the write.
fn is_verdict(response: &Response) -> bool {
    VERDICTS.contains(&response.status)
        && response.json()["code"].as_str().is_some_and(|code| !NO_VERDICTS.contains(&code))
}

fn may_have_effect(response: &Response) -> bool {
    response.status >= 500 && !matches!(response.status, 503 | 507) && response.json()["code"] != "entity-failed"
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::HeaderMap;
    use serde_json::json;

    fn answer(status: u16, code: Option<&str>) -> Response {
        Response { status, headers: HeaderMap::new(), body: json!({"code": code}).to_string().into() }
    }

    fn is_unknown_after(results: &[&Result<Response, Error>]) -> bool {
        let mut attempts = Attempts::default();
        for sent in results {
            attempts.record(sent);
        }
        attempts.is_unknown()
    }

    #[test]
    fn only_a_success_or_a_verdict_ends_an_unknown_outcome() {
        let unknowns = [
            Ok(answer(504, Some("outcome-unknown"))),
            Ok(answer(502, None)),
            Ok(answer(500, Some("internal"))),
            Err(Error::Broken { url: String::new(), reason: String::new() }),
        ];
        let refusals = [
            Ok(answer(503, Some("no-quorum"))),
            Ok(answer(429, Some("overloaded"))),
            Ok(answer(409, Some("stopped"))),
            Ok(answer(401, Some("unauthorized"))),
            Ok(answer(404, None)),
            Err(Error::Unreachable { url: String::new(), reason: String::new() }),
        ];
        for unknown in &unknowns {
            for refusal in &refusals {
                assert!(!is_unknown_after(&[refusal]), "{refusal:?}");
                assert!(is_unknown_after(&[unknown, refusal]), "{unknown:?}, {refusal:?}");
            }
            assert!(!is_unknown_after(&[unknown, &Ok(answer(200, None))]));
            assert!(!is_unknown_after(&[unknown, &Ok(answer(409, Some("out-of-stock")))]));
        }
    }
}
