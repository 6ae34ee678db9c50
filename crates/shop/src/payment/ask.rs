//! Client requests for a standalone payment: create, capture, void, refund. An operator can also settle an operation
//! whose outcome the gateway does not report.

use super::{
    Action, Ask, Fact, ID_BYTES_MAX, NewPayment, Payer, Refund, RefundStatus, Rejection, Settlement, State, Status,
    Step, answer, charge, parts, refund::refund_id,
};
use crate::{Money, gateway::messages::Operation};

/// The reason of an operation that an operator has settled as failed.
const BY_OPERATOR: &str = "settled_by_operator";

pub(super) fn ask(step: &mut Step, ask: Ask) -> Result<(), Rejection> {
    match ask {
        Ask::Create(payment) => create(step, payment, Payer::default()),
        Ask::CreateFor(payment, payer) => create(step, payment, payer),
        Ask::Settle(settlement) => settle_by_hand(step, settlement),
        Ask::Capture { amount } => {
            may(step, Action::Capture)?;
            step.start(capture_of(step.state(), amount)?);
            Ok(())
        }
        Ask::Void => may(step, Action::Void).map(|()| step.start(Fact::VoidRequested)),
        Ask::Refund { amount } => {
            may(step, Action::Refund)?;
            parts::open_refund(step, refund_id(step.id, step.state()), amount)
        }
    }
}

fn create(step: &mut Step, payment: Box<NewPayment>, payer: Payer) -> Result<(), Rejection> {
    if step.state().exists() {
        return Err(Rejection::AlreadyExists);
    }
    // Repeat the checks: a command may not come from `CreatePayment::validate`.
    if step.id.len() > ID_BYTES_MAX {
        return Err(Rejection::Invalid { detail: format!("a payment id has at most {ID_BYTES_MAX} bytes") });
    }
    if payment.amount.amount() == 0 || payment.authorization_valid_ms == 0 {
        let detail = "a payment has an amount above 0 and an authorization that is valid for a while";
        return Err(Rejection::Invalid { detail: detail.to_owned() });
    }
    charge::begin(step, Fact::Created(payment), payer);
    Ok(())
}

/// The event that begins a capture of `amount`, or of all that is authorized.
pub(super) fn capture_of(state: &State, amount: Option<Money>) -> Result<Fact, Rejection> {
    let Some(authorized) = state.amount else { return Err(Rejection::NotFound) };
    let amount = state.in_own_currency(amount.unwrap_or(authorized))?;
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
fn may(step: &Step, action: Action) -> Result<(), Rejection> {
    let state = step.state();
    if !state.exists() {
        return Err(Rejection::NotFound);
    }
    if let Some(order_id) = state.order_id.clone() {
        return Err(Rejection::BelongsToOrder { order_id });
    }
    let from = state.status;
    let late = action == Action::Capture && state.has_run_out(step.now_ms);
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

fn settle_by_hand(step: &mut Step, settlement: Settlement) -> Result<(), Rejection> {
    let (state, Settlement { refund_id, succeeded, reference }) = (step.state(), settlement);
    if !state.exists() {
        return Err(Rejection::NotFound);
    }
    let unknown = match refund_id {
        Some(id) => {
            state.refunds.find(&id).filter(|refund| refund.status == RefundStatus::Unknown).map(Refund::in_flight)
        }
        None => state.in_flight.filter(|_| state.status == Status::Unknown),
    };
    let in_flight = unknown.ok_or(Rejection::NothingUnknown)?;
    let outcome = match (succeeded, in_flight.operation) {
        (false, _) => Err(BY_OPERATOR.to_owned()),
        (true, Operation::Refund) => Ok(reference.unwrap_or_default()),
        (true, _) => Ok(state.authorization.clone().or(reference).ok_or_else(|| Rejection::Invalid {
            detail: "give the gateway's id of the authorization as `reference`: refunds need it".to_owned(),
        })?),
    };
    answer::ended(step, outcome, in_flight);
    Ok(())
}
