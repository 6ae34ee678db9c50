# Alert rules for Prometheus. Each alert has a section in docs/operate/monitoring.md: its meaning, what to check, and
# the fix. The nodes must be scraped as the job `quorate`, as in prometheus.yml.

groups:
  - name: quorate
    rules:
      - alert: QuorateNodeDown
        expr: up{job="quorate"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: docs/operate/monitoring.md#quoratenodedown

      - alert: QuorateRestarts
        expr: changes(process_start_time_seconds{job="quorate"}[30m]) > 2
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has restarted {{ $value }} times in half an hour"
          runbook: docs/operate/monitoring.md#quoraterestarts

      - alert: QuorateNoQuorum
        expr: max by (job) (quorate_shards_without_quorum) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} shards take no writes"
          runbook: docs/operate/monitoring.md#quoratenoquorum

      - alert: QuorateHeld
        expr: max by (job) (quorate_held) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An operator holds the cluster, so it takes no writes"
          runbook: docs/operate/monitoring.md#quorateheld

      - alert: QuorateMoveStuck
        expr: max by (job) (quorate_move_stalled_seconds) > 600
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The resharding has made no progress for {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quoratemovestuck

      - alert: QuorateMoveCannotSwitch
        # The alert ends with the resharding.
        expr: >
          sum by (job) (increase(quorate_move_attempts_aborted_total[15m])) > 5
          and max by (job) (quorate_move_shards) > 0
        labels: { severity: warning }
        annotations:
          summary: "The resharding has paused the cluster {{ $value | printf \"%.0f\" }} times in 15 minutes"
          runbook: docs/operate/monitoring.md#quoratemovecannotswitch

      - alert: QuorateUnderReplicated
        expr: max by (job) (quorate_shards_under_replicated) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} shards lack a replica"
          runbook: docs/operate/monitoring.md#quorateunderreplicated

      - alert: QuorateLinkDown
        # Links to a node that is down are no news.
        expr: quorate_links_down > 0 unless on (job) up == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has no link to {{ $value }} members, and all nodes run"
          runbook: docs/operate/monitoring.md#quoratelinkdown

      - alert: QuorateOwnerChanges
        # In a rolling restart, each shard changes its owner once or twice.
        expr: >
          sum by (job) (increase(quorate_owner_changes_total[15m]))
          > 5 * sum by (job) (max_over_time(quorate_shards_owned[15m]))
        labels: { severity: warning }
        annotations:
          summary: "Shards have changed their owners {{ $value | printf \"%.0f\" }} times in 15 minutes"
          runbook: docs/operate/monitoring.md#quorateownerchanges

      - alert: QuorateReplicaBehind
        expr: quorate_replication_lag_entries > 10000
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "A replica lacks {{ $value }} log entries of {{ $labels.instance }}"
          runbook: docs/operate/monitoring.md#quoratereplicabehind

      - alert: QuorateSlowDisk
        expr: >
          histogram_quantile(0.99, sum by (job, instance, le) (rate(quorate_journal_sync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.instance }} needs {{ $value | humanizeDuration }} for an fsync"
          runbook: docs/operate/monitoring.md#quorateslowdisk

      - alert: QuorateSlowCommits
        expr: histogram_quantile(0.99, sum by (job, le) (rate(quorate_commit_seconds_bucket[5m]))) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Commits take {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quorateslowcommits

      - alert: QuorateOverloaded
        expr: sum by (job, work, cause) (rate(quorate_requests_refused_total[2m])) > 1
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The cluster refuses {{ $value | humanize }} requests per second of {{ $labels.work }}; the cause is {{ $labels.cause }}"
          runbook: docs/operate/monitoring.md#quorateoverloaded

      - alert: QuorateErrors
        expr: >
          sum by (job) (rate(quorate_http_requests_total{route=~"/v1/.*", status=~"5.."}[5m]))
          / sum by (job) (rate(quorate_http_requests_total{route=~"/v1/.*"}[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests fail"
          runbook: docs/operate/monitoring.md#quorateerrors

      - alert: QuorateOrderStuck
        # A customer may take 15 minutes to confirm a payment.
        expr: max by (job) (quorate_orders_oldest_seconds) > 1200
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "An order has been in progress for {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quorateorderstuck

      - alert: QuorateOrderNeedsAttention
        expr: sum by (job) (quorate_orders_needing_attention) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} orders need an operator"
          runbook: docs/operate/monitoring.md#quorateorderneedsattention

      - alert: QuorateGatewayErrors
        # A payment that is held up asks again at least every 10 minutes.
        expr: sum by (job) (increase(quorate_gateway_errors_total[15m])) > 0
        labels: { severity: critical }
        annotations:
          summary: "The card gateway refuses the shop's requests, or a payment needs an operator"
          runbook: docs/operate/monitoring.md#quorategatewayerrors

      - alert: QuorateOutboxStuck
        expr: max by (job) (quorate_outbox_oldest_seconds) > 300
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A command to another entity has waited for {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quorateoutboxstuck

      - alert: QuorateActorsFailing
        expr: sum by (job, name) (increase(quorate_actor_restarts_total[10m])) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "An entity, a hosted actor or a consumer of the type {{ $labels.name }} has failed"
          runbook: docs/operate/monitoring.md#quorateactorsfailing

      - alert: QuorateDeadLetters
        expr: sum by (job) (quorate_dead_letters) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} jobs or commands were given up"
          runbook: docs/operate/monitoring.md#quoratedeadletters

      - alert: QuorateQueueStuck
        expr: max by (job, queue) (quorate_queue_oldest_seconds) > 900
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A task of the queue {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quoratequeuestuck

      - alert: QuorateRunsBlocked
        # A former owner of a shard reports 0.
        expr: sum by (job, type, kind) (quorate_runs_blocked) > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} instances of the {{ $labels.type }} {{ $labels.kind }} are blocked"
          runbook: docs/operate/monitoring.md#quoraterunsblocked

      - alert: QuorateDiskSpace
        expr: quorate_disk_free_ratio < 0.2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the disk of {{ $labels.instance }} are free"
          runbook: docs/operate/monitoring.md#quoratediskspace

      - alert: QuorateMergesNeedRoom
        expr: quorate_disk_missing_bytes > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} needs {{ $value | humanize1024 }}B more disk space once, to free old data"
          runbook: docs/operate/monitoring.md#quoratemergesneedroom

      - alert: QuorateDiskFull
        expr: quorate_disk_read_only > 0
        labels: { severity: critical }
        annotations:
          summary: "The disk of {{ $labels.instance }} is full, and the node takes no writes"
          runbook: docs/operate/monitoring.md#quoratediskfull

      - alert: QuoratePurgeFailing
        # With the default `storage.purge_after`, a node repeats a failed purge within 6 hours.
        expr: >
          increase(quorate_purges_total{outcome="failed"}[6h]) > 0
          unless ignoring (outcome) increase(quorate_purges_total{outcome="done"}[6h]) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot remove deleted data from its files"
          runbook: docs/operate/monitoring.md#quoratepurgefailing

      - alert: QuorateOpenFiles
        expr: process_open_fds{job="quorate"} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its open files"
          runbook: docs/operate/monitoring.md#quorateopenfiles

      - alert: QuorateClock
        expr: abs(quorate_clock_offset_seconds) > 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.instance }} is wrong by {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quorateclock

      - alert: QuorateBackupMissing
        # Nodes forget this time when they restart; Prometheus does not. A new cluster has 26 hours for its first backup.
        expr: >
          time() - max by (job) (max_over_time(quorate_backup_last_success_timestamp_seconds[26h])) > 26 * 3600
          and on (job) quorate_build_info offset 26h
        labels: { severity: warning }
        annotations:
          summary: "There was no backup in the last 26 hours"
          runbook: docs/operate/monitoring.md#quoratebackupmissing

      - alert: QuorateBackupFailing
        expr: max by (job) (quorate_backup_failing) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Scheduled backups fail, or old ones cannot be read or deleted"
          runbook: docs/operate/monitoring.md#quoratebackupfailing

      - alert: QuorateInvariantBroken
        expr: >
          sum by (job) (increase(quorate_invariant_violations_total[1h])) > 0
          or sum by (job) (quorate_entities_frozen) > 0
        labels: { severity: critical }
        annotations:
          summary: "An entity or a replica is in a wrong state"
          runbook: docs/operate/monitoring.md#quorateinvariantbroken

      - alert: QuorateReplicaBarred
        # A small replica is refilled between two scrapes.
        expr: quorate_replicas_barred > 0 or increase(quorate_replicas_refilled_total[1h]) > 0
        labels: { severity: warning }
        annotations:
          summary: "A replica on {{ $labels.instance }} differed from its majority, and was barred"
          runbook: docs/operate/monitoring.md#quoratereplicabarred

      - alert: QuorateReplicasDisputed
        expr: sum by (job) (quorate_replicas_disputed) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Replicas differ, and no majority agrees"
          runbook: docs/operate/monitoring.md#quoratereplicasdisputed

      - alert: QuorateSettingsDiffer
        # A deliberate change, node by node, takes a few minutes.
        expr: quorate_settings_differing > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Settings of {{ $labels.instance }} differ from its cluster's"
          runbook: docs/operate/monitoring.md#quoratesettingsdiffer

      - alert: QuorateCertificateExpires
        expr: quorate_tls_certificate_not_after_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/operate/monitoring.md#quoratecertificateexpires
