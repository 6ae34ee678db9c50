//! A shard's part in an operator's hold of the cluster. It is applied state, so every later owner knows it.
//!
//! ```text
//! Off ─ Begin ─▶ Begun ─ Complete ─▶ Complete ─ End ─▶ Off
//! ```
//!
//! HELD-MEANS-STILL: after `Complete`, every replica refuses all changes that follow in the log. A backup does not contain
//! the hold.
//!
//! A flag in the catalog would reach each node at a different time, and never reach a node that is cut off.

use super::Outgoing;
use crate::replica::rows::{encode, keys, overlay::Overlay};
use quorate_storage::Error;
use serde::{Deserialize, Serialize};
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering},
};
use tokio::sync::watch;

/// The hold of one shard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardHold {
    stage: Stage,
    /// The time at which the hold began. With [`Stage::Off`], the time at which the last one ended, or 0.
    since_ms: u64,
    /// The numbers of the jobs that were in progress when the hold became complete.
    interrupted: Vec<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    #[default]
    Off,
    /// Clients are refused, and no timer or job begins. Tells and the results of jobs still take effect.
    Begun,
    /// Nothing changes.
    Complete,
}

/// A change of the hold, in a log entry. It does nothing in a stage that it does not follow.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HoldStep {
    Begin { at_ms: u64 },
    Complete { interrupted: Vec<u64> },
    End { at_ms: u64 },
}

/// A copy of the applied hold, for readers that must not wait for the lock of the state.
pub struct HoldWatch {
    is_set: AtomicBool,
    stage: watch::Sender<Stage>,
}

impl HoldWatch {
    pub fn new(stage: Stage) -> Self {
        Self { is_set: AtomicBool::new(stage != Stage::Off), stage: watch::Sender::new(stage) }
    }

    /// True unless the stage is [`Stage::Off`].
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    pub fn stage(&self) -> Stage {
        *self.stage.borrow()
    }

    pub fn set(&self, stage: Stage) {
        if stage != Stage::Off || self.is_set() {
            self.is_set.store(stage != Stage::Off, Ordering::SeqCst);
            self.stage.send_replace(stage);
        }
    }

    pub async fn until(&self, is_reached: impl Fn(Stage) -> bool) {
        // `self` keeps the sender alive.
        let _ = self.stage.subscribe().wait_for(|stage| is_reached(*stage)).await;
    }

    /// Returns at once if the shard is not held.
    pub async fn until_off(&self) {
        if self.is_set() {
            self.until(|stage| stage == Stage::Off).await;
        }
    }
}

impl ShardHold {
    pub fn stage(&self) -> Stage {
        self.stage
    }

    pub fn since_ms(&self) -> u64 {
        self.since_ms
    }

    pub fn interrupted(&self) -> &[u64] {
        &self.interrupted
    }

    pub fn step(&mut self, rows: &mut Overlay, outbox: &BTreeMap<u64, Outgoing>, step: HoldStep) -> Result<(), Error> {
        let (stage, since_ms, interrupted) = match (self.stage, step) {
            (Stage::Off, HoldStep::Begin { at_ms }) => (Stage::Begun, at_ms, Vec::new()),
            (Stage::Begun, HoldStep::Complete { mut interrupted }) => {
                interrupted.retain(|number| outbox.contains_key(number));
                (Stage::Complete, self.since_ms, interrupted)
            }
            (Stage::Begun | Stage::Complete, HoldStep::End { at_ms }) => (Stage::Off, at_ms, Vec::new()),
            _ => return Ok(()),
        };
        self.store(rows, ShardHold { stage, since_ms, interrupted })
    }

    /// Notes that the shard takes writes again after a seal. Leases then begin again, as after a hold.
    pub fn note_resumed(&mut self, rows: &mut Overlay, at_ms: u64) -> Result<(), Error> {
        match self.stage {
            Stage::Off => self.store(rows, ShardHold { since_ms: at_ms, ..ShardHold::default() }),
            Stage::Begun | Stage::Complete => Ok(()),
        }
    }

    /// Gives a new shard the hold of its parent.
    pub fn inherit(
        &mut self,
        rows: &mut Overlay,
        outbox: &BTreeMap<u64, Outgoing>,
        mut hold: ShardHold,
        at_ms: u64,
    ) -> Result<(), Error> {
        hold.interrupted.retain(|number| outbox.contains_key(number));
        self.store(rows, hold)?;
        self.note_resumed(rows, at_ms)
    }

    fn store(&mut self, rows: &mut Overlay, hold: Self) -> Result<(), Error> {
        rows.replicated().put(keys::HOLD, encode(&hold)?);
        *self = hold;
        Ok(())
    }
}
