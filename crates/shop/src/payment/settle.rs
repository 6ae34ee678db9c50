//! An operator settles an operation whose outcome the gateway does not report.

use super::{RefundStatus, Rejection, Settlement, Status, Step};
use crate::gateway::messages::Operation;

/// The reason of an operation that an operator has settled as failed.
const BY_OPERATOR: &str = "settled_by_operator";

impl Step<'_> {
    pub(super) fn settle_by_hand(&mut self, settlement: Settlement) -> Result<(), Rejection> {
        let (state, Settlement { refund_id, succeeded, reference }) = (&self.draft.state, settlement);
        if !state.exists() {
            return Err(Rejection::NotFound);
        }
        let unknown = match refund_id {
            Some(id) => {
                let refund = state.refunds.iter().find(|refund| refund.id == id);
                refund.filter(|refund| refund.status == RefundStatus::Unknown).map(super::Refund::in_flight)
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
        self.ended(outcome, in_flight);
        Ok(())
    }
}
