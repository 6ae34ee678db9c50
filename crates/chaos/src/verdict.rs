//! The result of a checker.

use crate::check::meanings;
use serde::Serialize;

/// Maximum number of violations that a verdict lists. The last line then says how many more there are.
pub const VIOLATIONS_LISTED_MAX: usize = 100;

/// The result for one invariant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Verdict {
    pub invariant: &'static str,
    /// Number of things checked. If it is 0, the invariant is not shown to hold.
    pub checked: u64,
    pub violations: Vec<Violation>,
    /// The reason why the invariant, or a part of it, could not be checked.
    pub skipped: Option<String>,
    /// The meaning of the invariant in one sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) meaning: Option<&'static str>,
    /// The user's command that this verdict is about.
    #[serde(flatten)]
    pub(crate) command: Option<Box<CommandRecord>>,
    #[serde(skip)]
    unlisted: u64,
}

/// One of the user's commands, after the run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct CommandRecord {
    /// `load`, `worker` or `check`.
    #[serde(skip)]
    pub name: &'static str,
    pub command: String,
    /// Its stdout and stderr. The middle of a long output is left out.
    pub output: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Violation {
    pub detail: String,
    /// Ids of the operations that show it, as in the history.
    pub operations: Vec<u64>,
}

impl Verdict {
    /// A verdict without any checks yet.
    #[must_use]
    pub fn new(invariant: &'static str) -> Self {
        let meaning = meanings::of(invariant);
        Self { invariant, checked: 0, violations: Vec::new(), skipped: None, meaning, command: None, unlisted: 0 }
    }

    pub(crate) fn with_command(self, command: CommandRecord) -> Self {
        Self { command: Some(Box::new(command)), ..self }
    }

    /// A verdict that was not checked at all, with the reason.
    #[must_use]
    pub fn skipped(invariant: &'static str, reason: impl Into<String>) -> Self {
        Self { skipped: Some(reason.into()), ..Self::new(invariant) }
    }

    /// True if something was checked and no violation was found.
    #[must_use]
    pub fn holds(&self) -> bool {
        self.checked > 0 && self.violations.is_empty()
    }

    /// True if no violation was found, but nothing was checked or a part was left out.
    #[must_use]
    pub fn is_undecided(&self) -> bool {
        self.violations.is_empty() && (self.checked == 0 || self.skipped.is_some())
    }

    pub fn violated(&mut self, detail: impl Into<String>, operations: Vec<u64>) {
        if self.violations.len() < VIOLATIONS_LISTED_MAX {
            self.violations.push(Violation { detail: detail.into(), operations });
            return;
        }
        self.unlisted += 1;
        let more = Violation { detail: format!("and {} more", self.unlisted), operations: Vec::new() };
        if self.unlisted == 1 {
            self.violations.push(more);
        } else if let Some(last) = self.violations.last_mut() {
            *last = more;
        }
    }

    /// Counts one check. It is a violation unless `good`.
    pub fn expect(&mut self, good: bool, detail: impl FnOnce() -> String, operations: impl FnOnce() -> Vec<u64>) {
        self.checked += 1;
        if !good {
            self.violated(detail(), operations());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_checked_is_not_shown_to_hold() {
        assert!(!Verdict::new("x").holds());
        assert!(!Verdict::skipped("x", "not offered").holds());
        let mut verdict = Verdict::new("x");
        verdict.expect(true, String::new, Vec::new);
        assert!(verdict.holds());
        verdict.expect(false, || "broken".into(), || vec![7]);
        assert!(!verdict.holds());
        assert_eq!((verdict.checked, &verdict.violations[0].operations[..]), (2, &[7][..]));
    }

    #[test]
    fn the_list_of_violations_is_bounded_and_says_how_many_more_there_are() {
        let mut verdict = Verdict::new("x");
        for number in 0..VIOLATIONS_LISTED_MAX + 25 {
            verdict.violated(number.to_string(), Vec::new());
        }
        assert_eq!(verdict.violations.len(), VIOLATIONS_LISTED_MAX + 1);
        assert_eq!(verdict.violations.last().map(|last| last.detail.as_str()), Some("and 25 more"));
    }
}
