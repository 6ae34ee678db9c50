//! The document of each served request of a flood exists, and that of a refused request does not.
//!
//! Each request is sent once. It writes a document of its own, whose id is the number of the request.

use crate::verdict::Verdict;
use std::{collections::HashSet, fmt};

pub const INVARIANT: &str = "overload-responses-true";

/// The requests of one overload.
#[derive(Debug)]
pub struct Flood {
    pub collection: String,
    /// The flood has reached one of its bounds.
    pub has_ended_early: bool,
    /// By the number of the request.
    outcomes: Vec<Outcome>,
    /// The number of requests with each outcome.
    counts: [usize; 4],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Served,
    Refused,
    Unknown,
    /// The node took no connection.
    NotSent,
}

impl Flood {
    pub fn new(collection: String) -> Self {
        Self { collection, has_ended_early: false, outcomes: Vec::new(), counts: [0; 4] }
    }

    /// Adds a request whose outcome is still unknown, and returns its number.
    pub fn begin(&mut self) -> usize {
        self.outcomes.push(Outcome::Unknown);
        self.counts[Outcome::Unknown as usize] += 1;
        self.outcomes.len() - 1
    }

    pub fn end(&mut self, number: usize, outcome: Outcome) {
        let before = std::mem::replace(&mut self.outcomes[number], outcome);
        self.counts[before as usize] -= 1;
        self.counts[outcome as usize] += 1;
    }

    pub fn requests(&self) -> usize {
        self.outcomes.len()
    }

    pub fn count(&self, outcome: Outcome) -> usize {
        self.counts[outcome as usize]
    }

    /// Compares the outcomes with the ids of the documents that the collection has at the end of the run.
    pub fn judge(&self, stored: &HashSet<String>, verdict: &mut Verdict) {
        for (number, outcome) in self.outcomes.iter().enumerate() {
            let is_stored = stored.contains(&number.to_string());
            let (holds, problem) = match outcome {
                Outcome::Served => (is_stored, "was acknowledged, and is lost"),
                Outcome::Refused => (!is_stored, "was refused, and exists"),
                Outcome::Unknown | Outcome::NotSent => continue,
            };
            verdict.expect(holds, || format!("the document {}/{number} {problem}", self.collection), Vec::new);
        }
    }
}

impl fmt::Display for Flood {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [served, refused, unknown, not_sent] = self.counts;
        write!(f, "{served} served, {refused} refused, {unknown} unknown")?;
        if not_sent > 0 {
            write!(f, ", {not_sent} not sent")?;
        }
        if self.has_ended_early {
            f.write_str("; ended early")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flood() -> Flood {
        let mut flood = Flood::new("c".into());
        for outcome in [Outcome::Served, Outcome::Refused, Outcome::Unknown] {
            let number = flood.begin();
            flood.end(number, outcome);
        }
        flood
    }

    fn violations(stored: &[&str]) -> Vec<String> {
        let mut verdict = Verdict::new(INVARIANT);
        flood().judge(&stored.iter().map(ToString::to_string).collect(), &mut verdict);
        verdict.violations.into_iter().map(|violation| violation.detail).collect()
    }

    #[test]
    fn request_with_an_unknown_outcome_may_have_an_effect() {
        assert_eq!(flood().to_string(), "1 served, 1 refused, 1 unknown");
        assert!(violations(&["0"]).is_empty());
        assert!(violations(&["0", "2"]).is_empty());
    }

    #[test]
    fn lost_write_and_effect_of_a_refused_one_are_violations() {
        assert_eq!(violations(&[]), ["the document c/0 was acknowledged, and is lost"]);
        assert_eq!(violations(&["0", "1"]), ["the document c/1 was refused, and exists"]);
    }
}
