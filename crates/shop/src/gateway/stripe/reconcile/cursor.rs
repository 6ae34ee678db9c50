//! The position of a reconciliation. The client keeps it, so any node can serve the next page.

use crate::payment::Status;
use std::fmt;

/// One list that a reconciliation goes through.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// The shop's payments of the period.
    Payments,
    /// Its older payments that still have this status. They may have ended at Stripe within the period.
    OlderPayments(Status),
    Intents,
    FailedRefunds,
    Refunds,
    Disputes,
}

const STEPS: [Step; 10] = [
    Step::Payments,
    Step::OlderPayments(Status::Authorizing),
    Step::OlderPayments(Status::RequiresAction),
    Step::OlderPayments(Status::Authorized),
    Step::OlderPayments(Status::Capturing),
    Step::OlderPayments(Status::Unknown),
    Step::Intents,
    Step::FailedRefunds,
    Step::Refunds,
    Step::Disputes,
];

/// A step, and the last entry of its list that was compared. Its text is `6`, or `6:pi_123`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    step: usize,
    pub after: Option<String>,
}

impl Cursor {
    pub const FIRST: Self = Self { step: 0, after: None };

    pub fn parse(text: &str) -> Option<Self> {
        let (step, after) = text.split_once(':').map_or((text, None), |(step, after)| (step, Some(after.to_owned())));
        Some(Self { step: step.parse().ok().filter(|step| *step < STEPS.len())?, after })
    }

    pub fn step(&self) -> Step {
        STEPS[self.step]
    }

    /// `after` is `None` at the end of this step's list. The result is `None` after the last step.
    pub fn next(&self, after: Option<String>) -> Option<Self> {
        let step = self.step + usize::from(after.is_none());
        (step < STEPS.len()).then_some(Self { step, after })
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.step)?;
        self.after.iter().try_for_each(|after| write!(f, ":{after}"))
    }
}
