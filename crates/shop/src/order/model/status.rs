//! The order's state machine: one explicit table.

use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::ToSchema;

/// The status of an order.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// Placed; its stock is being reserved.
    #[default]
    Pending,
    /// Waiting for new stock.
    Backordered,
    /// All stock is held; the payment is being authorized.
    Reserved,
    /// The payment is authorized; stock is being committed, then the payment captured.
    Authorized,
    /// Stock is committed and the payment captured.
    Confirmed,
    /// Some of the items were shipped.
    PartiallyFulfilled,
    /// All items were shipped.
    Fulfilled,
    /// Some of the items came back.
    PartiallyReturned,
    /// All items came back.
    Returned,
    /// A stock refused the reservation.
    Rejected,
    /// A reservation expired, or the order was not paid in time.
    Expired,
    /// Stock and money are being returned.
    Compensating,
    /// Ended on request, or because the payment failed. Stock and money were returned.
    Cancelled,
    /// A compensation or a refund needs an operator to finish.
    NeedsAttention,
}

/// An action that a client can request on an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// Cancel the order, or what was not shipped of it; or retry what needs attention.
    Cancel,
    /// Record a shipment.
    Fulfill,
    /// Take shipped items back and refund them.
    Return,
    /// Refund money without a return.
    Refund,
}

impl Status {
    /// Every status, in the order of declaration.
    pub const ALL: [Status; 14] = [
        Self::Pending,
        Self::Backordered,
        Self::Reserved,
        Self::Authorized,
        Self::Confirmed,
        Self::PartiallyFulfilled,
        Self::Fulfilled,
        Self::PartiallyReturned,
        Self::Returned,
        Self::Rejected,
        Self::Expired,
        Self::Compensating,
        Self::Cancelled,
        Self::NeedsAttention,
    ];

    /// The transition table: the statuses that can follow this one.
    pub fn allowed(self) -> &'static [Status] {
        use Status::*;
        match self {
            Pending => &[Reserved, Backordered, Rejected, Expired, Compensating],
            Backordered => &[Reserved, Rejected, Expired, Compensating],
            Reserved => &[Authorized, Compensating],
            Authorized => &[Confirmed, Compensating],
            Confirmed => &[PartiallyFulfilled, Fulfilled, Compensating, NeedsAttention],
            PartiallyFulfilled => &[Fulfilled, PartiallyReturned, Returned, NeedsAttention],
            Fulfilled => &[PartiallyReturned, Returned, NeedsAttention],
            PartiallyReturned => &[Returned, NeedsAttention],
            Returned => &[NeedsAttention],
            Compensating => &[Cancelled, Expired, NeedsAttention],
            // Back to the previous status: `OrderState::next` selects the ones that apply.
            NeedsAttention => &[Compensating, Confirmed, PartiallyFulfilled, Fulfilled, PartiallyReturned, Returned],
            Rejected | Expired | Cancelled => &[],
        }
    }

    /// True if the transition table allows `next` directly after this status.
    pub fn may_become(self, next: Status) -> bool {
        self.allowed().contains(&next)
    }

    /// True if the saga has nothing left to do by itself. `Prefer: wait` can then stop waiting.
    pub fn is_settled(self) -> bool {
        !matches!(self, Self::Pending | Self::Backordered | Self::Reserved | Self::Authorized | Self::Compensating)
    }

    /// The name as it appears in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Backordered => "backordered",
            Self::Reserved => "reserved",
            Self::Authorized => "authorized",
            Self::Confirmed => "confirmed",
            Self::PartiallyFulfilled => "partially_fulfilled",
            Self::Fulfilled => "fulfilled",
            Self::PartiallyReturned => "partially_returned",
            Self::Returned => "returned",
            Self::Rejected => "rejected",
            Self::Expired => "expired",
            Self::Compensating => "compensating",
            Self::Cancelled => "cancelled",
            Self::NeedsAttention => "needs_attention",
        }
    }
}

impl Action {
    /// The statuses in which a client can request this action. An order that needs attention can also be shipped and
    /// returned, as far as the status that was interrupted allows it.
    pub fn allowed_in(self) -> &'static [Status] {
        use Status::*;
        match self {
            Self::Cancel => {
                &[Pending, Backordered, Reserved, Authorized, Confirmed, PartiallyFulfilled, NeedsAttention]
            }
            Self::Fulfill => &[Confirmed, PartiallyFulfilled],
            Self::Return => &[PartiallyFulfilled, Fulfilled, PartiallyReturned],
            Self::Refund => &[Confirmed, PartiallyFulfilled, Fulfilled, PartiallyReturned, Returned],
        }
    }

    /// The verb as it appears in JSON and in error messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cancel => "cancel",
            Self::Fulfill => "fulfill",
            Self::Return => "return",
            Self::Refund => "refund",
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All statuses that can be reached from `from`, including itself.
    fn reachable(from: Status) -> Vec<Status> {
        let mut seen = vec![from];
        let mut at = 0;
        while at < seen.len() {
            for &next in seen[at].allowed() {
                if !seen.contains(&next) {
                    seen.push(next);
                }
            }
            at += 1;
        }
        seen
    }

    #[test]
    fn every_status_can_be_reached_from_pending() {
        let reached = reachable(Status::Pending);
        assert!(Status::ALL.iter().all(|status| reached.contains(status)), "{reached:?}");
    }

    #[test]
    fn every_status_that_is_not_settled_can_still_settle() {
        for status in Status::ALL {
            assert!(reachable(status).iter().any(|s| s.is_settled()), "{status}");
        }
    }

    #[test]
    fn names_are_what_is_serialised() {
        for status in Status::ALL {
            let json = serde_json::to_string(&status).expect("serialises");
            assert_eq!(json, format!("\"{status}\""));
        }
    }

    #[test]
    fn what_has_shipped_is_never_compensated() {
        use Status::*;
        for status in [PartiallyFulfilled, Fulfilled, PartiallyReturned, Returned] {
            // `random_orders` tests that an order that needs attention goes back to its previous status.
            assert!(!status.may_become(Compensating), "{status}");
        }
    }

    #[test]
    fn an_order_can_be_cancelled_wherever_it_may_be_compensated_or_has_something_left_to_send() {
        for status in Status::ALL {
            let cancelled = Action::Cancel.allowed_in().contains(&status);
            let has_rest = status == Status::PartiallyFulfilled;
            assert_eq!(cancelled, status.may_become(Status::Compensating) || has_rest, "{status}");
        }
    }
}
