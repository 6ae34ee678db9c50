//! [`Progress`]: the facts about an operation that are not in its request.

use crate::payment::Payer;
use std::time::Duration;

/// The state of an operation at the time of an attempt, from the payment's history.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Progress {
    /// The number of the attempt within its job, from 1. A number can repeat after a failover.
    pub attempt: u32,
    /// Number of earlier jobs of this operation that ended without an answer.
    pub round: u32,
    /// Time since the operation was requested.
    pub age: Duration,
    /// The customer and the return URL of the payment.
    pub payer: Payer,
    /// The gateway's id of the authorization. It can be newer than the one in the request.
    pub authorization: Option<String>,
    /// The gateway's id of this operation, if it has answered `Pending`.
    pub reference: Option<String>,
    /// The customer was given the data to confirm the payment.
    pub awaits_customer: bool,
    /// The outcome of the authorization is unknown, and the order no longer wants it. A gateway that has not charged
    /// the card yet can answer `Abandoned`.
    pub is_unwanted: bool,
    /// The id of this shop. Two shops on one account can have the same payment ids, so put it before the keys. It is `None`
    /// for a payment that the gateway has prepared before format 4: the keys of that payment must not change.
    pub shop: Option<String>,
    /// The order has waited for stock, so its customer is not present.
    pub is_off_session: bool,
}

impl Progress {
    /// True if no earlier attempt is recorded.
    pub fn is_first(&self) -> bool {
        self.round == 0 && self.attempt <= 1
    }

    /// True if a gateway that remembers keys for `lifetime` still knows the key of this operation. The last tenth of
    /// that time is a margin for clocks and for requests on their way.
    pub fn key_is_known(&self, lifetime: Duration) -> bool {
        self.age < lifetime - lifetime / 10
    }
}
