//! The settings of the feed.
//!
//! ```text
//! set_feed ─▶ entity `_feed` ─▶ every shard's log
//! ```
//!
//! An ordinary entity keeps them, so they are in backups. The caller of a change sends them to all shards. So does the
//! entity's owner, because the caller may die, and because restored shards have no settings. Nothing polls.

use super::{FeedCursor, messages::FeedError, pages::Pages, shard::SetFeed};
use crate::{
    caller::{AskError, AskOptions, Caller, known_shards},
    clock::millis,
    replica::{applied::feed::Settings, rows::keys::FEED_SETTINGS_TYPE},
    request::Unavailable,
    services::OwnedShard,
};
use futures::future::join_all;
use quorate_entity::{Context, Decision, Entity, ShardId};
use serde::{Deserialize, Serialize};
use std::{ops::RangeInclusive, time::Duration};

const DAY_SECONDS: u64 = 86_400;
const RETENTION_DEFAULT: Duration = Duration::from_secs(7 * DAY_SECONDS);
const RETENTIONS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(366 * DAY_SECONDS);
const ID: &str = "settings";
const RETRY_AFTER: Duration = Duration::from_millis(250);

/// The published types, and the time for which their changes are kept.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct FeedSettings {
    /// Names of entity types. Empty if the feed is off.
    pub types: Vec<String>,
    /// From 1 second to 366 days.
    pub retention: Duration,
}

/// The settings and the parts of the feed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeedStatus {
    /// The settings, with sorted types.
    pub settings: FeedSettings,
    /// One for each shard.
    pub parts: Vec<FeedPart>,
}

/// The feed of one shard.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct FeedPart {
    /// The shard.
    pub shard: ShardId,
    /// The cursor before the oldest change that is kept; `None` if the feed is off.
    pub oldest: Option<FeedCursor>,
    /// The cursor after the last committed change; `None` if the feed is off.
    pub newest: Option<FeedCursor>,
}

impl FeedSettings {
    /// Publishes these types, with a retention of 7 days.
    pub fn new(types: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { types: types.into_iter().map(Into::into).collect(), retention: RETENTION_DEFAULT }
    }

    /// Sets the retention.
    #[must_use]
    pub fn with_retention(self, retention: Duration) -> Self {
        Self { retention, ..self }
    }

    /// Checks the settings, and sorts their types. `known` are the types that can be published.
    pub(crate) fn checked(mut self, known: Vec<String>) -> Result<Self, FeedError> {
        if let Some(name) = self.types.iter().find(|name| !known.contains(name)) {
            return Err(FeedError::UnknownType { name: name.clone(), known });
        }
        if !RETENTIONS.contains(&self.retention) {
            return Err(FeedError::InvalidRetention);
        }
        self.types.sort_unstable();
        self.types.dedup();
        Ok(self)
    }

    fn at(&self, revision: u64) -> Settings {
        Settings { revision, types: self.types.clone(), retention_ms: millis(self.retention) }
    }
}

/// The feed is off.
impl Default for FeedSettings {
    fn default() -> Self {
        Self { types: Vec::new(), retention: RETENTION_DEFAULT }
    }
}

/// Keeps the settings. Its version is their revision.
pub struct StoredSettings;

impl Entity for StoredSettings {
    const TYPE: &'static str = FEED_SETTINGS_TYPE;
    const IS_BUILT_IN: bool = true;
    type State = FeedSettings;
    type Command = FeedSettings;
    type Event = FeedSettings;
    type Reply = ();
    type Rejection = String;

    fn decide(state: &FeedSettings, settings: FeedSettings, _: &Context<'_>) -> Decision<Self> {
        if settings == *state { Decision::reply(()) } else { Decision::accept(vec![settings], ()) }
    }

    fn evolve(state: &mut FeedSettings, settings: &FeedSettings) {
        state.clone_from(settings);
    }
}

/// The feeds of all shards.
pub struct Feeds(pub Caller);

impl Feeds {
    pub fn of(&self, shard: ShardId) -> Pages<'_> {
        Pages { feeds: self, shard }
    }

    /// Stores [checked](FeedSettings::checked) settings, and sends them to all shards.
    pub async fn set(&self, settings: FeedSettings) -> Result<FeedStatus, FeedError> {
        known_shards(self.0.router())?;
        let revision = match self.0.ask::<StoredSettings>(ID, settings.clone(), AskOptions::default()).await {
            Ok(answer) => answer.version,
            Err(AskError::Unavailable(why)) => return Err(why.into()),
            Err(_) => return Err(Unavailable::unexpected_reply().into()),
        };
        let parts = self.send_to_shards(&settings.at(revision)).await;
        let parts = parts.map_err(|(shard, _)| Unavailable::OutcomeUnknown { shard })?;
        Ok(FeedStatus { settings, parts })
    }

    pub async fn status(&self) -> Result<FeedStatus, Unavailable> {
        let shards = known_shards(self.0.router())?;
        let (settings, for_shards) = self.settings().await?;
        let parts = match settings.types.is_empty() {
            true => (0..shards).map(|shard| FeedPart { shard: ShardId(shard), oldest: None, newest: None }).collect(),
            false => self.send_to_shards(&for_shards).await.map_err(|(_, why)| why)?,
        };
        Ok(FeedStatus { settings, parts })
    }

    /// The stored settings, also in the form for shards.
    pub(super) async fn settings(&self) -> Result<(FeedSettings, Settings), Unavailable> {
        let stored = self.0.state::<StoredSettings>(ID).await?;
        let for_shards = stored.state.at(stored.version);
        Ok((stored.state, for_shards))
    }

    /// Asks all shards, also if one of them fails.
    async fn send_to_shards(&self, settings: &Settings) -> Result<Vec<FeedPart>, (ShardId, Unavailable)> {
        let router = self.0.router();
        known_shards(router).map_err(|why| (ShardId(0), why))?;
        let send = |shard: ShardId| async move {
            self.of(shard).send_settings(settings.clone()).await.map_err(|why| (shard, why))
        };
        let all = |shards| join_all((0..shards).map(ShardId).map(send).collect::<Vec<_>>());
        router.over_all_shards(all).await.into_iter().collect()
    }
}

impl Pages<'_> {
    /// Gives the shard these settings, unless it has them or later ones.
    pub(super) async fn send_settings(&self, settings: Settings) -> Result<FeedPart, Unavailable> {
        let bounds = self.ask(SetFeed(settings), Duration::ZERO).await?;
        let shard = self.shard;
        let cursors = bounds.map(|(oldest, newest)| (FeedCursor::at(shard, oldest), FeedCursor::at(shard, newest)));
        let (oldest, newest) = cursors.unzip();
        Ok(FeedPart { shard, oldest, newest })
    }
}

/// Sends the settings to all shards when the session begins, and after each change. Ends at once in other shards.
/// `feeds` returns `None` while the node starts.
pub async fn keep_shards_set(feeds: impl Fn() -> Option<Feeds>, shard: OwnedShard) {
    let shards = loop {
        match feeds().and_then(|feeds| known_shards(feeds.0.router()).ok()) {
            Some(shards) => break shards,
            None => tokio::time::sleep(RETRY_AFTER).await,
        }
    };
    if ShardId::of(ID, shards) != shard.id() {
        return;
    }
    let mut changes = shard.follow::<StoredSettings>();
    loop {
        let is_sent = match (shard.look_with_version::<StoredSettings, _>(ID, FeedSettings::clone), feeds()) {
            (Ok(None), _) => true,
            (Ok(Some((revision, settings))), Some(feeds)) => feeds.send_to_shards(&settings.at(revision)).await.is_ok(),
            _ => false,
        };
        if is_sent {
            changes.next().await;
        } else {
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}
