//! Client requests for a standalone payment: create, capture, void, refund.

use super::{Action, Ask, Fact, ID_BYTES_MAX, NewPayment, Payer, Rejection, Status, Step, refund::refund_id};
use crate::Money;

impl Step<'_> {
    pub(super) fn ask(&mut self, ask: Ask) -> Result<(), Rejection> {
        match ask {
            Ask::Create(payment) => self.create(payment, Payer::default()),
            Ask::CreateFor(payment, payer) => self.create(payment, payer),
            Ask::Settle(settlement) => self.settle_by_hand(settlement),
            Ask::Capture { amount } => {
                self.may(Action::Capture)?;
                self.emit(self.capture_of(amount)?);
                self.run_in_flight();
                Ok(())
            }
            Ask::Void => {
                self.may(Action::Void)?;
                self.emit(Fact::VoidRequested);
                self.run_in_flight();
                Ok(())
            }
            Ask::Refund { amount } => {
                self.may(Action::Refund)?;
                let refund_id = refund_id(self.context.id, &self.draft.state);
                self.open_refund(refund_id, amount)
            }
        }
    }

    fn create(&mut self, payment: Box<NewPayment>, payer: Payer) -> Result<(), Rejection> {
        if self.draft.state.exists() {
            return Err(Rejection::AlreadyExists);
        }
        // Repeat the checks: a command may not come from `CreatePayment::validate`.
        if self.context.id.len() > ID_BYTES_MAX {
            return Err(Rejection::Invalid { detail: format!("a payment id has at most {ID_BYTES_MAX} bytes") });
        }
        if payment.amount.amount() == 0 || payment.authorization_valid_ms == 0 {
            let detail = "a payment has an amount above 0 and an authorization that is valid for a while";
            return Err(Rejection::Invalid { detail: detail.to_owned() });
        }
        self.begin(Fact::Created(payment), payer);
        Ok(())
    }

    /// The event that begins a capture of `amount`, or of all that is authorized.
    pub(super) fn capture_of(&self, amount: Option<Money>) -> Result<Fact, Rejection> {
        let Some(authorized) = self.draft.state.amount else { return Err(Rejection::NotFound) };
        let amount = self.in_own_currency(amount.unwrap_or(authorized))?;
        if amount.amount() > authorized.amount() {
            return Err(Rejection::ExceedsAuthorized { amount, authorized });
        }
        if amount.amount() == 0 {
            return Err(Rejection::Invalid { detail: "to capture nothing, void the payment".to_owned() });
        }
        Ok(if amount == authorized { Fact::CaptureRequested } else { Fact::PartCaptureRequested { amount } })
    }

    /// Checks that a client can request `action` now: the payment is standalone, the transition table
    /// allows the action, and no other gateway operation is in progress.
    fn may(&self, action: Action) -> Result<(), Rejection> {
        let state = &self.draft.state;
        if !state.exists() {
            return Err(Rejection::NotFound);
        }
        if let Some(order_id) = state.order_id.clone() {
            return Err(Rejection::BelongsToOrder { order_id });
        }
        let from = state.status;
        let late = action == Action::Capture && state.has_run_out(self.context.now_ms);
        if !action.allowed_in().contains(&from) || late {
            let stays = |next: &Status| !(late && *next == Status::Capturing);
            let allowed = from.allowed().iter().copied().filter(stays).collect();
            return Err(Rejection::IllegalTransition { action, from, allowed });
        }
        match state.in_flight {
            Some(in_flight) => Err(Rejection::OperationInProgress { operation: in_flight.operation }),
            None => Ok(()),
        }
    }

    pub(super) fn in_own_currency(&self, amount: Money) -> Result<Money, Rejection> {
        match self.draft.state.amount.map(|own| own.currency()) {
            Some(currency) if currency != amount.currency() => Err(Rejection::OtherCurrency { currency }),
            _ => Ok(amount),
        }
    }

    /// `units` minor units in the payment's currency.
    pub(super) fn part(&self, units: i64) -> Result<Money, Rejection> {
        let currency = self.draft.state.amount.ok_or(Rejection::NotFound)?.currency();
        Money::new(units, currency).map_err(|error| Rejection::Invalid { detail: error.to_string() })
    }
}
