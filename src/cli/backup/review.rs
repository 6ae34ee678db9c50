//! The things that an operator must review after a restore: settings that differ, and suspended tokens and webhook endpoints.

use crate::cli::{
    Failure,
    operator::{blocked_work, endpoints, list, text},
    output, tokens, write,
};
use hyper::Method;
use quorate_client::node::{Client, segment};
use serde_json::Value;

/// Lets the work go on that waits for a setting.
pub(super) async fn accept_setting(client: &Client, key: &str) -> Result<Value, Failure> {
    let path = format!("/admin/v1/restore/differences/{}", segment(key));
    let response = client.send(Method::DELETE, &path, &[], None).await;
    write::conclude_single(client, &path, &response, "`status` shows whether the setting still differs")
}

/// Like [`accept_setting`], and corrects the node's answer to the restore.
pub(super) async fn accept_in(answer: &mut Value, client: &Client, key: &str) -> Result<(), Failure> {
    accept_setting(client, key).await.map_err(|failure| write::after_effect(failure, "the backup is restored"))?;
    let differences = answer.get_mut("differing_settings").and_then(Value::as_array_mut);
    for difference in differences.into_iter().flatten().filter(|difference| difference["key"] == key) {
        difference["blocks"] = Value::Null;
    }
    Ok(())
}

/// The restore has succeeded, so an error is only a warning.
pub(super) async fn suspended_tokens(client: &Client) -> Option<Vec<Value>> {
    match tokens::suspended(client).await {
        Ok(suspended) => Some(suspended),
        Err(failure) => {
            output::note(&format!("warning: the tokens cannot be listed: {failure}; run `quorate tokens list`"));
            None
        }
    }
}

/// Like [`suspended_tokens`].
pub(super) async fn suspended_endpoints(client: &Client) -> Option<Vec<Value>> {
    match endpoints::suspended(client).await {
        Ok(suspended) => Some(suspended),
        Err(failure) => {
            output::note(&format!("warning: {}; run `quorate status`", endpoints::unknown(&failure)));
            None
        }
    }
}

/// Prints all that needs a review to stderr, because scripts expect one line on stdout. The work that waits comes last.
pub(super) fn print(answer: &Value) {
    let suspended = list(&answer["suspended_tokens"]);
    if !suspended.is_empty() {
        output::note(
            "these tokens are suspended: revoke those that were revoked after the backup, and then run `quorate tokens \
             resume --all`",
        );
        output::note(tokens::render(suspended).trim_end());
    }
    for line in setting_lines(answer) {
        output::note(&line);
    }
    warn_of_blocked_work(answer);
}

pub(super) fn warn_of_blocked_work(answer: &Value) {
    let suspended = list(&answer["suspended_webhook_endpoints"]);
    if !suspended.is_empty() {
        output::note(&format!("warning: {}", endpoints::ADVICE));
        suspended.iter().for_each(|endpoint| output::note(&format!("  {}", endpoints::render(endpoint))));
    }
    for difference in list(&answer["differing_settings"]).iter().filter(|difference| difference["blocks"].is_string()) {
        output::note(&format!("warning: {}", blocked_work(difference)));
    }
}

fn setting_lines(answer: &Value) -> Vec<String> {
    let Some(differences) = answer["differing_settings"].as_array() else {
        let advice = "warning: the settings were not compared, because the backup or the node is from an older release: \
                      check that this cluster has the old one's configuration";
        let notices = list(&answer["notices"]).iter().map(|notice| format!("warning: {}", text(notice)));
        return [advice.to_owned()].into_iter().chain(notices).collect();
    };
    if differences.is_empty() {
        return vec!["the shared settings equal those of the backup's cluster".into()];
    }
    let render = |difference: &Value| format!("  {} {}", text(&difference["key"]), text(&difference["detail"]));
    ["these shared settings differ:".to_owned()].into_iter().chain(differences.iter().map(render)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn backup_without_fingerprints_gets_a_warning_with_the_notices_of_the_cluster() {
        let notices = ["Payments go to the sandbox."];
        let lines = setting_lines(&json!({"differing_settings": null, "notices": notices}));
        assert!(lines[0].contains("not compared") && lines[1] == "warning: Payments go to the sandbox.", "{lines:?}");
        let lines = setting_lines(&json!({"differing_settings": [], "notices": notices}));
        assert_eq!(lines, ["the shared settings equal those of the backup's cluster"]);
    }
}
