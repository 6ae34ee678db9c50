//! The settings of a queue. A queue exists without them, with the defaults.

pub(crate) mod sweep;

pub use crate::tasks::retry::RetrySettings;

use crate::{duration::HumanDuration, json, tasks::Policy};
use quorate_entity::{Codec, Context, Decision, Entity, Retry, Row};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The list of all queues with settings, sorted by name.
pub(crate) const ALL: &str = "all";

/// The entity that holds the settings of a queue. Its id is the name of the queue.
pub struct Queue;

/// The settings of a queue.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
#[schema(as = QueueSettings, example = json!({"concurrency": 8, "rate_per_second": 50, "lease": "60s"}))]
pub struct Settings {
    /// True: no task is leased. Leased ones go on.
    pub paused: bool,
    /// Maximum number of leased tasks, in the whole cluster; `null`: no limit.
    #[schema(minimum = 1, maximum = 100_000)]
    pub concurrency: Option<u32>,
    /// Maximum number of leased tasks with the same `key`; `null`: no limit. It does not limit tasks without a key.
    // Left out, because format 2 refuses unknown fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 100_000)]
    pub concurrency_per_key: Option<u32>,
    /// Maximum number of leases that begin per second, in the whole cluster; `null`: no limit. Up to a tenth of this
    /// number may begin at once.
    #[schema(minimum = 0.000_001, maximum = 1_000_000)]
    pub rate_per_second: Option<f64>,
    /// Duration of a lease for workers that do not ask for one; `null`: 60 s.
    pub lease: Option<HumanDuration>,
    /// For tasks without rules of their own. It applies to tasks that are enqueued from now on.
    #[serde(deserialize_with = "json::object")]
    pub retry: RetrySettings,
    /// Time for which an ended task and its result are kept; `null`: 24 h. It applies to tasks that are enqueued from now
    /// on.
    pub retention: Option<HumanDuration>,
}

/// Without another duration, a lease lasts this long.
pub const LEASE_DEFAULT: HumanDuration = HumanDuration::of_s(60);
const RETENTION_DEFAULT: HumanDuration = HumanDuration::of_s(24 * 3600);

impl Settings {
    /// Duration of a lease for workers that do not ask for one, in milliseconds.
    pub fn lease_ms(&self) -> u64 {
        self.lease.unwrap_or(LEASE_DEFAULT).ms
    }

    /// The rules for a task with these retry settings of its own.
    pub fn policy(&self, own: Retry) -> Policy {
        let retry = own.or(self.retry.rules()).or(Retry::BUILT_IN);
        let retention_ms = self.retention.unwrap_or(RETENTION_DEFAULT).ms;
        Policy { retry, retention_ms }
    }
}

/// A command to a queue.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// Replace all settings.
    Configure(Settings),
    /// Changes nothing. The idempotency key of a lease request then gets these leases as its answer.
    KeepLeases(Vec<KeptLease>),
}

/// A lease in the answer to a request with an idempotency key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptLease {
    /// The last part of the task's id.
    pub task: String,
    /// Number of the attempt, starting at 1.
    pub attempt: u32,
    /// The token of the lease.
    pub token: u64,
    /// The end of the lease, in milliseconds since the epoch.
    pub until_ms: u64,
}

/// A queue's reply to a command.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Reply {
    /// To `Configure`: the settings after the command.
    Settings(Settings),
    /// To `KeepLeases`: the leases of the command.
    Leases(Vec<KeptLease>),
}

/// For entities that never refuse a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Never {}

impl Entity for Queue {
    const TYPE: &'static str = "queue";
    const IS_BUILT_IN: bool = true;
    const CODEC: Codec = Codec::MessagePack;
    const LISTS_VERSION: u16 = 1;
    const SKIPS_UNDONE_VERSIONS: bool = true;

    type State = Settings;
    type Command = Command;
    type Event = Settings;
    type Reply = Reply;
    type Rejection = Never;

    fn decide(state: &Settings, command: Command, context: &Context<'_>) -> Decision<Self> {
        // After a restore, a new queue has a version, too.
        let may_be_new = context.version == 0 || (context.has_skipped_versions() && *state == Settings::default());
        match command {
            Command::Configure(settings) if settings == *state && !may_be_new => {
                Decision::reply(Reply::Settings(settings))
            }
            Command::Configure(settings) => Decision::accept(vec![settings.clone()], Reply::Settings(settings)),
            Command::KeepLeases(leases) => Decision::reply(Reply::Leases(leases)),
        }
    }

    fn evolve(state: &mut Settings, event: &Settings) {
        state.clone_from(event);
    }

    fn rows(_: &Settings) -> Vec<Row> {
        vec![Row::new(ALL, "", 0)]
    }
}
