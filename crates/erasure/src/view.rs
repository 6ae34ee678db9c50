//! An erasure as the API shows it.

use crate::{
    Delays, Outcome,
    entity::{State, Status},
};
use quorate_entity::EntityKey;
use quorate_http::time::rfc3339;
use serde::Serialize;
use std::time::Duration;
use utoipa::ToSchema;

/// An erasure that was accepted.
#[derive(Serialize, ToSchema)]
pub struct AcceptedErasure {
    #[schema(example = "era_6h303vaz912sekgbtnhkqjstc6")]
    pub id: String,
    /// Always `running`. Read the erasure for its progress.
    #[schema(inline)]
    pub status: Status,
}

/// An erasure and its progress. It does not say whom it is about.
#[derive(Serialize, ToSchema)]
#[schema(as = Erasure)]
pub struct ErasureView {
    #[schema(example = "era_6h303vaz912sekgbtnhkqjstc6")]
    id: String,
    #[schema(inline)]
    status: Status,
    /// Number of entities that stay without personal data: orders and payments.
    redacted: u64,
    /// Number of entities that are deleted.
    erased: u64,
    /// Entities that cannot be changed yet.
    waiting_for: Vec<WaitingEntity>,
    #[schema(format = DateTime)]
    created_at: String,
    /// `null` until it is done, like the next two.
    #[schema(format = DateTime)]
    done_at: Option<String>,
    /// The time from which no file of a running node has the data: `shard.idempotency_retention` plus
    /// `storage.purge_after` after `done_at`.
    #[schema(format = DateTime)]
    gone_from_disks_by: Option<String>,
    /// The time from which no backup in `backup.to` has the data, if backups go on. `null` while scheduled backups
    /// fail, or while the store has a file that cannot be read or deleted. It is `shard.idempotency_retention` plus
    /// `backup.keep` plus `backup.every` after `done_at`.
    #[schema(format = DateTime)]
    gone_from_backups_by: Option<String>,
}

/// An entity that an erasure waits for.
#[derive(Serialize, ToSchema)]
pub struct WaitingEntity {
    #[serde(rename = "type")]
    #[schema(example = "order")]
    entity_type: String,
    id: String,
    #[schema(example = "the order waits for stock")]
    reason: String,
}

/// An entity that an erasure would change.
#[derive(Serialize, ToSchema)]
pub struct AffectedEntity {
    #[serde(rename = "type")]
    #[schema(example = "order")]
    entity_type: String,
    id: String,
    /// `redact` or `erase`; or `wait`, if it cannot be changed yet.
    #[schema(example = "redact")]
    action: String,
    /// Why it must wait.
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// The customer of an order that was found by `email`. That customer's other orders stay, unless they are listed, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    customer_id: Option<String>,
}

impl ErasureView {
    /// `None` for an erasure that was never requested.
    pub fn of(id: &str, state: &State, delays: Delays, do_backups_fail: bool) -> Option<Self> {
        let after = |delay: Duration| {
            let delay_ms = u64::try_from(delay.as_millis()).unwrap_or(u64::MAX);
            state.done_at_ms.map(|at_ms| rfc3339(at_ms.saturating_add(delay_ms)))
        };
        let waiting = state.waiting.iter().map(|waiting| WaitingEntity {
            entity_type: waiting.key.entity_type.to_string(),
            id: waiting.key.id.to_string(),
            reason: waiting.reason.clone(),
        });
        Some(Self {
            id: id.to_owned(),
            status: state.status(),
            redacted: state.redacted,
            erased: state.erased,
            waiting_for: waiting.collect(),
            created_at: rfc3339(state.created_at_ms?),
            done_at: after(Duration::ZERO),
            gone_from_disks_by: after(delays.disks),
            gone_from_backups_by: if do_backups_fail { None } else { after(delays.backups) },
        })
    }
}

impl AffectedEntity {
    /// `None` for an entity that does not exist.
    pub fn of(key: &EntityKey, outcome: Outcome, customer_id: Option<String>) -> Option<Self> {
        let (action, reason) = match outcome {
            Outcome::Absent => return None,
            Outcome::Redacted => ("redact", None),
            Outcome::Erased { .. } => ("erase", None),
            Outcome::Waiting(reason) => ("wait", Some(reason)),
        };
        let (entity_type, id) = (key.entity_type.to_string(), key.id.to_string());
        Some(Self { entity_type, id, action: action.into(), reason, customer_id })
    }
}
