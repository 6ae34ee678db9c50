# Tests of alerts.yml: `promtool test rules cluster-config/alerts.test.yml`.
#
# A series has one value per interval: `0x9 1x20` is ten times 0 and then 21 times 1. Each incident is checked three
# times: before its alert fires, while it fires alone, and after the end.

rule_files: [alerts.yml]

tests:
  - name: a rolling restart of a healthy cluster, and a new cluster without a backup
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x10 0 1x110" }
      - { series: 'process_start_time_seconds{job="quorate", instance="a"}', values: "0x10 660x110" }
      - { series: 'quorate_build_info{job="quorate", instance="a"}', values: "1x130" }
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate", instance="a"}', values: "0x130" }
      - { series: 'quorate_links_down{job="quorate", instance="a"}', values: "0x10 1 0x10 1 0x10 1 0x100" }
      - { series: 'quorate_shards_under_replicated{job="quorate", instance="a"}', values: "0x10 16 0x10 16 0x10 16 0x100" }
      - { series: 'quorate_shards_owned{job="quorate", instance="a"}', values: "16x130" }
      - { series: 'quorate_owner_changes_total{job="quorate", instance="a"}', values: "16x10 26x10 37x10 48x100" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: [] }

  - name: QuorateNodeDown
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x9 0x20 1x10" }
      - { series: 'quorate_links_down{job="quorate", instance="b"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - expr: &firing count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 11m
        exp_samples: []
      - { expr: *firing, eval_time: 13m, exp_samples: [{ labels: '{alertname="QuorateNodeDown"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateRestarts
    interval: 1m
    input_series:
      - { series: 'process_start_time_seconds{job="quorate", instance="a"}', values: "0x9 600 660 720x60" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 14m, exp_samples: [{ labels: '{alertname="QuorateRestarts"}', value: 1 }] }
      - { expr: *firing, eval_time: 50m, exp_samples: [] }

  - name: QuorateHeld
    interval: 1m
    input_series:
      - { series: 'quorate_held{job="quorate", instance="a"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateHeld"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: a long resharding that switches at its third attempt
    interval: 1m
    input_series:
      - { series: 'quorate_move_shards{job="quorate", instance="a"}', values: "0x9 48x60 0x60" }
      - { series: 'quorate_move_stalled_seconds{job="quorate", instance="a"}', values: "0x66 60+60x3 0x60" }
      - { series: 'quorate_move_attempts_aborted_total{job="quorate", instance="a"}', values: "0x68 1 2x60" }
    promql_expr_test:
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: [] }

  - name: QuorateMoveStuck
    interval: 1m
    input_series:
      - { series: 'quorate_move_stalled_seconds{job="quorate", instance="a"}', values: "0x9 60+60x20 0x10" }
      - { series: 'quorate_move_stalled_seconds{job="quorate", instance="b"}', values: "0x41" }
    promql_expr_test:
      - { expr: *firing, eval_time: 20m, exp_samples: [] }
      - { expr: *firing, eval_time: 22m, exp_samples: [{ labels: '{alertname="QuorateMoveStuck"}', value: 1 }] }
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: QuorateMoveCannotSwitch
    interval: 1m
    input_series:
      - { series: 'quorate_move_shards{job="quorate", instance="a"}', values: "48x30 0x10" }
      - { series: 'quorate_move_attempts_aborted_total{job="quorate", instance="a"}', values: "0x19 1+1x10 11x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 22m, exp_samples: [] }
      - { expr: *firing, eval_time: 26m, exp_samples: [{ labels: '{alertname="QuorateMoveCannotSwitch"}', value: 1 }] }
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: QuorateNoQuorum
    interval: 1m
    input_series:
      - { series: 'quorate_shards_without_quorum{job="quorate", instance="a"}', values: "0x9 4x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateNoQuorum"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateUnderReplicated
    interval: 1m
    input_series:
      - { series: 'quorate_shards_under_replicated{job="quorate", instance="a"}', values: "0x9 4x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 24m, exp_samples: [] }
      - { expr: *firing, eval_time: 26m, exp_samples: [{ labels: '{alertname="QuorateUnderReplicated"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateLinkDown
    interval: 1m
    input_series:
      - { series: 'up{job="quorate", instance="a"}', values: "1x60" }
      - { series: 'quorate_links_down{job="quorate", instance="b"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 11m, exp_samples: [] }
      - { expr: *firing, eval_time: 13m, exp_samples: [{ labels: '{alertname="QuorateLinkDown"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateOwnerChanges
    interval: 1m
    input_series:
      - { series: 'quorate_shards_owned{job="quorate", instance="a"}', values: "16x60" }
      - { series: 'quorate_owner_changes_total{job="quorate", instance="a"}', values: "16x9 16+10x20 226x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m, exp_samples: [] }
      - { expr: *firing, eval_time: 22m, exp_samples: [{ labels: '{alertname="QuorateOwnerChanges"}', value: 1 }] }
      - { expr: *firing, eval_time: 50m, exp_samples: [] }

  - name: QuorateReplicaBehind
    interval: 1m
    input_series:
      - { series: 'quorate_replication_lag_entries{job="quorate", instance="a"}', values: "3x9 20000x20 3x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 19m, exp_samples: [] }
      - { expr: *firing, eval_time: 21m, exp_samples: [{ labels: '{alertname="QuorateReplicaBehind"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateSlowDisk
    interval: 1m
    input_series:
      - { series: 'quorate_journal_sync_seconds_bucket{job="quorate", instance="a", le="0.1"}', values: "0+100x10 1000x20 1000+100x20" }
      - { series: 'quorate_journal_sync_seconds_bucket{job="quorate", instance="a", le="0.25"}', values: "0+100x50" }
      - { series: 'quorate_journal_sync_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: "0+100x50" }
    promql_expr_test:
      - { expr: *firing, eval_time: 18m, exp_samples: [] }
      - { expr: *firing, eval_time: 26m, exp_samples: [{ labels: '{alertname="QuorateSlowDisk"}', value: 1 }] }
      - { expr: *firing, eval_time: 40m, exp_samples: [] }

  - name: QuorateOverloaded
    interval: 1m
    input_series:
      - { series: 'quorate_requests_refused_total{job="quorate", instance="a", work="POST /v1/orders", cause="delay"}', values: "0+10x10 100+600x10 6100x20" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 18m, exp_samples: [{ labels: '{alertname="QuorateOverloaded"}', value: 1 }] }
      - { expr: *firing, eval_time: 30m, exp_samples: [] }

  - name: QuorateSlowCommits
    interval: 1m
    input_series:
      - { series: 'quorate_commit_seconds_bucket{job="quorate", instance="a", le="0.5"}', values: "0+100x10 1000x20 1000+100x20" }
      - { series: 'quorate_commit_seconds_bucket{job="quorate", instance="a", le="1"}', values: "0+100x50" }
      - { series: 'quorate_commit_seconds_bucket{job="quorate", instance="a", le="+Inf"}', values: "0+100x50" }
    promql_expr_test:
      - { expr: *firing, eval_time: 18m, exp_samples: [] }
      - { expr: *firing, eval_time: 26m, exp_samples: [{ labels: '{alertname="QuorateSlowCommits"}', value: 1 }] }
      - { expr: *firing, eval_time: 40m, exp_samples: [] }

  - name: QuorateErrors
    interval: 1m
    input_series:
      - { series: 'quorate_http_requests_total{job="quorate", instance="a", route="/v1/orders", status="201"}', values: "0+100x50" }
      - { series: 'quorate_http_requests_total{job="quorate", instance="a", route="/v1/orders", status="503"}', values: "0x10 0+10x20 200x20" }
      - { series: 'quorate_http_requests_total{job="quorate", instance="a", route="/readyz", status="503"}', values: "0+100x50" }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 20m, exp_samples: [{ labels: '{alertname="QuorateErrors"}', value: 1 }] }
      - { expr: *firing, eval_time: 40m, exp_samples: [] }

  - name: QuorateOrderStuck
    interval: 1m
    input_series:
      - { series: 'quorate_orders_oldest_seconds{job="quorate", instance="a", shard="3"}', values: "0 0+60x29 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 24m, exp_samples: [] }
      - { expr: *firing, eval_time: 28m, exp_samples: [{ labels: '{alertname="QuorateOrderStuck"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateOrderNeedsAttention
    interval: 1m
    input_series:
      - { series: 'quorate_orders_needing_attention{job="quorate", instance="a", shard="3"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateOrderNeedsAttention"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateGatewayErrors
    interval: 1m
    input_series:
      - { series: 'quorate_gateway_errors_total{job="quorate", instance="a"}', values: "0x9 1x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateGatewayErrors"}', value: 1 }] }
      - { expr: *firing, eval_time: 27m, exp_samples: [] }

  - name: QuorateOutboxStuck
    interval: 1m
    input_series:
      - { series: 'quorate_outbox_oldest_seconds{job="quorate", instance="a", shard="3"}', values: "0x9 0+60x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m, exp_samples: [] }
      - { expr: *firing, eval_time: 18m, exp_samples: [{ labels: '{alertname="QuorateOutboxStuck"}', value: 1 }] }
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: QuorateActorsFailing
    interval: 1m
    input_series:
      - { series: 'quorate_actor_restarts_total{job="quorate", instance="a", kind="entity", name="order"}', values: "0x9 1x30" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateActorsFailing"}', value: 1 }] }
      - { expr: *firing, eval_time: 25m, exp_samples: [] }

  - name: QuorateDeadLetters
    interval: 1m
    input_series:
      - { series: 'quorate_dead_letters{job="quorate", instance="a", shard="3"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateDeadLetters"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateQueueStuck
    interval: 1m
    input_series:
      # The queue gets another owner during the incident. The other queue is busy, but its tasks do not wait long.
      - { series: 'quorate_queue_oldest_seconds{job="quorate", instance="a", queue="mail"}', values: "0+60x19 0x20" }
      - { series: 'quorate_queue_oldest_seconds{job="quorate", instance="b", queue="mail"}', values: "0x19 1200+60x9 0x10" }
      - { series: 'quorate_queue_oldest_seconds{job="quorate", instance="a", queue="reports"}', values: "600x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 15m, exp_samples: [] }
      - { expr: *firing, eval_time: 20m, exp_samples: [{ labels: '{alertname="QuorateQueueStuck"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateRunsBlocked
    interval: 1m
    input_series:
      # The kind gets another owner during the incident. Nothing of the other kind is blocked.
      - { series: 'quorate_runs_blocked{job="quorate", instance="a", type="workflow", kind="fulfil"}', values: "0x9 2x9 0x20" }
      - { series: 'quorate_runs_blocked{job="quorate", instance="b", type="workflow", kind="fulfil"}', values: "0x19 2x9 0x10" }
      - { series: 'quorate_runs_blocked{job="quorate", instance="a", type="actor", kind="Cart"}', values: "0x40" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateRunsBlocked"}', value: 1 }] }
      - { expr: *firing, eval_time: 20m, exp_samples: [{ labels: '{alertname="QuorateRunsBlocked"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateDiskSpace
    interval: 1m
    input_series:
      - { series: 'quorate_disk_free_ratio{job="quorate", instance="a"}', values: "0.21x9 0.19x20 0.21x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 16m, exp_samples: [{ labels: '{alertname="QuorateDiskSpace"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateMergesNeedRoom
    interval: 1m
    input_series:
      - { series: 'quorate_disk_missing_bytes{job="quorate", instance="a"}', values: "0x9 5000000x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateMergesNeedRoom"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateDiskFull
    interval: 1m
    input_series:
      - { series: 'quorate_disk_read_only{job="quorate", instance="a"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateDiskFull"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuoratePurgeFailing
    interval: 1m
    input_series:
      # Purges fail from the 10th minute on, and one succeeds in the 60th.
      - { series: 'quorate_purges_total{job="quorate", instance="a", outcome="failed"}', values: "0x9 1x9 2x60" }
      - { series: 'quorate_purges_total{job="quorate", instance="a", outcome="done"}', values: "0x59 1x20" }
    promql_expr_test:
      - { expr: *firing, eval_time: 39m, exp_samples: [] }
      - { expr: *firing, eval_time: 41m, exp_samples: [{ labels: '{alertname="QuoratePurgeFailing"}', value: 1 }] }
      - { expr: *firing, eval_time: 61m, exp_samples: [] }

  - name: QuorateOpenFiles
    interval: 1m
    input_series:
      - { series: 'process_max_fds{job="quorate", instance="a"}', values: "1024x50" }
      - { series: 'process_open_fds{job="quorate", instance="a"}', values: "600x9 900x20 600x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 16m, exp_samples: [{ labels: '{alertname="QuorateOpenFiles"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateClock
    interval: 1m
    input_series:
      - { series: 'quorate_clock_offset_seconds{job="quorate", instance="a"}', values: "0.1x9 -2x20 0.1x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateClock"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateBackupMissing
    interval: 1h
    input_series:
      - { series: 'quorate_build_info{job="quorate", instance="a", version="1"}', values: "1x40" }
      # A backup after an hour, a restart after eleven, and another backup after 29.
      - { series: 'quorate_backup_last_success_timestamp_seconds{job="quorate", instance="a"}', values: "0 3600x9 0x18 104400x5" }
    promql_expr_test:
      - { expr: *firing, eval_time: 26h, exp_samples: [] }
      - { expr: *firing, eval_time: 28h, exp_samples: [{ labels: '{alertname="QuorateBackupMissing"}', value: 1 }] }
      - { expr: *firing, eval_time: 31h, exp_samples: [] }

  - name: QuorateBackupFailing
    interval: 1m
    input_series:
      - { series: 'quorate_backup_failing{job="quorate", instance="a"}', values: "0x9 1x40 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 39m, exp_samples: [] }
      - { expr: *firing, eval_time: 41m, exp_samples: [{ labels: '{alertname="QuorateBackupFailing"}', value: 1 }] }
      - { expr: *firing, eval_time: 52m, exp_samples: [] }

  - name: QuorateInvariantBroken
    interval: 1m
    input_series:
      - { series: 'quorate_invariant_violations_total{job="quorate", instance="a", invariant="state_hash"}', values: "0x9 1x80" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateInvariantBroken"}', value: 1 }] }
      - { expr: *firing, eval_time: 80m, exp_samples: [] }

  - name: QuorateInvariantBroken
    interval: 1m
    input_series:
      - { series: 'quorate_entities_frozen{job="quorate", instance="a"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateInvariantBroken"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }

  - name: QuorateReplicaBarred
    interval: 1m
    input_series:
      - { series: 'quorate_replicas_barred{job="quorate", instance="a"}', values: "0x9 1x4 0x80" }
      - { series: 'quorate_replicas_refilled_total{job="quorate", instance="a"}', values: "0x14 1x80" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateReplicaBarred"}', value: 1 }] }
      - { expr: *firing, eval_time: 30m, exp_samples: [{ labels: '{alertname="QuorateReplicaBarred"}', value: 1 }] }
      - { expr: *firing, eval_time: 85m, exp_samples: [] }

  - name: QuorateReplicasDisputed
    interval: 1m
    input_series:
      - { series: 'quorate_replicas_disputed{job="quorate", instance="a"}', values: "0x9 1x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 10m, exp_samples: [] }
      - { expr: *firing, eval_time: 12m, exp_samples: [{ labels: '{alertname="QuorateReplicasDisputed"}', value: 1 }] }
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: QuorateSettingsDiffer
    interval: 1m
    input_series:
      - { series: 'quorate_settings_differing{job="quorate", instance="a"}', values: "0x9 3x20 0x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 14m, exp_samples: [] }
      - { expr: *firing, eval_time: 16m, exp_samples: [{ labels: '{alertname="QuorateSettingsDiffer"}', value: 1 }] }
      - { expr: *firing, eval_time: 32m, exp_samples: [] }

  - name: QuorateCertificateExpires
    interval: 1m
    input_series:
      - { series: 'quorate_tls_certificate_not_after_timestamp_seconds{job="quorate", instance="a"}', values: "2592600x20 9000000x10" }
    promql_expr_test:
      - { expr: *firing, eval_time: 9m, exp_samples: [] }
      - { expr: *firing, eval_time: 11m, exp_samples: [{ labels: '{alertname="QuorateCertificateExpires"}', value: 1 }] }
      - { expr: *firing, eval_time: 31m, exp_samples: [] }
