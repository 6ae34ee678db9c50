//! The state of a payment, and the operations that it waits for.

use super::{Disputes, Payer, Refund, Refunds, Rejection, Status};
use crate::{
    Money,
    gateway::messages::{NextAction, Operation},
    in_progress::{UNDER_WAY, UNDER_WAY_AS},
    order::lists::STATUS,
    tail::Tail,
};
use quorate_entity::{__private::RowBuffer, Row, newest_first, wire};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The gateway's reason code for an authorization that expired before it was captured.
pub(crate) const AUTHORIZATION_EXPIRED: &str = "authorization_expired";
/// The list of payments by the gateway's id of a prepared authorization.
pub(crate) const BY_AUTHORIZATION: &str = "authorization";

/// The state of a payment.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct State {
    /// The status that clients see.
    pub status: Status,
    /// The order it belongs to; `None` for a standalone payment.
    pub order_id: Option<String>,
    /// The amount to authorize; `None` if the payment was voided before it began.
    pub amount: Option<Money>,
    /// The gateway's id of the card; empty if the payment was voided before it began.
    pub payment_method: String,
    /// The gateway's reference of the authorization.
    pub authorization: Option<String>,
    /// Minor units of the amount's currency.
    pub captured: i64,
    /// Minor units that were refunded. Does not include pending refunds.
    pub refunded: i64,
    /// The order requested a reversal. It starts as soon as no operation is in progress.
    pub reverse_wanted: bool,
    /// The gateway operation whose outcome is awaited.
    pub in_flight: Option<InFlight>,
    /// Number of voids and refunds that the gateway refused, and of refunds of reversals that were followed by a late
    /// failure. After each of them, the next attempt gets a new key. It also counts the keys of refunds that a restore
    /// has undone.
    pub reversals_declined: u16,
    /// Why it was declined, or why its outcome is unknown.
    pub reason: Option<String>,
    /// The time of its first event, in milliseconds since the epoch.
    pub created_at_ms: u64,
    /// The time of its last event, in milliseconds since the epoch.
    pub updated_at_ms: u64,
    /// The client's own keys and values; empty for the payment of an order.
    pub metadata: BTreeMap<String, String>,
    /// Authorize and capture in one step.
    pub capture_at_once: bool,
    /// The time until which it can be captured. The payment of an order has no such time: it is captured at once.
    pub expires_at_ms: Option<u64>,
    /// Minor units of a capture that is less than the full amount.
    pub capturing_part: Option<i64>,
    /// Number of captures that the gateway refused. After a refusal, the next attempt gets a new key.
    pub captures_declined: u16,
    /// True if the void in progress was started because the authorization expired.
    pub expiring: bool,
    /// Partial refunds, oldest first; at most [`super::LAST_REFUNDS_MAX`].
    pub refunds: Refunds,
    /// Data that the customer needs to confirm the payment; `None` once they have.
    pub next_action: Option<NextAction>,
    /// The fields that older formats do not have. Must stay the last field.
    pub tail: Tail<Extra>,
}

/// The parts of a payment's state that most payments do not have.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Extra {
    /// The data about the customer for the gateway; empty if none was given.
    pub payer: Payer,
    /// The gateway gave the id of the authorization before its outcome. Its notices find the payment by that id.
    pub is_prepared: bool,
    /// The operations that the gateway decides later, each with the number in its key.
    pub pending: Vec<(Operation, u16)>,
    /// The refunds of reversals that still stood after the last late failure: the number in the key, and the amount.
    pub reversals: Vec<(u16, i64)>,
    /// In the order of their last change; at most [`super::DISPUTES_MAX`].
    pub disputes: Disputes,
    /// A capture follows as soon as the payment is authorized.
    pub is_capture_deferred: bool,
    /// The time at which the personal data was dropped, in milliseconds since the epoch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redacted_at_ms: Option<u64>,
}

/// One gateway operation in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct InFlight {
    /// The operation whose outcome is awaited, also while the payment queries it.
    pub operation: Operation,
    /// The number of the attempt, from 1. It is part of the gateway key.
    pub number: u16,
    /// Number of jobs that ended without an answer.
    pub round: u32,
}

impl InFlight {
    /// The authorization, which is only tried once.
    pub(super) const AUTHORIZATION: Self = Self { operation: Operation::Authorize, number: 1, round: 0 };

    /// The tag of its job, such as `refund-2#0`.
    pub(super) fn tag(self) -> String {
        wire::text(format_args!("{}-{}#{}", self.operation, self.number, self.round))
    }

    /// The round of a job of this operation; `None` if the tag belongs to another operation.
    fn round_of(self, tag: &str) -> Option<u32> {
        let (operation, round) = tag.split_once('#')?;
        let number = operation.strip_prefix(self.operation.name())?.strip_prefix('-')?;
        // `parse` also takes a sign and leading zeros, which no tag has.
        let is_plain = number == "0" || !number.starts_with(['+', '0']);
        (is_plain && number.parse() == Ok(self.number)).then(|| round.parse().ok()).flatten()
    }
}

impl State {
    /// The status in which the void or the reversal's refund in progress began.
    pub(super) fn status_before_reversal(&self) -> Status {
        match self.next_action {
            Some(_) => Status::RequiresAction,
            None if self.captured > 0 => Status::Captured,
            None => Status::Authorized,
        }
    }

    /// CONSERVATION: refunds, including pending ones ≤ captured ≤ authorized.
    pub fn check(&self) -> Result<(), String> {
        let authorized = self.amount.map_or(0, |amount| amount.amount());
        let (captured, refunded, pending) = (self.captured, self.refunded, self.refunds.pending_amount());
        let listed = self.refunds.made_amount();
        if !(0..=authorized).contains(&captured) {
            Err(format!("captured is {captured}, authorized {authorized}"))
        } else if refunded < 0 || refunded.saturating_add(pending) > captured {
            Err(format!("refunded is {refunded} and {pending} are pending, captured {captured}"))
        } else if listed > refunded {
            Err(format!("refunded is {refunded}, the refunds that were made add up to {listed}"))
        } else {
            Ok(())
        }
    }

    /// False for an id under which no payment was ever requested.
    pub fn exists(&self) -> bool {
        self.amount.is_some() || self.order_id.is_some()
    }

    /// Newest first. A standalone payment is also in the lists of what is in progress while the gateway has not answered.
    /// The payment of an order is not: it is a step of that order.
    pub(super) fn write_rows(&self, RowBuffer { rows, .. }: &mut RowBuffer) {
        if !self.exists() {
            return;
        }
        let order = newest_first(self.created_at_ms);
        rows.push(Row::new(STATUS, self.status.name(), order));
        let under_way = self.awaiting_gateway().is_some() || self.refunds.iter().any(Refund::is_pending);
        if self.order_id.is_none() && under_way {
            rows.extend([Row::new(UNDER_WAY, "", order), Row::new(UNDER_WAY_AS, self.status.name(), order)]);
        }
        if let Some(authorization) = self.authorization.as_ref().filter(|_| self.tail.is_prepared) {
            rows.push(Row::new(BY_AUTHORIZATION, authorization.clone(), order));
        }
    }

    /// True if the time in which it can be captured is over.
    pub fn has_run_out(&self, now_ms: u64) -> bool {
        self.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms)
    }

    /// The operation that the gateway has not settled yet. Does not include partial refunds.
    pub(crate) fn awaiting_gateway(&self) -> Option<InFlight> {
        let unconfirmed = self.status == Status::RequiresAction;
        self.in_flight.or(unconfirmed.then_some(InFlight::AUTHORIZATION))
    }

    /// True if the gateway holds money that is not captured, or will hold it once the customer confirms.
    pub(super) fn is_open(&self) -> bool {
        matches!(self.status, Status::Authorized | Status::RequiresAction)
    }

    /// The operation and the round of the job with this tag; `None` if its answer is no longer expected.
    pub(super) fn awaited(&self, tag: &str) -> Option<(InFlight, u32)> {
        self.all_awaited().find_map(|in_flight| in_flight.round_of(tag).map(|round| (in_flight, round)))
    }

    /// The operations that the gateway has not settled yet, including partial refunds.
    pub(crate) fn all_awaited(&self) -> impl Iterator<Item = InFlight> {
        let refunds = self.refunds.iter().filter(|refund| refund.is_pending()).map(Refund::in_flight);
        self.awaiting_gateway().into_iter().chain(refunds)
    }

    /// True if the gateway has any operation or partial refund to settle.
    pub(super) fn is_waiting(&self) -> bool {
        self.all_awaited().next().is_some()
    }

    /// True if the gateway's last answer about this operation was `Pending`.
    pub(crate) fn is_pending_at_gateway(&self, in_flight: InFlight) -> bool {
        self.tail.pending.contains(&(in_flight.operation, in_flight.number))
    }

    /// True while the payment rightly waits for days: the gateway is processing it, or its customer has a voucher.
    pub(crate) fn is_slow(&self) -> bool {
        self.has_voucher() || self.is_pending_at_gateway(InFlight::AUTHORIZATION)
    }

    pub(super) fn has_voucher(&self) -> bool {
        self.next_action.as_ref().is_some_and(is_voucher)
    }

    /// The amount of a gateway operation.
    pub(super) fn amount_of(&self, in_flight: InFlight) -> Option<Money> {
        let amount = self.amount?;
        let units = match (in_flight.operation, self.refunds.of(in_flight)) {
            (Operation::Refund, Some(refund)) => refund.amount,
            (Operation::Refund, None) => self.captured - self.refunded,
            (Operation::Capture, _) => self.amount_of_capture(),
            _ => amount.amount(),
        };
        Money::new(units, amount.currency()).ok()
    }

    pub(super) fn amount_of_capture(&self) -> i64 {
        self.capturing_part.or(self.amount.map(|money| money.amount())).unwrap_or(0)
    }

    /// Checks that the amount is in the payment's currency.
    pub(super) fn in_own_currency(&self, amount: Money) -> Result<Money, Rejection> {
        match self.amount.map(|own| own.currency()) {
            Some(currency) if currency != amount.currency() => Err(Rejection::OtherCurrency { currency }),
            _ => Ok(amount),
        }
    }

    /// `units` minor units in the payment's currency.
    pub(super) fn part(&self, units: i64) -> Result<Money, Rejection> {
        let currency = self.amount.ok_or(Rejection::NotFound)?.currency();
        Money::new(units, currency).map_err(|error| Rejection::Invalid { detail: error.to_string() })
    }
}

/// True if the customer pays later and elsewhere, within a time that the gateway limits. The names are Stripe's.
fn is_voucher(action: &NextAction) -> bool {
    action.kind.ends_with("_display_details")
        || ["pix_display_qr_code", "verify_with_microdeposits"].contains(&&*action.kind)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_tag_of_an_operation_has_a_round() {
        let third = InFlight { round: 3, ..InFlight::AUTHORIZATION };
        assert_eq!(InFlight::AUTHORIZATION.round_of(&third.tag()), Some(3));
        for number in ["-01#", "-+1#", "-2#", "-#", "1#"] {
            assert_eq!(third.round_of(&third.tag().replace("-1#", number)), None, "{number}");
        }
    }
}
