//! Sends the requests about a resharding to any member that answers.

use crate::cli::{
    Failure,
    args::Target,
    operator::{client, failure, get, list, refusal},
    write::{self, REPEAT},
};
use hyper::Method;
use quorate_client::node::{self as http, Attempts, Client, Response};
use serde_json::Value;
use std::time::{Duration, Instant};

const GROWTH: &str = "/admin/v1/growth";
/// Pause between two rounds in which no member has answered.
const ROUND_PAUSE: Duration = Duration::from_millis(250);

/// The node at `--url`, and then the other members.
pub(super) struct Members {
    clients: Vec<Client>,
    /// The member that is asked first: the last one that answered.
    first: usize,
    has_refused: bool,
}

impl Members {
    pub async fn find(target: &Target) -> Result<Self, Failure> {
        let given = client(target).await?;
        let members = get(&given, "/admin/v1/members").await?;
        // The member that answered is kept if it has another address, because `--url` may be a proxy.
        let listed = list(&members).iter().filter_map(|member| {
            let url = http::member_url(&given.url(), member["http"].as_str()?).ok()?;
            target.credentials.client(&url, target.timeout).ok().filter(|other| other.url() != given.url())
        });
        let mut clients: Vec<Client> = listed.collect();
        clients.insert(0, given);
        Ok(Self { clients, first: 0, has_refused: false })
    }

    /// Asks the members in turn until one accepts or refuses the request, for at most about `timeout`.
    pub async fn request(&mut self, method: Method, body: Option<&Value>, timeout: Duration) -> Result<Value, Failure> {
        let began = Instant::now();
        let mut last = Failure::unavailable("no member answers");
        let is_write = method != Method::GET && body.is_none_or(|body| body["dry_run"] != true);
        let mut attempts = Attempts::default();
        loop {
            for at in (self.first..self.clients.len()).chain(0..self.first) {
                let client = &self.clients[at];
                let sent = client.send(method.clone(), GROWTH, &[], body.map(Value::to_string)).await;
                if is_write {
                    attempts.record(&sent);
                }
                match &sent {
                    Ok(response) if is_final(response, at == 0) => {
                        (self.first, self.has_refused) = (at, !response.is_success() && !attempts.is_unknown());
                        return write::conclude(client, GROWTH, &sent, attempts, REPEAT);
                    }
                    Ok(response) if response.status >= 429 => last = refusal(&client.url(), GROWTH, response),
                    Err(error) if at == 0 => last = failure(error),
                    _ => {}
                }
            }
            if began.elapsed() >= timeout {
                if attempts.is_unknown() {
                    return Err(write::unknown(&last.to_string(), REPEAT));
                }
                return Err(Failure::unavailable(last.to_string()));
            }
            tokio::time::sleep(ROUND_PAUSE).await;
        }
    }

    /// False if a member has refused the last request, so that it had no effect.
    pub fn may_have_acted(&self) -> bool {
        !self.has_refused
    }
}

/// True if no other member and no retry would answer differently. Only the node at `--url` must let this command in:
/// a member without access tokens refuses requests from other machines.
fn is_final(response: &Response, is_given: bool) -> bool {
    let is_about_the_move =
        matches!(response.json()["code"].as_str(), Some("conflict" | "validation-failed" | "upgrading"));
    response.is_success() || is_about_the_move || (is_given && response.status < 429)
}

#[cfg(test)]
mod tests {
    use super::*;
    use hyper::HeaderMap;

    #[test]
    fn passing_errors_and_closed_members_do_not_end_a_request() {
        for (status, code, of_given, of_other) in [
            (409, "conflict", true, true),
            (422, "validation-failed", true, true),
            (503, "upgrading", true, true),
            (403, "forbidden", true, false),
            (429, "overloaded", false, false),
            (503, "no-quorum", false, false),
            (504, "outcome-unknown", false, false),
        ] {
            let response =
                Response { status, headers: HeaderMap::new(), body: format!(r#"{{"code":"{code}"}}"#).into() };
            assert_eq!((is_final(&response, true), is_final(&response, false)), (of_given, of_other), "{code}");
        }
    }
}
