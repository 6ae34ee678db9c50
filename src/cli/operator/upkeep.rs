//! The lines of `quorate status` about backups, certificates, and the settings of a restored cluster.

use super::{Failure, endpoints, list, text};
use serde_json::Value;

/// The time of the last good backup, and the state of the schedule.
pub(super) fn render_backups(status: &Value) -> String {
    let backups = &status["backups"];
    let last = backups["last_good_at"].as_str().unwrap_or("none");
    if backups["failure"].is_object() {
        format!("{last}; scheduled backups FAIL")
    } else if backups["overdue"] == true {
        format!("{last}; the next one is OVERDUE")
    } else if backups["scheduled"] == true {
        last.into()
    } else {
        format!("{last}; no backups are scheduled: set `backup.to`")
    }
}

/// The end of the certificate that ends first.
pub(super) fn render_certificates(status: &Value) -> String {
    let certificates = &status["certificates"];
    let Some(first) = list(certificates).iter().min_by_key(|certificate| certificate["not_after"].as_str()) else {
        return "none".into();
    };
    let end = text(&first["not_after"]);
    match first["state"].as_str() {
        Some("expired") => format!("one EXPIRED at {end}"),
        Some("ends_soon") => format!("one ENDS SOON, at {end}"),
        _ => format!("valid until {end}"),
    }
}

/// One line for each setting that stops work after a restore.
pub(super) fn render_unaccepted(status: &Value) -> impl Iterator<Item = String> {
    let render = |setting: &Value| format!("{} {}", text(&setting["key"]), text(&setting["detail"]));
    list(&status["unaccepted_settings"]).iter().map(render)
}

/// Fails if work waits after a restore, or if a certificate has expired. The other findings are only warnings, so that they
/// stop no rolling restart.
pub(super) fn check(status: &Value) -> Result<(), Failure> {
    if let Some(setting) = list(&status["unaccepted_settings"]).first() {
        return Err(Failure::operation(blocked_work(setting)));
    }
    if !list(&status["suspended_webhook_endpoints"]).is_empty() {
        return Err(Failure::operation(endpoints::ADVICE));
    }
    match list(&status["certificates"]).iter().find(|certificate| certificate["state"] == "expired") {
        Some(expired) => Err(Failure::operation(format!(
            "a certificate of {} has expired, so new connections fail: see \
             docs/operate/security.md#renewing-a-certificate",
            text(&expired["node"])
        ))),
        None => Ok(()),
    }
}

/// The consequence and the two fixes of a difference from the restored backup.
pub(in crate::cli) fn blocked_work(setting: &Value) -> String {
    let [key, detail, work] = [&setting["key"], &setting["detail"], &setting["blocks"]].map(text);
    format!(
        "{work} wait, because `{key}` {detail}; give all nodes the old value and restart them, or keep the new one with \
         `quorate restore --accept {key}`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn line_of_backups_has_the_last_good_one_and_the_state_of_the_schedule() {
        for (backups, line) in [
            (json!({"scheduled": true, "last_good_at": "T1"}), "T1"),
            (json!({"scheduled": true, "last_good_at": "T1", "overdue": true}), "T1; the next one is OVERDUE"),
            (json!({"scheduled": true, "failure": {}, "overdue": true}), "none; scheduled backups FAIL"),
            (json!({"scheduled": false}), "none; no backups are scheduled: set `backup.to`"),
        ] {
            assert_eq!(render_backups(&json!({"backups": backups})), line);
        }
    }

    #[test]
    fn first_certificate_to_end_is_shown_and_only_an_expired_one_fails() {
        for (state, line, is_ok) in [
            ("valid", "valid until T1", true),
            ("ends_soon", "one ENDS SOON, at T1", true),
            ("expired", "one EXPIRED at T1", false),
        ] {
            let status =
                json!({"certificates": [{"not_after": "T2", "state": "valid"}, {"not_after": "T1", "state": state}]});
            assert_eq!((render_certificates(&status).as_str(), check(&status).is_ok()), (line, is_ok));
        }
    }
}
