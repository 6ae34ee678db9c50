//! [`Hosting`]: the options of one type of hosted actors.

use quorate_entity::EntityKey;
use quorate_net::__private::supervision::Backoff;
use std::{collections::BTreeSet, ops::RangeInclusive, time::Duration};

/// Maximum number of ids that always run. Each renews its lease with a write.
const IDS_MAX: usize = 1024;
/// The name of the type and such an id must fit into the id of a lease.
const ID_BYTES_MAX: usize = 190;
const LEASES: RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(3600);
const STOP_TIMEOUT_MAX: Duration = Duration::from_secs(3600);

/// Says when the actors of a type run, and how they are supervised. Use the same on every node.
#[derive(Debug, Clone)]
#[must_use]
#[non_exhaustive]
pub struct Hosting {
    /// `None` for actors that start on demand.
    pub(super) ids: Option<BTreeSet<String>>,
    pub(super) idle: Duration,
    pub(super) backoff: Backoff,
    pub(super) lease: Duration,
    /// `None` if the callers' timeouts decide.
    pub(super) stop_timeout: Option<Duration>,
    pub(super) actors_max: usize,
    pub(super) waiting_max: usize,
}

impl Hosting {
    /// One actor runs for each of these ids, under a lease. With one id, it is a singleton.
    pub fn always(ids: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { ids: Some(ids.into_iter().map(Into::into).collect()), ..Self::on_demand() }
    }

    /// An actor starts with the first request to its id, and stops when it is idle. It has no lease, so it can exist twice
    /// for a few seconds in a partition.
    pub fn on_demand() -> Self {
        Self {
            ids: None,
            idle: Duration::from_secs(120),
            backoff: Backoff::default(),
            lease: Duration::from_secs(5),
            stop_timeout: None,
            actors_max: 250_000,
            waiting_max: 1024,
        }
    }

    /// An actor that starts on demand stops after this time without a request. The default is 2 minutes.
    pub fn idle(self, idle: Duration) -> Self {
        Self { idle, ..self }
    }

    /// The pause before a restart doubles from `min` to `max`, while instances fail before their first request. The default
    /// is from 100 ms to 10 s.
    pub fn backoff(self, min: Duration, max: Duration) -> Self {
        Self { backoff: Backoff::between(min, max), ..self }
    }

    /// The successor of a lost actor waits this long, from 100 ms to 1 hour. The default is 5 s. An actor is stopped if its
    /// shard commits nothing for 40 to 60 % of this time.
    pub fn lease(self, lease: Duration) -> Self {
        Self { lease, ..self }
    }

    /// The time that an actor gets for its work at a planned stop, up to 1 hour. If it still handles a request after that,
    /// it is killed. By default, a request that has begun gets as long as its caller waits, up to 25 s.
    pub fn stop_timeout(self, time: Duration) -> Self {
        Self { stop_timeout: Some(time), ..self }
    }

    /// Maximum number of actors of this type that start on demand on one node. The default is 250,000.
    pub fn actors_max(self, actors_max: usize) -> Self {
        Self { actors_max, ..self }
    }

    /// Maximum number of requests that wait for one actor. The default is 1,024.
    pub fn waiting_max(self, waiting_max: usize) -> Self {
        Self { waiting_max, ..self }
    }

    /// The reason why a node cannot start with these options.
    pub(crate) fn problem(&self) -> Option<String> {
        let is_bad = |id: &&String| EntityKey::check_id(id).is_err() || id.len() > ID_BYTES_MAX;
        if let Some(id) = self.ids.iter().flatten().find(is_bad) {
            Some(format!("the id {id:?} must have 1 to {ID_BYTES_MAX} visible ASCII characters, and no `/`"))
        } else if self.ids.iter().flatten().count() > IDS_MAX {
            Some(format!("at most {IDS_MAX} ids can always run"))
        } else if !self.backoff.is_valid() {
            Some("the backoff needs 0 < min <= max".into())
        } else if !LEASES.contains(&self.lease) {
            Some("the lease must be from 100 ms to 1 hour".into())
        } else if self.stop_timeout > Some(STOP_TIMEOUT_MAX) {
            Some("`stop_timeout` must be at most 1 hour".into())
        } else if self.idle.is_zero() || self.actors_max == 0 || self.waiting_max == 0 {
            Some("`idle`, `actors_max` and `waiting_max` must be above 0".into())
        } else {
            None
        }
    }
}
