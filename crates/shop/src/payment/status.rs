//! The payment's state machine: one explicit table, and the actions that clients can request in each status.

use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The status of a payment. A refunded payment is still `captured`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The authorization has not begun.
    #[default]
    Created,
    /// The payment waits for the gateway to hold the amount.
    Authorizing,
    /// The amount is held on the card, and can be captured or voided.
    Authorized,
    /// The payment waits for the gateway to capture the amount.
    Capturing,
    /// The money was taken. The status is the same after a refund.
    Captured,
    /// The authorization failed. This status is final.
    Declined,
    /// The payment was cancelled before a capture. This status is final.
    Voided,
    /// The authorization ran out before a capture. This status is final.
    AuthorizationExpired,
    /// The outcome of the operation in progress is unknown.
    Unknown,
    /// The customer must confirm the payment, for example with 3-D Secure.
    RequiresAction,
}

/// An action that a client can request on an existing payment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Take the authorized amount, or a part of it.
    Capture,
    /// Release the authorized amount.
    Void,
    /// Pay back the captured amount, or a part of it.
    Refund,
}

impl Status {
    /// Every status, in the order of declaration.
    pub const ALL: [Status; 10] = [
        Self::Created,
        Self::Authorizing,
        Self::Authorized,
        Self::Capturing,
        Self::Captured,
        Self::Declined,
        Self::Voided,
        Self::AuthorizationExpired,
        Self::Unknown,
        Self::RequiresAction,
    ];

    /// The statuses that can follow this one. It is the table of docs/shop/shop.md.
    pub fn allowed(self) -> &'static [Status] {
        use Status::*;
        match self {
            Created => &[Authorizing, Voided],
            Authorizing => &[Authorized, Declined, RequiresAction, Unknown],
            RequiresAction => &[Authorizing, Authorized, Declined, Voided, AuthorizationExpired, Unknown],
            Authorized => &[Capturing, Voided, AuthorizationExpired, Unknown],
            Capturing => &[Captured, Authorized, AuthorizationExpired, Unknown],
            Captured => &[Unknown],
            Unknown => {
                &[Authorized, Declined, Captured, Voided, AuthorizationExpired, RequiresAction, Authorizing, Capturing]
            }
            Declined | Voided | AuthorizationExpired => &[],
        }
    }

    /// True if `next` can directly follow this status.
    pub fn may_become(self, next: Status) -> bool {
        self.allowed().contains(&next)
    }

    /// The name in the API, such as `requires_action`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Created => "created",
            Self::Authorizing => "authorizing",
            Self::Authorized => "authorized",
            Self::Capturing => "capturing",
            Self::Captured => "captured",
            Self::Declined => "declined",
            Self::Voided => "voided",
            Self::AuthorizationExpired => "authorization_expired",
            Self::Unknown => "unknown",
            Self::RequiresAction => "requires_action",
        }
    }
}

impl Action {
    /// Every action, in the order of declaration.
    pub const ALL: [Action; 3] = [Self::Capture, Self::Void, Self::Refund];

    /// The statuses in which a client can request this action.
    pub fn allowed_in(self) -> &'static [Status] {
        match self {
            Self::Capture => &[Status::Authorized],
            Self::Void => &[Status::Authorized, Status::RequiresAction],
            Self::Refund => &[Status::Captured],
        }
    }

    /// The name in the API, such as `capture`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Capture => "capture",
            Self::Void => "void",
            Self::Refund => "refund",
        }
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reachable(from: Status) -> Vec<Status> {
        let mut seen = vec![from];
        let mut at = 0;
        while at < seen.len() {
            let next: Vec<_> = seen[at].allowed().iter().filter(|next| !seen.contains(next)).copied().collect();
            seen.extend(next);
            at += 1;
        }
        seen
    }

    #[test]
    fn every_status_can_be_reached_and_names_are_what_is_serialised() {
        let reached = reachable(Status::Created);
        for status in Status::ALL {
            assert!(reached.contains(&status), "{status}");
            assert_eq!(serde_json::to_string(&status).expect("serialises"), format!("\"{status}\""));
        }
        for action in Action::ALL {
            assert_eq!(serde_json::to_string(&action).expect("serialises"), format!("\"{action}\""));
        }
    }

    #[test]
    fn money_that_was_taken_is_never_voided_and_the_end_is_final() {
        assert!(!Status::Captured.may_become(Status::Voided), "void only before capture");
        for last in [Status::Declined, Status::Voided, Status::AuthorizationExpired] {
            assert_eq!(reachable(last), [last]);
        }
    }

    #[test]
    fn what_may_be_asked_for_leads_somewhere_in_the_table() {
        for (action, leads_to) in [(Action::Capture, Status::Capturing), (Action::Void, Status::Voided)] {
            assert!(action.allowed_in().iter().all(|from| from.may_become(leads_to)), "{action}");
        }
        assert_eq!(Action::Refund.allowed_in(), [Status::Captured]);
    }
}
