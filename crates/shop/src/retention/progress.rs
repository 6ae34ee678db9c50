//! Stores the progress of a walk, so that the shard's next owner does not read all redacted entities again.
//!
//! A stored progress stays true for ever, so it does not matter which owner writes last.

use crate::webhooks::delivery::Never;
use quorate_entity::{Codec, Context, Decision, Effect, Entity, Place};
use serde::{Deserialize, Serialize};

/// The entity. Its id names the entity type and the shard that are walked.
pub struct StoredProgress;

/// The state, the only command and the only event.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The entities that were created before this time are done, except for those in `left`.
    pub done_before_ms: u64,
    pub left: Vec<Place>,
}

impl Entity for StoredProgress {
    const TYPE: &'static str = "quorate_retention";
    const IS_BUILT_IN: bool = true;
    const CODEC: Codec = Codec::Bincode;

    type State = Progress;
    type Command = Progress;
    type Event = Progress;
    type Reply = ();
    type Rejection = Never;

    fn decide(_: &Progress, progress: Progress, _: &Context<'_>) -> Decision<Self> {
        Decision::accept(vec![progress], ()).with(Effect::forget_history())
    }

    fn evolve(state: &mut Progress, progress: &Progress) {
        state.clone_from(progress);
    }
}
