//! Each node's copy of the endpoints, and a record of the version that each node has.
//!
//! A node follows the entity and records the version that it knows in another one, so that a request that
//! changes an endpoint can wait until the other nodes know the change. A copy is valid for [`COPY_VALID`]
//! after it was last confirmed. A node that has lost contact with the endpoints and still decides orders
//! then uses [`super::announcement`], so no event is lost.
//!
//! A restore brings endpoints without such a request. So a node that begins to own a restored shard stops using a copy
//! without endpoints until it has confirmed that copy again.

use super::{
    COPY_VALID,
    delivery::Never,
    endpoints::{ALL, Endpoints, State},
};
use parking_lot::RwLock;
use quorate_entity::{Codec, Context, Decision, Entity};
use quorate_runtime::{
    Cluster,
    cluster::{Consistency, Snapshot, Unavailable},
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;

/// Interval at which a copy is confirmed while nothing changes.
const CONFIRM_EVERY: Duration = Duration::from_secs(2);
const OWNER_PAUSE: Duration = Duration::from_millis(100);
/// Interval at which a request that waits for the other nodes checks which nodes it reaches.
const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The endpoints as one node knows them.
#[derive(Default)]
pub struct Copy {
    known: RwLock<Option<Known>>,
    /// The last time at which this node began to own a restored shard.
    restored_at: RwLock<Option<Instant>>,
}

struct Known {
    state: Arc<State>,
    until: Instant,
}

impl Copy {
    /// `None` if there is no copy, or if it is too old to use.
    pub fn get(&self) -> Option<Arc<State>> {
        let known = self.known.read();
        let known = known.as_ref().filter(|known| Instant::now() < known.until)?;
        let is_from_before = |restored_at| known.state.endpoints.is_empty() && known.until <= restored_at + COPY_VALID;
        (!self.restored_at.read().is_some_and(is_from_before)).then(|| known.state.clone())
    }

    /// Notes that the cluster may have been restored since the copy was confirmed.
    pub(super) fn note_restore(&self) {
        *self.restored_at.write() = Some(Instant::now());
    }

    pub(super) fn set(&self, state: State, until: Instant) {
        *self.known.write() = Some(Known { state: Arc::new(state), until });
    }
}

/// The copy, or the owner's state if the copy is not valid.
pub async fn current(copy: &Copy, cluster: &Cluster) -> Result<Arc<State>, Unavailable> {
    match copy.get() {
        Some(state) => Ok(state),
        None => {
            let found = cluster.entity::<Endpoints>(ALL).state(Consistency::Linearizable).await?;
            Ok(Arc::new(found.state))
        }
    }
}

/// Follows the endpoints for as long as the node runs.
pub async fn watch(cluster: Cluster, copy: Arc<Copy>) {
    let (mut seen, mut noted) = (None, 0);
    loop {
        match follow(&cluster, &copy, seen).await {
            Ok(version) => seen = Some(version),
            Err(error) => {
                tracing::debug!(%error, "the webhook endpoints cannot be followed just now");
                tokio::time::sleep(OWNER_PAUSE).await;
                continue;
            }
        }
        // If there never was an endpoint, there is nothing to record.
        if let Some(version) = seen.filter(|version| *version > noted) {
            let note = Seen { node: cluster.name().to_owned(), version };
            match cluster.entity::<Copies>(ALL).ask(note).await {
                Ok(()) => noted = version,
                Err(error) => tracing::debug!(%error, "cannot note which webhook endpoints are known here"),
            }
        }
    }
}

async fn follow(cluster: &Cluster, copy: &Copy, seen: Option<u64>) -> Result<u64, Unavailable> {
    let entity = cluster.entity::<Endpoints>(ALL);
    // The answer is at least as recent as this.
    let asked = Instant::now();
    let found = match seen {
        Some(version) => entity.changed(version, CONFIRM_EVERY).await?,
        None => entity.state(Consistency::Linearizable).await?,
    };
    copy.set(found.state, asked + COPY_VALID);
    Ok(found.version)
}

/// Waits until every reachable node knows the endpoints at this version, at most for [`COPY_VALID`]: after
/// that, older copies are no longer valid.
pub async fn spread(cluster: &Cluster, version: u64) {
    let copies = cluster.entity::<Copies>(ALL);
    let deadline = Instant::now() + COPY_VALID;
    let mut found = Snapshot { state: BTreeMap::new(), version: 0, applied_index: 0 };
    while Instant::now() < deadline {
        let knows = |name: &str| found.state.get(name).is_some_and(|known| *known >= version);
        let mut reached = cluster.members().into_iter().filter(|member| cluster.reaches(member.node));
        if found.version > 0 && reached.all(|member| knows(&member.name)) {
            return;
        }
        let left = deadline.saturating_duration_since(Instant::now());
        match copies.changed(found.version, left.min(LOOK_EVERY)).await {
            Ok(newer) => found = newer,
            Err(_) => tokio::time::sleep(OWNER_PAUSE).await,
        }
    }
    tracing::warn!(version, "not every node knows the webhook endpoints yet");
}

/// The entity that records which version of the endpoints each node knows.
pub struct Copies;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seen {
    pub node: String,
    pub version: u64,
}

impl Entity for Copies {
    const TYPE: &'static str = "webhook_copies";
    const IS_BUILT_IN: bool = true;
    const IS_INTERNAL: bool = true;
    const CODEC: Codec = Codec::Bincode;

    type State = BTreeMap<String, u64>;
    type Command = Seen;
    type Event = Seen;
    type Reply = ();
    type Rejection = Never;

    fn decide(state: &Self::State, seen: Seen, _: &Context<'_>) -> Decision<Self> {
        match state.get(&seen.node) {
            Some(known) if *known >= seen.version => Decision::reply(()),
            _ => Decision::accept(vec![seen], ()),
        }
    }

    fn evolve(state: &mut Self::State, seen: &Seen) {
        state.insert(seen.node.clone(), seen.version);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_copy_that_was_not_confirmed_for_long_does_not_count() {
        let copy = Copy::default();
        assert!(copy.get().is_none(), "not there yet");
        copy.set(State::default(), Instant::now() + COPY_VALID);
        assert_eq!(copy.get().as_deref(), Some(&State::default()));
        copy.set(State::default(), Instant::now());
        assert!(copy.get().is_none(), "too old");
    }

    #[tokio::test]
    async fn copy_without_endpoints_from_before_a_restore_does_not_count() {
        let (copy, asked) = (Copy::default(), Instant::now());
        copy.note_restore();
        copy.set(State::default(), asked + COPY_VALID);
        assert!(copy.get().is_none());
        copy.set(State::default(), Instant::now() + Duration::from_millis(1) + COPY_VALID);
        assert!(copy.get().is_some());
    }

    #[test]
    fn who_knows_it_already_leaves_no_trace() {
        let context = Context { id: ALL, version: 0, now_ms: 1, random: 1 };
        let seen = |version| Seen { node: "node-1".into(), version };
        let mut state = BTreeMap::new();
        Copies::evolve(&mut state, &seen(3));
        for (version, events) in [(2, 0), (3, 0), (4, 1)] {
            let Decision::Accept { events: found, .. } = Copies::decide(&state, seen(version), &context);
            assert_eq!(found.len(), events, "{version}");
        }
    }
}
