//! Sends the writes of commands. A write that may have taken effect is never reported as refused, and its error says
//! how to ask again.

use super::{
    Failure,
    operator::{accept, failure, new_key, refusal},
    shell,
};
use hyper::Method;
use quorate_client::node::{Attempts, Client, Error, Response};
use serde_json::Value;

/// The advice for a write that does no harm if it is repeated.
pub(super) const REPEAT: &str = "it is safe to repeat the command";
/// A node takes keys of 255 bytes, and [`Key::post_part`] adds a number.
const KEY_BYTES_MAX: usize = 240;

/// The idempotency key of a command whose write must not take effect twice.
#[derive(Debug, clap::Args)]
pub(super) struct Key {
    /// Repeat a command whose outcome was unknown, with the key from its error; it then takes effect only once
    #[arg(long = "idempotency-key", value_parser = checked_key, value_name = "KEY")]
    given_key: Option<String>,
    #[arg(skip = new_key())]
    generated_key: String,
}

impl Key {
    /// Sends the command's only write.
    pub async fn post(&self, client: &Client, path: &str, body: Option<String>) -> Result<Value, Failure> {
        self.post_with(self.text(), client, path, body).await
    }

    /// Sends the write with this number, of a command that has several.
    pub async fn post_part(&self, number: usize, client: &Client, path: &str) -> Result<Value, Failure> {
        self.post_with(&format!("{}.{number}", self.text()), client, path, None).await
    }

    async fn post_with(&self, key: &str, client: &Client, path: &str, body: Option<String>) -> Result<Value, Failure> {
        // The run that has printed the given key may have taken effect.
        let mut attempts = if self.given_key.is_some() { Attempts::after_unknown() } else { Attempts::default() };
        let sent = client.send(Method::POST, path, &[("idempotency-key", key)], body).await;
        attempts.record(&sent);
        let advice = format!("repeat the command with --idempotency-key={}", shell::quoted(self.text()));
        conclude(client, path, &sent, attempts, &advice)
    }

    fn text(&self) -> &str {
        self.given_key.as_deref().unwrap_or(&self.generated_key)
    }
}

/// Sends a write for which the user needs no key. `advice` says what to do after an unknown outcome.
pub(super) async fn send(
    client: &Client,
    method: Method,
    path: &str,
    body: Option<String>,
    advice: &str,
) -> Result<Value, Failure> {
    // With a key, the node and a proxy may repeat the request by themselves.
    let sent = client.send(method, path, &[("idempotency-key", &new_key())], body).await;
    conclude_single(client, path, &sent, advice)
}

/// The JSON of a successful answer to a write that was sent once, or its error.
pub(super) fn conclude_single(
    client: &Client,
    path: &str,
    sent: &Result<Response, Error>,
    advice: &str,
) -> Result<Value, Failure> {
    let mut attempts = Attempts::default();
    attempts.record(sent);
    conclude(client, path, sent, attempts, advice)
}

/// The JSON of a successful answer, or the error that is true of all `attempts`. `last` is the last of them.
pub(super) fn conclude(
    client: &Client,
    path: &str,
    last: &Result<Response, Error>,
    attempts: Attempts,
    advice: &str,
) -> Result<Value, Failure> {
    let cause = match last {
        Ok(response) if !attempts.is_unknown() => return accept(&client.url(), path, response),
        Err(error) if !attempts.is_unknown() => return Err(failure(error)),
        Ok(response) => refusal(&client.url(), path, response).to_string(),
        Err(error) => error.to_string(),
    };
    Err(unknown(&cause, advice))
}

/// The error of a write that may have taken effect.
pub(super) fn unknown(cause: &str, advice: &str) -> Failure {
    Failure::unavailable(format!("{}; the change may have been made: {advice}", cause_only(cause)))
}

/// Corrects the failure of a command's later request. `advice` says what the earlier ones have done, and how to go on.
pub(super) fn after_effect(failure: Failure, advice: &str) -> Failure {
    let corrected = |text: String| format!("{}; {advice}", cause_only(&text));
    match failure {
        Failure::Operation(text) => Failure::Operation(corrected(text)),
        Failure::Refused(text) => Failure::Refused(corrected(text)),
        Failure::Unavailable(text) => Failure::Unavailable(corrected(text)),
        Failure::Usage(_) => failure,
    }
}

/// Leaves out the statements of a node that are about one request, and not about the command.
fn cause_only(text: &str) -> String {
    let statements = ["; nothing happened", "nothing happened; ", "; retry with the same Idempotency-Key"];
    statements.iter().fold(text.to_owned(), |text, statement| text.replace(statement, ""))
}

fn checked_key(text: &str) -> Result<String, String> {
    if (1..=KEY_BYTES_MAX).contains(&text.len()) && text.bytes().all(|byte| byte.is_ascii_graphic()) {
        Ok(text.to_owned())
    } else {
        Err(format!("a key has 1 to {KEY_BYTES_MAX} visible ASCII characters"))
    }
}
