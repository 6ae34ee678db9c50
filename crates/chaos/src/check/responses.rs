//! Every response is valid, whatever the faults: an order is accepted or left undecided, an error is a problem
//! document, and a stock adds up whenever it is read.

use super::{stock, targets::parts};
use crate::{
    history::{History, Method, NOT_A_PROBLEM, Operation, Outcome},
    load::Workload,
    verdict::Verdict,
};
use std::collections::BTreeMap;

pub const INVARIANT: &str = "responses-valid";

#[must_use]
pub fn judge(history: &History) -> Verdict {
    let mut verdict = Verdict::new(INVARIANT);
    let supplies = fixed_supplies(history);
    for operation in &history.operations {
        let (path, ids) = (operation.request.path.as_str(), || vec![operation.id]);
        match &operation.outcome {
            Outcome::Refused { code: error, .. } | Outcome::Unknown { reason: error } => {
                verdict.expect(!error.contains(NOT_A_PROBLEM), || format!("{path} was answered {error}"), ids);
            }
            Outcome::Answered { status, body, .. } if operation.is_order() => {
                verdict.expect(*status == 201, || format!("an order was answered {status}: {}", body.value()), ids);
            }
            Outcome::Answered { status: 200, body, .. } if is_stock_read(operation) => {
                let level = body.value();
                for (good, what) in stock::level_rules(&level, supplies.get(path).copied()) {
                    verdict.expect(good, || format!("{what}: {level}"), ids);
                }
            }
            Outcome::Answered { .. } => {}
        }
    }
    verdict
}

fn is_stock_read(operation: &Operation) -> bool {
    let is_stock = operation.request.path.starts_with("/v1/inventory/") && operation.workload != Workload::Register;
    is_stock && !operation.is_write()
}

/// The units of each stock that was supplied and never adjusted, by path.
fn fixed_supplies(history: &History) -> BTreeMap<&str, i64> {
    let requests = || history.operations.iter().map(|operation| &operation.request);
    let puts = requests().filter(|request| request.method == Method::Put);
    let mut supplies: BTreeMap<_, _> =
        puts.filter_map(|put| Some((put.path.as_str(), put.body.value()["on_hand"].as_i64()?))).collect();
    for request in requests().filter(|request| request.method == Method::Post) {
        supplies.remove(parts(&request.path).0);
    }
    supplies
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::testing::{answered, history, posted, posted_in_vain, unknown};
    use serde_json::json;

    const MUG: &str = "/v1/inventory/mug";

    fn violations(operations: Vec<Operation>) -> usize {
        judge(&history(operations)).violations.len()
    }

    fn read(on_hand: i64, reserved: i64, committed: i64) -> Operation {
        let available = on_hand - reserved;
        let level = json!({"on_hand": on_hand, "reserved": reserved, "available": available, "committed": committed});
        answered(2, Method::Get, MUG, 200, level)
    }

    #[test]
    fn a_decided_order_must_be_accepted() {
        let order = |status| posted(0, "/v1/orders", "k", json!({}), status, json!({}));
        assert_eq!(violations(vec![order(201), posted_in_vain(1, "/v1/orders", "l", json!({}))]), 0);
        assert_eq!(violations(vec![order(409)]), 1);
    }

    #[test]
    fn an_error_must_be_a_problem_document() {
        let refused = |code: &str| Operation {
            outcome: Outcome::Refused { status: 503, code: code.into() },
            ..unknown(0, Method::Get, MUG, json!(null))
        };
        assert_eq!(violations(vec![refused("no-quorum")]), 0);
        assert_eq!(violations(vec![refused(NOT_A_PROBLEM)]), 1);
    }

    #[test]
    fn a_stock_must_add_up_during_the_load() {
        let supply = || unknown(0, Method::Put, MUG, json!({"on_hand": 10}));
        assert_eq!(violations(vec![supply(), read(7, 2, 3)]), 0);
        assert_eq!(violations(vec![supply(), read(7, 2, 4)]), 1, "a unit appeared");
        assert_eq!(violations(vec![supply(), read(7, 8, 3)]), 1, "oversold");
        let delivery = posted_in_vain(1, &format!("{MUG}/adjustments"), "d", json!({"delta": 1}));
        assert_eq!(violations(vec![supply(), delivery, read(7, 2, 4)]), 0);
    }
}
