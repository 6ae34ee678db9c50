//! The result of the demo.

use super::actors::Actor;
use crate::cli::Failure;
use quorate_chaos::verdict::Verdict;
use serde::Serialize;

/// The checks that the demo shows, each with its promise. A violation of any other check fails the demo, too.
const PROMISES: [(&str, &str); 4] = [
    ("acknowledged-writes-kept", "Every acknowledged order is there."),
    ("one-charge-per-order", "The card gateway has charged each paid order once."),
    ("money-conserved", "The money adds up."),
    ("stock-conserved", "The stock adds up."),
];

#[derive(Serialize)]
pub(super) struct Summary {
    passed: bool,
    urls: Vec<String>,
    failover: Failover,
    acknowledged_orders: usize,
    verdicts: Vec<Verdict>,
}

#[derive(Serialize)]
pub(super) struct Failover {
    /// The name of the node.
    pub killed: String,
    /// The time from the kill until all of these actors have answered.
    pub seconds: f64,
    pub before: Vec<Actor>,
    pub after: Vec<Actor>,
}

impl Summary {
    pub fn new(urls: Vec<String>, failover: Failover, acknowledged_orders: usize, verdicts: Vec<Verdict>) -> Self {
        Self { passed: first_problem(&verdicts).is_none(), urls, failover, acknowledged_orders, verdicts }
    }

    pub fn to_json(&self) -> String {
        serde_json::json!(self).to_string()
    }

    pub fn render(&self) -> String {
        let mut text = String::new();
        for (invariant, promise) in PROMISES {
            let result = if is_shown(&self.verdicts, invariant) { "ok" } else { "FAILED" };
            text.push_str(&format!("     {result:<8} {promise}\n"));
        }
        text + if self.passed { "Nothing was lost." } else { "The checks have failed." }
    }

    pub fn into_result(self) -> Result<(), Failure> {
        first_problem(&self.verdicts).map_or(Ok(()), |problem| Err(Failure::operation(problem)))
    }
}

fn first_problem(verdicts: &[Verdict]) -> Option<String> {
    for verdict in verdicts {
        if let Some(violation) = verdict.violations.first() {
            return Some(format!("{}: {}", verdict.invariant, violation.detail));
        }
    }
    let (invariant, _) = PROMISES.into_iter().find(|(invariant, _)| !is_shown(verdicts, invariant))?;
    Some(format!("{invariant} could not be checked"))
}

fn is_shown(verdicts: &[Verdict], invariant: &str) -> bool {
    verdicts.iter().any(|verdict| verdict.invariant == invariant && verdict.holds() && !verdict.is_undecided())
}
