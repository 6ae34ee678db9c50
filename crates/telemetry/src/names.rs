//! The names of all metrics, with their types, labels and descriptions. Dashboards depend on the names.

/// Declares each metric once. The first line of its comment is its `# HELP` text. `tests/docs/manual/run --update` writes
/// docs/reference/metrics.md from these declarations, with a section for each plain comment between them.
macro_rules! declare {
    ($(
        #[doc = $help:literal]
        $(#[doc = $details:literal])*
        pub const $constant:ident: &str = $name:literal, $kind:ident($($label:ident),*);
    )*) => {
        $(
            #[doc = $help]
            $(#[doc = $details])*
            #[doc = concat!("\n A ", stringify!($kind), $(", by `", stringify!($label), "`",)* ".")]
            pub const $constant: &str = $name;
        )*

        /// Registers the description of each metric with the recorder.
        #[cfg(feature = "prometheus")]
        pub(super) fn describe() {
            use metrics::{describe_counter as counter, describe_gauge as gauge, describe_histogram as histogram};
            $($kind!($constant, $help.trim());)*
        }
    };
}

declare! {
    // HTTP API
    /// HTTP requests to which this node has responded.
    /// `route` is the template of the route, never the path that the client sent.
    pub const HTTP_REQUESTS: &str = "quorate_http_requests_total", counter(route, status);
    /// Time from an HTTP request to its response.
    pub const HTTP_REQUEST_SECONDS: &str = "quorate_http_request_seconds", histogram(route);
    /// HTTP requests that were refused for lack of access rights.
    /// `reason` is `no_token`, `unknown_token`, `suspended`, `role`, `scope` or `not_local`.
    /// See docs/operate/security.md#access-tokens.
    pub const HTTP_REFUSED: &str = "quorate_http_refused_total", counter(reason);

    // Commands to entities
    /// Commands that this node has sent to entities.
    /// `type` is the type of the entity. `outcome` is `done`, `rejected`, `key_reused`, `version_mismatch`,
    /// `no_quorum`, `unknown`, `held`, `overloaded` or `unavailable`.
    pub const COMMANDS: &str = "quorate_commands_total", counter(type, outcome);
    /// Requests that this node has refused because of overload.
    /// `work` is a method and a route, or `ask`, `read` or `list` and an entity type. `cause` is `delay`, or the
    /// configuration key of a limit. See docs/operate/overload.md.
    pub const REQUESTS_REFUSED: &str = "quorate_requests_refused_total", counter(work, cause);
    /// Time from a command that this node sends to its reply, including replication.
    pub const COMMAND_SECONDS: &str = "quorate_command_seconds", histogram(type);
    /// Commands that were delayed because one command of a client had led to too many effects.
    /// The limit is `shard.outbox_per_cause`. See docs/operate/operations.md#an-entity-that-floods-the-others.
    pub const COMMANDS_HELD_BACK: &str = "quorate_commands_held_back_total", counter();
    /// Calls of an app's code that ran for more than 250 ms.
    /// `kind` is `decide`, `job`, `rebuild`, `evolve`, `rows` or `check`, and `type` is the type of the entity. The log
    /// line `an entity is slow` names the entity. For a hosted actor or a consumer, `kind` is `actor` or `consumer`, and
    /// the log line says that it `blocks its thread`.
    pub const SLOW_CALLS: &str = "quorate_slow_calls_total", counter(kind, type);
    /// Panics in an app's code and in the node's background work.
    /// `kind` is the function of an entity, `job`, `service`, `owner_service`, `consumer`, `route`, or `task` for the
    /// node's own work. `name` is the entity type, the handler or the service.
    /// See docs/operate/operations.md#panics.
    pub const PANICS: &str = "quorate_panics_total", counter(kind, name);
    /// Failures after which an entity, a hosted actor or a consumer is restarted.
    /// `kind` is `entity`, `hosted` or `consumer`, and `name` is the type. `quorate actors --failed` shows the ids and the
    /// errors.
    pub const ACTOR_RESTARTS: &str = "quorate_actor_restarts_total", counter(kind, name);

    // Shards and replication
    /// Shards that this node owns, which means that it is their Raft leader.
    /// The catalog, which holds the cluster's list of members, does not count.
    pub const SHARDS_OWNED: &str = "quorate_shards_owned", gauge();
    /// Times that this node became the owner of a shard.
    pub const OWNER_CHANGES: &str = "quorate_owner_changes_total", counter();
    /// Shards that accept no writes because they lack a quorum, as this node sees them.
    pub const SHARDS_WITHOUT_QUORUM: &str = "quorate_shards_without_quorum", gauge();
    /// Shards that lack a replica, as this node sees them.
    pub const SHARDS_UNDER_REPLICATED: &str = "quorate_shards_under_replicated", gauge();
    /// Entries that this node has proposed for the Raft logs of its shards.
    pub const PROPOSALS: &str = "quorate_proposals_total", counter();
    /// Number of changes in each log entry that this node has proposed.
    pub const PROPOSAL_BATCH_SIZE: &str = "quorate_proposal_batch_size", histogram();
    /// Time from the proposal of a log entry until it is committed and applied.
    pub const COMMIT_SECONDS: &str = "quorate_commit_seconds", histogram();
    /// Log entries that the slowest replica of a shard that this node owns has yet to receive.
    /// Only replicas on nodes that have a link to this node count.
    pub const REPLICATION_LAG: &str = "quorate_replication_lag_entries", gauge();
    /// Whole copies of shards that this node has installed, because it could not catch up from a log.
    /// See docs/operate/operations.md#nodes-that-were-away.
    pub const SNAPSHOTS_INSTALLED: &str = "quorate_snapshots_installed_total", counter();

    // Task queues
    /// Events of the tasks in queues.
    /// `event` is `enqueued`, `leased`, `completed` or `failed`. `failed` counts each failed attempt. See
    /// docs/reference/tasks.md.
    pub const QUEUE_TASKS: &str = "quorate_queue_tasks_total", counter(event);
    /// Tasks in a queue.
    /// `status` is `scheduled`, `queued`, `running` or `failed`. The owner of the queue's shard reports the value, and
    /// a former owner reports 0.
    pub const QUEUE_TASKS_BY_STATUS: &str = "quorate_queue_tasks", gauge(queue, status);
    /// Longest time for which a task that is now in a queue has waited for a worker.
    /// The owner of the queue's shard reports the value, and a former owner reports 0.
    pub const QUEUE_OLDEST_SECONDS: &str = "quorate_queue_oldest_seconds", gauge(queue);

    // Workflows and Python actors
    /// Workflow runs and Python actors of one kind.
    /// `type` is `workflow` or `actor`, and `kind` is the name of the function or class. `status` is `queued`,
    /// `running` or `waiting`. The owner of the kind's shard reports the value, and a former owner reports 0. See
    /// docs/reference/runs.md.
    pub const RUNS: &str = "quorate_runs", gauge(type, kind, status);
    /// Workflow runs and Python actors of one kind that are blocked until an operator resumes them.
    /// The owner of the kind's shard reports the value, and a former owner reports 0.
    pub const RUNS_BLOCKED: &str = "quorate_runs_blocked", gauge(type, kind);
    /// Leases that workers have got on workflow runs and Python actors.
    pub const RUN_LEASES: &str = "quorate_run_leases_total", counter();
    /// Commits with which workers report the progress of workflow runs and Python actors.
    /// `outcome` is `recorded` or `refused`.
    pub const RUN_COMMITS: &str = "quorate_run_commits_total", counter(outcome);

    // Jobs, tells and dead letters
    /// Attempts of jobs. A job is work that an entity starts, such as a call of the card gateway.
    /// `outcome` is `succeeded` or `failed`, or `postponed` if the card gateway has answered 429.
    pub const TASKS: &str = "quorate_tasks_total", counter(handler, outcome);
    /// Failed attempts of jobs that will be tried again.
    pub const TASK_RETRIES: &str = "quorate_task_retries_total", counter(handler);
    /// Jobs that are running on this node.
    pub const TASKS_RUNNING: &str = "quorate_tasks_running", gauge(handler);
    /// Jobs on this node that wait for their start time, for a free slot or for their next attempt.
    pub const TASK_QUEUE_DEPTH: &str = "quorate_task_queue_depth", gauge(handler);
    /// Jobs and tells of a shard that wait for delivery. A tell is a command from one entity to another.
    /// The owner of the shard reports the value, and other nodes report 0.
    pub const OUTBOX_PENDING: &str = "quorate_outbox_pending", gauge(shard);
    /// Age of the oldest tell of a shard that waits for delivery.
    /// The age counts from when the present owner first saw the tell. Jobs do not count. The owner of the shard reports
    /// the value, and other nodes report 0.
    pub const OUTBOX_OLDEST_SECONDS: &str = "quorate_outbox_oldest_seconds", gauge(shard);
    /// Attempts to deliver a tell that the receiving entity could not accept.
    /// The tell is tried again. `reason` is `unknown_type`, `entity_failed`, `invalid`, `frozen`, `stopped`,
    /// `invalid_decision`, `decision_too_large` or `owner_too_old`.
    pub const TELLS_REFUSED: &str = "quorate_tells_refused_total", counter(reason);
    /// Jobs and tells that were given up, and became dead letters.
    /// `kind` is `task` for a job, or `tell`. `handler` is empty for a tell.
    pub const DEAD_LETTERS_TOTAL: &str = "quorate_dead_letters_total", counter(kind, handler);
    /// Dead letters that a shard holds.
    /// The owner of the shard reports the value, and other nodes report 0.
    pub const DEAD_LETTERS: &str = "quorate_dead_letters", gauge(shard);

    // Shop
    /// Age of the oldest order in progress in a shard, accurate to a minute.
    /// Backordered orders do not count. The value can miss an order behind 32 that wait for a slow payment. The owner
    /// of the shard reports the value, and other nodes report 0.
    pub const ORDERS_OLDEST_SECONDS: &str = "quorate_orders_oldest_seconds", gauge(shard);
    /// Orders in a shard that need an operator.
    /// At most 1,000 are counted. The owner of the shard reports the value, and other nodes report 0.
    pub const ORDERS_NEEDING_ATTENTION: &str = "quorate_orders_needing_attention", gauge(shard);
    /// Attempts at the card gateway that failed in a way that needs an operator.
    /// The causes are a wrong API key, a wrong request, and an operation that is too old to be sent again.
    pub const GATEWAY_ERRORS: &str = "quorate_gateway_errors_total", counter();
    /// Requests that this node has sent to webhook endpoints.
    /// `outcome` is `delivered` or `failed`. For a single endpoint, use `quorate_tasks_total{handler="webhook-N"}`.
    pub const WEBHOOK_REQUESTS: &str = "quorate_webhook_requests_total", counter(outcome);
    /// Duration of each request to a webhook endpoint.
    pub const WEBHOOK_SECONDS: &str = "quorate_webhook_seconds", histogram();

    // Network and clocks
    /// Other members of the cluster, as this node knows them from gossip.
    /// `state` is `alive`, `suspect` or `down`.
    pub const GOSSIP_MEMBERS: &str = "quorate_gossip_members", gauge(state);
    /// Gossip packets that this node has discarded.
    /// `reason` is `malformed`, `unauthentic`, `replayed` or `undecodable`.
    pub const GOSSIP_REJECTED: &str = "quorate_gossip_rejected_total", counter(reason);
    /// Members that have no direct link to this node.
    /// A member also counts if a third node relays its requests.
    pub const LINKS_DOWN: &str = "quorate_links_down", gauge();
    /// Times that this node has lost a link to another node.
    pub const LINK_DOWN: &str = "quorate_link_down_total", counter();
    /// Requests to another node that were refused because too much was queued for that node.
    pub const LINK_OVERLOADED: &str = "quorate_link_overloaded_total", counter();
    /// Requests from another node that were refused because too many of its requests were in progress.
    pub const LINK_HANDLERS_EXHAUSTED: &str = "quorate_link_handlers_exhausted_total", counter();
    /// Connections to `node.listen` that this node has refused.
    /// Examples of `reason` are `wrong-secret`, `tls` and `version`. The log has the details.
    pub const LINK_CONNECTIONS_REJECTED: &str = "quorate_link_connections_rejected_total", counter(reason);
    /// Time by which this machine's clock is ahead of those of the other nodes.
    /// It is negative if the clock is behind.
    pub const CLOCK_OFFSET_SECONDS: &str = "quorate_clock_offset_seconds", gauge();

    // Integrity of the data
    /// Broken invariants that this node has found.
    /// `invariant` is `conservation` if the state of an entity breaks the entity's own rules, and `state_hash` if
    /// replicas differ. See docs/operate/operations.md#broken-invariants.
    pub const INVARIANT_VIOLATIONS: &str = "quorate_invariant_violations_total", counter(invariant);
    /// Entities in this node's replicas that accept no commands because their state breaks an invariant.
    pub const ENTITIES_FROZEN: &str = "quorate_entities_frozen", gauge();
    /// Replicas on this node that were found to be wrong, and serve nothing until they are refilled.
    /// See docs/operate/operations.md#wrong-replicas.
    pub const REPLICAS_BARRED: &str = "quorate_replicas_barred", gauge();
    /// Replicas on this node that differ from another replica, while no majority agrees with either.
    pub const REPLICAS_DISPUTED: &str = "quorate_replicas_disputed", gauge();
    /// Wrong replicas on this node whose data was replaced by a correct copy.
    pub const REPLICAS_REFILLED: &str = "quorate_replicas_refilled_total", counter();
    /// Settings in which this node differs from its cluster, or the cluster from its restored backup.
    /// See docs/operate/settings.md.
    pub const SETTINGS_DIFFERING: &str = "quorate_settings_differing", gauge();

    // Disk and backups
    /// Duration of each fsync of the journal.
    pub const JOURNAL_SYNC_SECONDS: &str = "quorate_journal_sync_seconds", histogram();
    /// Free space on the disk of the data directory.
    /// The space of the node's reserve file does not count as free.
    pub const DISK_FREE_BYTES: &str = "quorate_disk_free_bytes", gauge();
    /// Free space on the disk of the data directory, as a fraction of its size from 0 to 1.
    pub const DISK_FREE_RATIO: &str = "quorate_disk_free_ratio", gauge();
    /// 1 while this node accepts no writes because its disk is full, and otherwise 0.
    /// See docs/operate/operations.md#a-full-disk.
    pub const DISK_READ_ONLY: &str = "quorate_disk_read_only", gauge();
    /// Further disk space that this node needs once, to free the space of deleted and overwritten data.
    /// It is usually 0. See docs/operate/monitoring.md#quoratemergesneedroom.
    pub const DISK_MISSING_BYTES: &str = "quorate_disk_missing_bytes", gauge();
    /// Size of this node's state files, without the journal.
    /// It is 0 with the engine `sled`.
    pub const STATE_BYTES: &str = "quorate_state_bytes", gauge();
    /// The largest number of tiers in the state of one shard on this node.
    /// A read may look at each tier. Above 48, merges do not keep up, and writes are slowed down.
    pub const STATE_TIERS: &str = "quorate_state_tiers", gauge();
    /// Purges: attempts to remove deleted data from this node's files.
    /// `outcome` is `done` or `failed`. While attempts fail, erased data stays on this disk, and the log has the
    /// reason. See docs/internals/storage-format.md#purges.
    pub const PURGES: &str = "quorate_purges_total", counter(outcome);
    /// Unix time at which the last complete backup from this node was taken.
    /// It is 0 if there was no backup since the node started. A backup is complete when it is in the store of
    /// `backup.to`, or when a client such as `quorate backup` has read it to its end.
    pub const BACKUP_LAST_SUCCESS: &str = "quorate_backup_last_success_timestamp_seconds", gauge();
    /// 1 while scheduled backups fail, or their store has a file that cannot be read or deleted, and otherwise 0.
    /// `quorate status` names the cause.
    pub const BACKUP_FAILING: &str = "quorate_backup_failing", gauge();
    /// Time for which writes were paused at the start of each backup that this node was asked for.
    /// It lasts from the pause of the first shard until the state of the last shard is fixed for the backup.
    pub const BACKUP_PAUSE_SECONDS: &str = "quorate_backup_pause_seconds", histogram();
    /// 1 while one of this node's replicas refuses writes because of `quorate hold`, and otherwise 0.
    /// See docs/operate/backup.md#holding-the-cluster.
    pub const HELD: &str = "quorate_held", gauge();

    // Resharding
    /// The number of shards that the resharding will give the cluster, or 0 while there is no resharding.
    /// Only the catalog's owner reports the metrics of a resharding. They are 0 on the other nodes.
    pub const MOVE_SHARDS: &str = "quorate_move_shards", gauge();
    /// Rows that the scan of the present resharding has copied to the new shards. Later changes do not count.
    pub const MOVE_ROWS_COPIED: &str = "quorate_move_rows_copied", gauge();
    /// Log entries of the old shards whose changes the present resharding has not sent yet.
    pub const MOVE_BACKLOG: &str = "quorate_move_backlog_entries", gauge();
    /// Time since the present resharding last came closer to its end.
    /// It comes closer while its first copy goes on, and afterwards whenever its backlog is lower than ever before.
    pub const MOVE_STALLED_SECONDS: &str = "quorate_move_stalled_seconds", gauge();
    /// Attempts to switch to the new shards that were given up. Each has paused the cluster for up to 5 seconds.
    pub const MOVE_ATTEMPTS_ABORTED: &str = "quorate_move_attempts_aborted_total", counter();

    // The node and its process
    /// Unix time at which a certificate of this node expires.
    /// `port` is `cluster` or `http`. Only a port with a certificate has this metric. See
    /// docs/operate/security.md#certificates.
    pub const TLS_CERTIFICATE_NOT_AFTER: &str = "quorate_tls_certificate_not_after_timestamp_seconds", gauge(port);
    /// 1 while changed certificates or access tokens cannot be used, and otherwise 0.
    /// The previous ones stay in use, and the log has the reason.
    pub const RELOAD_FAILED: &str = "quorate_reload_failed", gauge(files);
    /// Lines of the log that were lost, because its reader did not keep up or a write failed.
    /// A node never waits for the reader. It drops further lines while 1 MiB of them is waiting.
    pub const LOG_LINES_DROPPED: &str = "quorate_log_lines_dropped_total", counter();
    /// Always 1. The label has the version of Quorate that this node runs.
    pub const BUILD_INFO: &str = "quorate_build_info", gauge(version);
    /// Resident memory of the process.
    pub const PROCESS_RSS: &str = "process_resident_memory_bytes", gauge();
    /// Processor time that the process has used, in user mode and in the kernel.
    pub const PROCESS_CPU: &str = "process_cpu_seconds_total", counter();
    /// Unix time at which the process started.
    pub const PROCESS_START_TIME: &str = "process_start_time_seconds", gauge();
    /// File descriptors that the process has open.
    pub const PROCESS_OPEN_FDS: &str = "process_open_fds", gauge();
    /// Maximum number of file descriptors that the process may open.
    pub const PROCESS_MAX_FDS: &str = "process_max_fds", gauge();
}
