//! No replica was barred, disputed or refilled. No fault of a run changes the rows of a replica that goes on, so each
//! repair hides a bug from the other checks.
//!
//! The list of replicas shows the present state. The logs also show what a restart or a new directory has erased.

use crate::{cluster::list, verdict::Verdict};
use serde_json::Value;

pub const INVARIANT: &str = "no-replica-repaired";

/// A node logs these lines about wrong replicas.
const SIGNS: [&str; 3] = ["replica and its peer's differ", "replica is barred", "replica has been refilled"];

/// The evidence of one node.
pub struct Evidence {
    pub node: String,
    /// The log of all its processes.
    pub log: String,
    /// Its answer to `GET /admin/v1/replicas`, if it gave one.
    pub replicas: Option<Value>,
    /// The same for `GET /admin/v1/violations`.
    pub violations: Option<Value>,
}

#[must_use]
pub fn judge(nodes: &[Evidence]) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    for Evidence { node, log, replicas, .. } in nodes {
        for replica in replicas.iter().flat_map(list).filter(|replica| replica["node"] == *node) {
            let (shard, is_sound) = (&replica["shard"], replica["state"] == "sound");
            let state = if is_sound { "refilled" } else { replica["state"].as_str().unwrap_or("unknown") };
            let detail = || format!("the replica of shard {shard} on {node} is {state}: {replica}");
            verdict.expect(is_sound && replica["last_refill"].is_null(), detail, Vec::new);
        }
        for line in log.lines().filter(|line| SIGNS.iter().any(|sign| line.contains(sign))) {
            verdict.violated(format!("{node} has logged: {line}"), Vec::new());
        }
    }
    let silent: Vec<&str> = nodes.iter().filter(|one| one.replicas.is_none()).map(|one| one.node.as_str()).collect();
    if !silent.is_empty() {
        verdict.skipped = Some(format!("no answer to `GET /admin/v1/replicas` from {}", silent.join(", ")));
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn judged(state: &str, last_refill: Value, log: &str) -> Verdict {
        let replica = json!({"shard": 3, "node": "n1", "state": state, "last_refill": last_refill});
        judge(&[Evidence {
            node: "n1".into(),
            log: log.into(),
            replicas: Some(json!({"data": [replica]})),
            violations: None,
        }])
    }

    #[test]
    fn sound_replica_holds() {
        assert!(judged("sound", Value::Null, "INFO installing a snapshot group=3").holds());
    }

    #[test]
    fn barred_disputed_or_refilled_replica_is_named() {
        let cases = [
            ("barred", Value::Null, "barred"),
            ("disputed", Value::Null, "disputed"),
            ("sound", json!({}), "refilled"),
        ];
        for (state, last_refill, shown) in cases {
            let detail = judged(state, last_refill, "").violations.remove(0).detail;
            assert!(detail.starts_with(&format!("the replica of shard 3 on n1 is {shown}")), "{detail}");
        }
    }

    #[test]
    fn repair_that_only_a_log_shows_is_a_violation() {
        let verdict = judged("sound", Value::Null, "WARN a barred replica has been refilled group=3");
        assert!(verdict.violations[0].detail.starts_with("n1 has logged: WARN"), "{verdict:?}");
    }

    #[test]
    fn node_without_the_list_leaves_the_verdict_undecided() {
        let verdict = judge(&[Evidence { node: "n1".into(), log: String::new(), replicas: None, violations: None }]);
        assert!(verdict.is_undecided() && verdict.skipped.is_some_and(|why| why.ends_with("from n1")));
    }
}
