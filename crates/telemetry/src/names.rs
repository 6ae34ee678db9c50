//! The names of all metrics, their labels and descriptions. Dashboards depend on them.

#[cfg(feature = "prometheus")]
use metrics::{Unit, describe_counter, describe_gauge, describe_histogram};

/// Counter {route, status}: `route` is the template, never the path as requested.
pub const HTTP_REQUESTS: &str = "quorate_http_requests_total";
/// Histogram {route}.
pub const HTTP_REQUEST_SECONDS: &str = "quorate_http_request_seconds";
/// Counter {reason}: `no_token`, `unknown_token`, `role`.
pub const HTTP_REFUSED: &str = "quorate_http_refused_total";
/// Counter {type, outcome}.
pub const COMMANDS: &str = "quorate_commands_total";
/// Histogram {type}.
pub const COMMAND_SECONDS: &str = "quorate_command_seconds";
/// Counter: one command has led to too many effects.
pub const COMMANDS_HELD_BACK: &str = "quorate_commands_held_back_total";
/// Counter {kind, type}: `decide`, `job`, `rebuild`, and the type of the entity.
pub const SLOW_CALLS: &str = "quorate_slow_calls_total";
/// Counter {kind, name}: the function or the kind of task, and the entity type, handler, service or task.
pub const PANICS: &str = "quorate_panics_total";
/// Counter.
pub const PROPOSALS: &str = "quorate_proposals_total";
/// Histogram.
pub const COMMIT_SECONDS: &str = "quorate_commit_seconds";
/// Histogram.
pub const PROPOSAL_BATCH_SIZE: &str = "quorate_proposal_batch_size";
/// Histogram: one value for each backup cut that this node was asked for.
pub const BACKUP_PAUSE_SECONDS: &str = "quorate_backup_pause_seconds";
/// Gauge: when the last complete backup that this node sent was taken; 0 if there is none.
pub const BACKUP_LAST_SUCCESS: &str = "quorate_backup_last_success_timestamp_seconds";
/// Histogram.
pub const JOURNAL_SYNC_SECONDS: &str = "quorate_journal_sync_seconds";
/// Gauge: without the catalog.
pub const SHARDS_OWNED: &str = "quorate_shards_owned";
/// Counter.
pub const OWNER_CHANGES: &str = "quorate_owner_changes_total";
/// Gauge: the highest value of all shards that this node owns.
pub const REPLICATION_LAG: &str = "quorate_replication_lag_entries";
/// Counter: on this node.
pub const SNAPSHOTS_INSTALLED: &str = "quorate_snapshots_installed_total";
/// Gauge {shard}: on the owner, 0 elsewhere.
pub const OUTBOX_PENDING: &str = "quorate_outbox_pending";
/// Gauge {shard}: on the owner, 0 elsewhere. Without tasks, which wait for their time.
pub const OUTBOX_OLDEST_SECONDS: &str = "quorate_outbox_oldest_seconds";
/// Counter {handler, outcome}.
pub const TASKS: &str = "quorate_tasks_total";
/// Gauge {handler}: on this node.
pub const TASK_QUEUE_DEPTH: &str = "quorate_task_queue_depth";
/// Gauge {handler}: on this node.
pub const TASKS_RUNNING: &str = "quorate_tasks_running";
/// Counter {handler}.
pub const TASK_RETRIES: &str = "quorate_task_retries_total";
/// Counter {event}: `enqueued`, `leased`, `completed`, `failed` (an attempt).
pub const QUEUE_TASKS: &str = "quorate_queue_tasks_total";
/// Gauge {queue, status}: `scheduled`, `queued`, `running`, `failed`. Only the owner of the queue's shard reports it.
pub const QUEUE_TASKS_BY_STATUS: &str = "quorate_queue_tasks";
/// Gauge {queue}: the longest time for which a task has waited for a worker.
pub const QUEUE_OLDEST_SECONDS: &str = "quorate_queue_oldest_seconds";
/// Gauge {type, kind, status}: `queued`, `running`, `waiting`. Only the owner of the kind's shard reports it.
pub const RUNS: &str = "quorate_runs";
/// Gauge {type, kind}. Only the owner of the kind's shard reports it.
pub const RUNS_BLOCKED: &str = "quorate_runs_blocked";
/// Counter.
pub const RUN_LEASES: &str = "quorate_run_leases_total";
/// Counter {outcome}: `recorded`, `refused`.
pub const RUN_COMMITS: &str = "quorate_run_commits_total";
/// Counter {reason}: `unknown_type`, `entity_failed`, `invalid`, `frozen`, `invalid_decision`, `decision_too_large`.
pub const TELLS_REFUSED: &str = "quorate_tells_refused_total";
/// Counter {kind, handler}: `task` with its handler, or `tell`.
pub const DEAD_LETTERS_TOTAL: &str = "quorate_dead_letters_total";
/// Gauge {shard}: on the owner, 0 elsewhere.
pub const DEAD_LETTERS: &str = "quorate_dead_letters";
/// Gauge {shard}: on the owner, 0 elsewhere.
pub const ORDERS_OLDEST_SECONDS: &str = "quorate_orders_oldest_seconds";
/// Gauge {shard}: on the owner, 0 elsewhere.
pub const ORDERS_NEEDING_ATTENTION: &str = "quorate_orders_needing_attention";
/// Counter.
pub const GATEWAY_ERRORS: &str = "quorate_gateway_errors_total";
/// Counter {outcome}: `delivered`, `failed`.
pub const WEBHOOK_REQUESTS: &str = "quorate_webhook_requests_total";
/// Histogram.
pub const WEBHOOK_SECONDS: &str = "quorate_webhook_seconds";
/// Gauge {state}: `alive`, `suspect`, `down`.
pub const GOSSIP_MEMBERS: &str = "quorate_gossip_members";
/// Counter {reason}.
pub const GOSSIP_REJECTED: &str = "quorate_gossip_rejected_total";
/// Gauge.
pub const LINKS_DOWN: &str = "quorate_links_down";
/// Counter.
pub const LINK_DOWN: &str = "quorate_link_down_total";
/// Counter.
pub const LINK_OVERLOADED: &str = "quorate_link_overloaded_total";
/// Counter.
pub const LINK_HANDLERS_EXHAUSTED: &str = "quorate_link_handlers_exhausted_total";
/// Counter {reason}.
pub const LINK_CONNECTIONS_REJECTED: &str = "quorate_link_connections_rejected_total";
/// Counter {invariant}: `conservation`, `state_hash`.
pub const INVARIANT_VIOLATIONS: &str = "quorate_invariant_violations_total";
/// Gauge: on this node.
pub const REPLICAS_BARRED: &str = "quorate_replicas_barred";
/// Gauge: on this node.
pub const REPLICAS_DISPUTED: &str = "quorate_replicas_disputed";
/// Counter.
pub const REPLICAS_REFILLED: &str = "quorate_replicas_refilled_total";
/// Gauge: on this node's replicas.
pub const ENTITIES_FROZEN: &str = "quorate_entities_frozen";
/// Gauge: positive if this machine's clock is ahead.
pub const CLOCK_OFFSET_SECONDS: &str = "quorate_clock_offset_seconds";
/// Gauge: as seen from this node.
pub const SHARDS_WITHOUT_QUORUM: &str = "quorate_shards_without_quorum";
/// Gauge: as seen from this node.
pub const SHARDS_UNDER_REPLICATED: &str = "quorate_shards_under_replicated";
/// Gauge: 1 while an operator's hold is in force in one of this node's replicas.
pub const HELD: &str = "quorate_held";
/// Gauge: on the disk of the data directory, without the reserve.
pub const DISK_FREE_BYTES: &str = "quorate_disk_free_bytes";
/// Gauge: free space as a fraction of the disk, 0 to 1.
pub const DISK_FREE_RATIO: &str = "quorate_disk_free_ratio";
/// Gauge: 1 while this node takes no writes because its disk is full.
pub const DISK_READ_ONLY: &str = "quorate_disk_read_only";
/// Counter {outcome}: `done`, `failed`.
pub const PURGES: &str = "quorate_purges_total";
/// Gauge {port}: `cluster`, `http`. Seconds since 1970.
pub const TLS_CERTIFICATE_NOT_AFTER: &str = "quorate_tls_certificate_not_after_timestamp_seconds";
/// Gauge {files}: 1 while changed certificates or access tokens cannot be used.
pub const RELOAD_FAILED: &str = "quorate_reload_failed";
/// Gauge {version}: always 1.
pub const BUILD_INFO: &str = "quorate_build_info";

/// Added when the text is rendered. These are the names that every Prometheus client uses.
pub const PROCESS_RSS: &str = "process_resident_memory_bytes";
/// Counter: the CPU time that the process has used, in seconds.
pub const PROCESS_CPU: &str = "process_cpu_seconds_total";
/// Gauge: the start of the process, in seconds since 1970.
pub const PROCESS_START_TIME: &str = "process_start_time_seconds";
/// Gauge: the number of open file descriptors.
pub const PROCESS_OPEN_FDS: &str = "process_open_fds";
/// Gauge: the limit of open file descriptors.
pub const PROCESS_MAX_FDS: &str = "process_max_fds";

/// Registers the description of each metric with the recorder.
#[cfg(feature = "prometheus")]
pub(super) fn describe() {
    describe_counter!(HTTP_REQUESTS, "HTTP requests answered, by route template and status");
    describe_histogram!(HTTP_REQUEST_SECONDS, Unit::Seconds, "Time from request to response, by route template");
    describe_counter!(HTTP_REFUSED, "HTTP requests that were not let in, by reason");
    describe_counter!(COMMANDS, "Commands handled for entities, by type and outcome");
    describe_histogram!(COMMAND_SECONDS, Unit::Seconds, "Time from command to reply, replication included");
    describe_counter!(COMMANDS_HELD_BACK, "Commands delayed because their cause has led to too many effects");
    describe_counter!(SLOW_CALLS, "Calls of an app's code that ran for more than 250 ms, by kind and entity type");
    describe_counter!(PANICS, "Panics of an app's code and of background tasks, by kind and name");
    describe_counter!(PROPOSALS, "Raft entries proposed by this node");
    describe_histogram!(
        COMMIT_SECONDS,
        Unit::Seconds,
        "Time from the proposal of a log entry until it is committed and applied"
    );
    describe_histogram!(PROPOSAL_BATCH_SIZE, "Commands packed into one Raft entry");
    describe_histogram!(BACKUP_PAUSE_SECONDS, Unit::Seconds, "Time writes waited for the moment of a backup");
    describe_gauge!(
        BACKUP_LAST_SUCCESS,
        Unit::Seconds,
        "Time of the last complete backup from this process, 0 if there is none"
    );
    describe_histogram!(JOURNAL_SYNC_SECONDS, Unit::Seconds, "Time one sync of the journal took");
    describe_gauge!(SHARDS_OWNED, "Shards that this node owns");
    describe_counter!(OWNER_CHANGES, "Times that this node became the owner of a shard");
    describe_gauge!(REPLICATION_LAG, "Log entries that the slowest linked replica of this node's shards lacks");
    describe_counter!(SNAPSHOTS_INSTALLED, "Full copies of a shard taken over, because no log went back far enough");
    describe_gauge!(OUTBOX_PENDING, "Effects waiting for delivery, by shard");
    describe_gauge!(
        OUTBOX_OLDEST_SECONDS,
        Unit::Seconds,
        "Age of the oldest command to another entity that waits for delivery, by shard"
    );
    describe_counter!(TASKS, "Job attempts, by handler and outcome");
    describe_gauge!(TASK_QUEUE_DEPTH, "Jobs that wait for their time, their turn or their next attempt, by handler");
    describe_gauge!(TASKS_RUNNING, "Job attempts that run, by handler");
    describe_counter!(TASK_RETRIES, "Failed job attempts that are followed by another, by handler");
    describe_counter!(QUEUE_TASKS, "Tasks for workers outside the cluster, by event");
    describe_gauge!(QUEUE_TASKS_BY_STATUS, "Tasks of a queue, by status");
    describe_gauge!(QUEUE_OLDEST_SECONDS, "Longest time for which a task of a queue has waited for a worker");
    describe_gauge!(RUNS, "Workflows and actors of a kind, by status");
    describe_gauge!(RUNS_BLOCKED, "Workflows and actors of a kind that go on only after an operator resumes them");
    describe_counter!(RUN_LEASES, "Leases of workflows and actors");
    describe_counter!(RUN_COMMITS, "Commits of workers to workflows and actors, by outcome");
    describe_counter!(TELLS_REFUSED, "Tells that their receivers could not take, by reason; each is tried again");
    describe_counter!(DEAD_LETTERS_TOTAL, "Effects given up, by kind and handler");
    describe_gauge!(DEAD_LETTERS, "Dead letters kept, by shard");
    describe_gauge!(
        ORDERS_OLDEST_SECONDS,
        Unit::Seconds,
        "Age of the oldest order in progress, 0 below a minute, by shard"
    );
    describe_gauge!(ORDERS_NEEDING_ATTENTION, "Orders that need an operator, by shard");
    describe_counter!(GATEWAY_ERRORS, "Attempts at the card gateway that failed in a way that needs an operator");
    describe_counter!(WEBHOOK_REQUESTS, "Requests to webhook endpoints, by outcome");
    describe_histogram!(WEBHOOK_SECONDS, Unit::Seconds, "Time one request to a webhook endpoint took");
    describe_gauge!(GOSSIP_MEMBERS, "Other members as gossip sees them, by state");
    describe_counter!(GOSSIP_REJECTED, "Gossip packets thrown away unanswered, by reason");
    describe_gauge!(LINKS_DOWN, "Members without a link to this node");
    describe_counter!(LINK_DOWN, "Links to other nodes that were lost");
    describe_counter!(LINK_OVERLOADED, "Requests to other nodes refused because too much was queued");
    describe_counter!(LINK_HANDLERS_EXHAUSTED, "Requests of other nodes refused because too many were in progress");
    describe_counter!(LINK_CONNECTIONS_REJECTED, "Connections from other nodes that were refused, by reason");
    describe_gauge!(REPLICAS_BARRED, "Replicas on this node that are wrong, serve nothing, and wait for their refill");
    describe_gauge!(
        REPLICAS_DISPUTED,
        "Replicas on this node that differ from another one without a majority for either"
    );
    describe_counter!(REPLICAS_REFILLED, "Barred replicas on this node whose rows were replaced");
    describe_counter!(INVARIANT_VIOLATIONS, "Broken invariants that this node has found, by invariant");
    describe_gauge!(ENTITIES_FROZEN, "Entities that take no commands because they violate an invariant");
    describe_gauge!(CLOCK_OFFSET_SECONDS, Unit::Seconds, "Difference of this machine's clock from its peers'");
    describe_gauge!(SHARDS_WITHOUT_QUORUM, "Shards that take no writes for lack of a quorum, as seen from this node");
    describe_gauge!(SHARDS_UNDER_REPLICATED, "Shards that miss a replica, as seen from this node");
    describe_gauge!(HELD, "1 while an operator holds the cluster, as the replicas of this node know it");
    describe_gauge!(DISK_FREE_BYTES, Unit::Bytes, "Free space on the disk of the data directory");
    describe_gauge!(DISK_FREE_RATIO, "Free space on the disk of the data directory, as a part of its size");
    describe_gauge!(DISK_READ_ONLY, "1 while this node takes no writes because its disk is full");
    describe_counter!(PURGES, "Attempts to remove deleted data from this node's files, by outcome");
    describe_gauge!(TLS_CERTIFICATE_NOT_AFTER, Unit::Seconds, "End of this node's certificates, by port");
    describe_gauge!(RELOAD_FAILED, "1 while changed files cannot be used, and the previous ones stay in use");
    describe_gauge!(BUILD_INFO, "1, labelled with the version of this build");
}
