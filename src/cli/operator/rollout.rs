//! The lines of `quorate status` about the builds of an app.

use super::{list, text};
use serde_json::Value;

/// Maximum number of unreadable values that are printed.
const SHOWN_MAX: usize = 10;

/// The labels and texts. There are none while all nodes run one build that reads everything.
pub(super) fn rows(status: &Value) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    let builds = list(&status["rollout"]["builds"]);
    if let [first, .., last] = builds {
        let count = |build: &Value| list(&build["nodes"]).len();
        let (done, all) = (count(last), builds.iter().map(count).sum::<usize>());
        let nodes: Vec<String> = list(&last["nodes"]).iter().map(text).collect();
        let (old, new) = (name(first, "the first build"), name(last, "the next build"));
        rows.push(("rollout", format!("{new} runs on {done} of {all} nodes: {}", nodes.join(", "))));
        rows.push(match status["rollout"]["way_back_open"] == true && list(&status["unreadable"]).is_empty() {
            true => ("way back", format!("open, unless a new variant is stored: {old} knows all stored versions")),
            false => {
                ("way back", format!("CLOSED: {old} cannot read some stored events or commands; finish the rollout"))
            }
        });
    }
    let unreadable = list(&status["unreadable"]).iter().take(SHOWN_MAX);
    let line =
        |value: &Value| format!("{} of {}: {}", text(&value["what"]), text(&value["entity"]), text(&value["error"]));
    rows.extend(unreadable.map(|value| ("UNREADABLE", line(value))));
    rows.into_iter().map(|(label, line)| (label, line.replace(char::is_control, " "))).collect()
}

fn name(build: &Value, otherwise: &str) -> String {
    build["app_version"].as_str().unwrap_or(otherwise).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn status_shows_the_progress_the_way_back_and_unreadable_values() {
        assert_eq!(rows(&json!({"rollout": null, "unreadable": []})), []);
        let builds = json!([{"app_version": "1.0", "nodes": ["n1", "n2"]}, {"app_version": "2.0", "nodes": ["n3"]}]);
        let unreadable = json!([{"entity": "payout/po_1", "what": "timer", "error": "unknown\nvariant"}]);
        let shown = rows(&json!({"rollout": {"builds": builds, "way_back_open": true}, "unreadable": unreadable}));
        let expected = [
            ("rollout", "2.0 runs on 1 of 3 nodes: n3"),
            ("way back", "CLOSED: 1.0 cannot read some stored events or commands; finish the rollout"),
            ("UNREADABLE", "timer of payout/po_1: unknown variant"),
        ];
        assert_eq!(shown, expected.map(|(label, line)| (label, line.to_owned())));
        let open = rows(&json!({"rollout": {"builds": builds, "way_back_open": true}}));
        assert_eq!(open[1].1, "open, unless a new variant is stored: 1.0 knows all stored versions");
        assert!(rows(&json!({"rollout": {"builds": builds, "way_back_open": false}}))[1].1.starts_with("CLOSED: 1.0"));
    }
}
