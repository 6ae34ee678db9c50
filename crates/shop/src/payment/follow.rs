//! Follows an operation by the id that the gateway gave it: an authorization that is only prepared, and any operation
//! that the gateway decides later.

use super::{Command, Fact, InFlight, Payment, QUERY_TIMER, QUERY_WAIT_MAX_MS, State, Status, Step};
use crate::gateway::messages::Operation;
use quorate_entity::Effect;

/// The shortest wait between queries about a pending operation. The wait is a quarter of its age.
const PENDING_WAIT_MIN_MS: u64 = 1_000;

impl State {
    /// True if the gateway's last answer about this operation was `Pending`.
    pub(crate) fn is_pending_at_gateway(&self, in_flight: InFlight) -> bool {
        self.tail.pending.contains(&(in_flight.operation, in_flight.number))
    }

    pub(super) fn note_pending(&mut self, operation: Operation, number: u16, reference: &str) {
        self.tail.pending.push((operation, number));
        let is_own = |refund: &&mut super::Refund| operation == Operation::Refund && refund.number == number;
        if let Some(refund) = self.refunds.iter_mut().find(is_own) {
            return refund.settle(super::RefundStatus::Pending, None);
        }
        self.reason = None;
        self.status = match operation {
            Operation::Authorize => {
                self.authorization.get_or_insert_with(|| reference.to_owned());
                Status::Authorizing
            }
            Operation::Capture => Status::Capturing,
            _ => self.status_before_reversal(),
        };
    }

    /// Forgets the pending operations that have ended or become unknown.
    pub(super) fn prune_pending(&mut self) {
        let mut pending = std::mem::take(&mut self.tail.pending);
        pending.retain(|&(operation, number)| match self.refund_of(InFlight { operation, number, round: 0 }) {
            Some(refund) => refund.status == super::RefundStatus::Pending,
            None => {
                let is_awaited = self.in_flight.is_some_and(|own| (own.operation, own.number) == (operation, number));
                is_awaited && self.status != Status::Unknown
            }
        });
        self.tail.pending = pending;
    }
}

impl Step<'_> {
    /// Only the first id is stored, and only the stored authorization is ever confirmed.
    pub(super) fn prepared(&mut self, reference: String, shop: Option<String>, in_flight: InFlight) {
        if in_flight.operation != Operation::Authorize {
            return self.unanswered(format!("the {} is only prepared", in_flight.operation), in_flight);
        }
        if self.draft.state.authorization.is_none() {
            if let Some(shop) = shop {
                self.emit(Fact::KeysScoped { shop });
            }
            self.emit(Fact::AuthorizationPrepared { reference });
            self.run_in_flight();
        }
    }

    pub(super) fn pending(&mut self, reference: String, in_flight: InFlight) {
        let InFlight { operation, number, .. } = in_flight;
        if operation == Operation::Authorize && self.draft.state.status == Status::RequiresAction {
            if !self.has_format_4 {
                return self.ask_again_while_the_customer_acts();
            }
            self.customer_confirmed();
        }
        if !self.draft.state.is_pending_at_gateway(in_flight) {
            self.emit(Fact::GatewayPending { operation, number, reference });
        }
        self.ask_again_while_pending(in_flight);
    }

    pub(super) fn ask_again_while_pending(&mut self, in_flight: InFlight) {
        let (state, InFlight { number, round, .. }) = (&self.draft.state, in_flight);
        let (timer, since_ms, due) = match state.refund_of(in_flight) {
            Some(refund) => (refund.timer(), refund.created_at_ms, Command::RefundQueryDue { number, round }),
            None => (QUERY_TIMER.to_owned(), state.updated_at_ms, Command::QueryDue { round }),
        };
        let wait_ms = (self.context.now_ms.saturating_sub(since_ms) / 4).clamp(PENDING_WAIT_MIN_MS, QUERY_WAIT_MAX_MS);
        self.draft.effect(Effect::schedule::<Payment>(timer, self.context.now_ms + wait_ms, &due));
    }

    pub(super) fn abandoned(&mut self, reference: Option<String>, in_flight: InFlight) {
        if in_flight.operation != Operation::Authorize {
            return self.unanswered(format!("the {} was abandoned", in_flight.operation), in_flight);
        }
        // Otherwise another task has prepared an authorization meanwhile, and the task that follows it decides.
        if reference == self.draft.state.authorization {
            self.authorization_cancelled("canceled".to_owned(), in_flight);
        }
    }

    /// Ends an authorization in progress that the gateway will never approve.
    pub(super) fn authorization_cancelled(&mut self, reason: String, in_flight: InFlight) {
        let state = &self.draft.state;
        if !(state.reverse_wanted && state.status.may_become(Status::Voided)) {
            return self.settled(Err(reason), in_flight);
        }
        self.emit(Fact::Voided { reference: state.authorization.clone().unwrap_or_default() });
        self.advance_reversal();
    }
}
