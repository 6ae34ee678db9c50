//! Creates and finds refunds.
//!
//! Nothing at Stripe prevents a second refund except the idempotency key. So a refund has one key only, carries it in
//! its metadata, and is searched for before it is sent.

use super::{Attempt, api::id_of, list::REFUNDS};
use crate::gateway::{
    Error,
    http::{
        answer::word,
        call::{Form, escaped},
    },
    messages::GatewayResponse,
};
use serde_json::Value;
use std::time::Duration;

/// The name of our key in a refund's metadata.
pub(super) const KEY: &str = "operation_key";
/// The reason of a refund that Stripe has not made in the lifetime of its key.
const NOT_MADE: &str = "refund_not_made";
/// The reason of a refund whose key belongs to another one, which a restore has undone in the shop. It was never sent.
const KEY_TAKEN: &str = "key_of_another_refund";

impl Attempt<'_> {
    pub(super) async fn refund(&self, intent: &str, key_lifetime: Duration) -> Result<GatewayResponse, Error> {
        if let Some(id) = &self.progress.reference {
            return outcome(&self.api.get(format!("{REFUNDS}/{}", escaped(id))).await?);
        }
        // Also before the first attempt: a node that died, or a cluster that was restored, may have sent it.
        if let Some(found) = self.find_refund(intent).await? {
            return Ok(found);
        }
        if self.progress.age >= key_lifetime {
            return Ok(GatewayResponse::Declined { reason: NOT_MADE.into() });
        }
        if !self.progress.key_is_known(key_lifetime) {
            return Err(Error::Unanswered("Stripe has not made the refund, and may forget its key now".into()));
        }
        if self.is_query() {
            return Ok(GatewayResponse::NotFound);
        }
        match self.api.post(REFUNDS.into(), self.refund_form(intent)?, &self.scoped_key()).await? {
            Ok(refund) => outcome(&refund),
            // `charge_already_refunded` may be about this very refund, and a 500 may have made it.
            Err(failure) => self.find_refund(intent).await?.map_or_else(|| failure.into_answer(&["amount"]), Ok),
        }
    }

    /// Searches all refunds of the intent for the one with our key.
    async fn find_refund(&self, intent: &str) -> Result<Option<GatewayResponse>, Error> {
        let refunds = self.api.refunds_of(intent).await?;
        let Some(own) = refunds.iter().find(|refund| refund["metadata"][KEY] == *self.request.key) else {
            return Ok(None);
        };
        match own["amount"] == self.amount()? {
            true => outcome(own).map(Some),
            false => Ok(Some(GatewayResponse::Declined { reason: KEY_TAKEN.into() })),
        }
    }

    fn refund_form(&self, intent: &str) -> Result<Form, Error> {
        let mut form = Form::default();
        form.field("payment_intent", intent);
        form.field("amount", &self.amount()?.to_string());
        form.field("metadata[payment_id]", self.request.payment_id());
        form.field(&format!("metadata[{KEY}]"), &self.request.key);
        Ok(form)
    }
}

/// The meaning of a refund's status.
pub(super) fn outcome(refund: &Value) -> Result<GatewayResponse, Error> {
    let reference = id_of(refund)?;
    match word(&refund["status"]).unwrap_or_default().as_str() {
        "succeeded" => Ok(GatewayResponse::Approved { reference }),
        "pending" | "requires_action" => Ok(GatewayResponse::Pending { reference }),
        status @ ("failed" | "canceled") => {
            Ok(GatewayResponse::Declined { reason: word(&refund["failure_reason"]).unwrap_or_else(|| status.into()) })
        }
        status => Err(Error::Unanswered(format!("at Stripe the refund is `{status}`"))),
    }
}
