//! The checks of the user's app that need no knowledge of it: its load has written, its entities satisfy their
//! invariants, and no effect was given up.

use super::repairs::Evidence;
use crate::{cluster::list, verdict::Verdict};
use serde_json::Value;
use std::collections::BTreeSet;

pub const LOAD_WRITES: &str = "load-writes";
pub const INVARIANTS_HOLD: &str = "invariants-hold";
pub const NO_DEAD_LETTERS: &str = "no-dead-letters";

/// A node logs this, followed by fields, when `Entity::check` fails.
const FROZEN: &str = "an entity violates an invariant; it is frozen";

#[must_use]
pub fn judge_writes(writes: u64) -> Verdict {
    if writes == 0 {
        return Verdict::skipped(
            LOAD_WRITES,
            "the load has written nothing; it must write to the nodes in QUORATE_URL",
        );
    }
    let mut verdict = Verdict::new(LOAD_WRITES);
    verdict.checked = writes;
    verdict
}

/// The lists show the present state. The logs also show what a restart has erased.
#[must_use]
pub fn judge_invariants(nodes: &[Evidence]) -> Verdict {
    let mut verdict = Verdict::new(INVARIANTS_HOLD);
    // Each replica finds the same violations.
    let mut details = BTreeSet::new();
    for Evidence { node, violations, .. } in nodes {
        match violations {
            Some(_) => verdict.checked += 1,
            None => verdict.skipped = Some(format!("no answer to `GET /admin/v1/violations` from {node}")),
        }
        for violation in violations.iter().flat_map(list) {
            let subject = if violation["entity"].is_null() {
                format!("shard {}", violation["shard"])
            } else {
                entity(&violation["entity"])
            };
            details.insert(format!("{subject}: {}", text(&violation["detail"])));
        }
    }
    if details.is_empty() {
        let logged = nodes.iter().flat_map(|one| one.log.lines()).filter_map(|line| line.split_once(FROZEN));
        details.extend(logged.map(|(_, fields)| format!("{FROZEN}:{fields}")));
    }
    for detail in details {
        verdict.violated(detail, Vec::new());
    }
    verdict
}

/// `letters` are all dead letters, or the reason why they cannot be read.
#[must_use]
pub fn judge_dead_letters(letters: Result<Vec<Value>, String>) -> Verdict {
    let letters = match letters {
        Ok(letters) => letters,
        Err(why) => return Verdict::skipped(NO_DEAD_LETTERS, why),
    };
    let mut verdict = Verdict::new(NO_DEAD_LETTERS);
    verdict.checked = (letters.len() as u64).max(1);
    for letter in letters {
        let detail = format!("{} of {}: {}", text(&letter["id"]), entity(&letter["entity"]), text(&letter["error"]));
        verdict.violated(detail, Vec::new());
    }
    verdict
}

fn entity(key: &Value) -> String {
    format!("{}/{}", text(&key["entity_type"]), text(&key["id"]))
}

/// The text of a string, on one line.
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().replace(char::is_control, " ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn node(violations: &Value, log: &str) -> Evidence {
        Evidence { node: "n1".into(), log: log.into(), replicas: None, violations: Some(json!({"data": violations})) }
    }

    #[test]
    fn frozen_entity_is_named_once_and_also_after_a_restart() {
        assert!(judge_invariants(&[node(&json!([]), "INFO ready")]).holds());
        let frozen = json!([{"shard": 1, "entity": {"entity_type": "seat", "id": "a1"}, "detail": "sold twice"}]);
        let log = format!("ERROR {FROZEN} entity=seat/a1");
        let listed = judge_invariants(&[node(&frozen, &log), node(&frozen, &log)]);
        assert_eq!(listed.violations.iter().map(|one| &one.detail).collect::<Vec<_>>(), ["seat/a1: sold twice"]);
        let logged = judge_invariants(&[node(&json!([]), &log)]);
        assert!(logged.violations[0].detail.ends_with("entity=seat/a1"), "{logged:?}");
    }
}
