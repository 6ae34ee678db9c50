//! No write exists whose final answer said that nothing happened.

use super::targets::Targets;
use crate::{
    history::{History, Outcome},
    verdict::Verdict,
};

pub const INVARIANT: &str = "refused-writes-absent";

/// The state of the resource that a refused write would have created.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Lookup {
    Exists,
    Missing,
    /// The nodes did not say either, with the reason.
    Failed(String),
}

/// The paths of the orders, payments and reservations of which every attempt was refused.
pub fn paths(history: &History) -> Vec<String> {
    let Targets { orders, payments, reservations, .. } = Targets::of(history);
    let mut paths = Vec::new();
    for (path, attempts) in orders.into_iter().chain(payments).chain(reservations) {
        if attempts.iter().all(|attempt| matches!(attempt.outcome, Outcome::Refused { .. })) {
            paths.push(path);
        }
    }
    paths
}

pub fn judge(lookups: &[(&str, Lookup)]) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    for (path, lookup) in lookups {
        if let Lookup::Failed(why) = lookup {
            verdict.skipped.get_or_insert_with(|| format!("{path:?} cannot be looked up: {why}"));
            continue;
        }
        let detail = || format!("{path} exists, although the answer to its write said that nothing happened");
        verdict.expect(*lookup == Lookup::Missing, detail, Vec::new);
    }
    verdict
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::testing::{history, posted_in_vain},
        history::Operation,
    };
    use quorate_http::identity::derived_id;
    use serde_json::json;

    #[test]
    fn order_is_refused_only_if_every_attempt_was() {
        let lost = |id, key| posted_in_vain(id, "/v1/orders", key, json!({}));
        let refused = |id, key| Operation {
            outcome: Outcome::Refused { status: 503, code: "no-quorum".into() },
            ..lost(id, key)
        };
        let history = history(vec![lost(0, "a"), refused(1, "a"), refused(2, "b"), refused(3, "b")]);
        assert_eq!(paths(&history), [format!("/v1/orders/{}", derived_id("ord_", "/v1/orders", "b"))]);
    }

    #[test]
    fn existing_write_is_a_violation_and_a_failed_lookup_is_undecided() {
        assert!(judge(&[("/a", Lookup::Missing)]).holds());
        let verdict = judge(&[("/a", Lookup::Missing), ("/b", Lookup::Exists)]);
        assert_eq!((verdict.checked, verdict.violations.len()), (2, 1));
        assert!(verdict.violations[0].detail.starts_with("/b exists"), "{verdict:?}");
        let verdict = judge(&[("/a", Lookup::Missing), ("/b", Lookup::Failed("503".into()))]);
        assert!(verdict.checked == 1 && verdict.is_undecided(), "{verdict:?}");
    }
}
