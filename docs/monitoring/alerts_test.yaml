# promtool tests for alerts.yaml. The job "over" exceeds a threshold, and "below" stays just under it.
# Each alert is quiet at first and fires later, for "over" only.

rule_files: [alerts.yaml]
evaluation_interval: 1m

tests:
  # Two hours at the usual rate, then three a second: six times as many, or twice.
  - name: OnceboxDuplicatesSpike, warn
    interval: 1m
    input_series:
      - {series: 'idempotency_duplicates_blocked_total{job="over", consumer="shop"}', values: '0+30x120 3780+180x60'}
      - {series: 'idempotency_duplicates_blocked_total{job="below", consumer="shop"}', values: '0+90x120 10980+180x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDuplicatesSpike", severity="warn", alertstate="firing"})', eval_time: 125m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDuplicatesSpike", severity="warn", alertstate="firing"})', eval_time: 145m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # One every five minutes.
  - name: OnceboxLockTimeouts, warn
    interval: 1m
    input_series:
      - {series: 'idempotency_lock_timeouts_total{job="over", consumer="shop"}', values: '0+0.25x120'}
      - {series: 'idempotency_lock_timeouts_total{job="below", consumer="shop"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLockTimeouts", severity="warn", alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLockTimeouts", severity="warn", alertstate="firing"})', eval_time: 25m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Six a minute, or four.
  - name: OnceboxLockTimeouts, page
    interval: 1m
    input_series:
      - {series: 'idempotency_lock_timeouts_total{job="over", consumer="shop"}', values: '0+6x120'}
      - {series: 'idempotency_lock_timeouts_total{job="below", consumer="shop"}', values: '0+4x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLockTimeouts", severity="page", alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLockTimeouts", severity="page", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Seven a minute are more than 0.1 a second, and five are not.
  - name: OnceboxKeysReused, warn
    interval: 1m
    input_series:
      - {series: 'idempotency_fingerprint_mismatches_total{job="over", consumer="shop"}', values: '0+7x120'}
      - {series: 'idempotency_fingerprint_mismatches_total{job="below", consumer="shop"}', values: '0+5x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysReused", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysReused", severity="warn", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # One is enough where money moves.
  - name: OnceboxKeysReused, page
    interval: 1m
    input_series:
      - {series: 'idempotency_fingerprint_mismatches_total{job="over", consumer="card-payments"}', values: '0x4 1x20'}
      - {series: 'idempotency_fingerprint_mismatches_total{job="below", consumer="card-payments"}', values: '0x24'}
      - {series: 'idempotency_fingerprint_mismatches_total{job="over", consumer="mail"}', values: '0x24'}
      - {series: 'idempotency_fingerprint_mismatches_total{job="below", consumer="mail"}', values: '0x4 1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysReused", severity="page", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysReused", severity="page", alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # All runs take 8 to 16 s of 30 s, or 4 to 8 s.
  - name: OnceboxHandlersSlow, warn
    interval: 1m
    input_series:
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="8"}', values: '0x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="8"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="16"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="16"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="+Inf"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="+Inf"}', values: '0+60x60'}
      - {series: 'oncebox_handler_timeout_seconds{job="over", consumer="shop"}', values: '30x60'}
      - {series: 'oncebox_handler_timeout_seconds{job="below", consumer="shop"}', values: '30x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxHandlersSlow", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxHandlersSlow", severity="warn", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # All runs take 16 to 32 s, or 8 to 16 s.
  - name: OnceboxHandlersSlow, page
    interval: 1m
    input_series:
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="8"}', values: '0x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="8"}', values: '0x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="16"}', values: '0x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="16"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="32"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="32"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="over", consumer="shop", le="+Inf"}', values: '0+60x60'}
      - {series: 'idempotency_processing_duration_seconds_bucket{job="below", consumer="shop", le="+Inf"}', values: '0+60x60'}
      - {series: 'oncebox_handler_timeout_seconds{job="over", consumer="shop"}', values: '30x60'}
      - {series: 'oncebox_handler_timeout_seconds{job="below", consumer="shop"}', values: '30x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxHandlersSlow", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxHandlersSlow", severity="page", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxKeysFlooded, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_flooded_total{job="over", consumer="shop"}', values: '0+1x120'}
      - {series: 'oncebox_flooded_total{job="below", consumer="shop"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysFlooded", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysFlooded", severity="warn", alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # One every ten minutes, or one in all.
  - name: OnceboxOrphansReclaimed, warn
    interval: 1m
    input_series:
      - {series: 'idempotency_orphan_reclaims_total{job="over", consumer="shop"}', values: '0+0.1x120'}
      - {series: 'idempotency_orphan_reclaims_total{job="below", consumer="shop"}', values: '0x2 1x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOrphansReclaimed", severity="warn", alertstate="firing"})', eval_time: 29m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOrphansReclaimed", severity="warn", alertstate="firing"})', eval_time: 45m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxDeadLettersGrowing, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_dead_letters_total{job="over", consumer="shop", class="permanent"}', values: '0+1x120'}
      - {series: 'oncebox_dead_letters_total{job="below", consumer="shop", class="permanent"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeadLettersGrowing", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeadLettersGrowing", severity="warn", alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Thirty in ten minutes, of two classes, or fifteen.
  - name: OnceboxDeadLettersGrowing, page
    interval: 1m
    input_series:
      - {series: 'oncebox_dead_letters_total{job="over", consumer="shop", class="permanent"}', values: '0+2x60'}
      - {series: 'oncebox_dead_letters_total{job="below", consumer="shop", class="permanent"}', values: '0+1x60'}
      - {series: 'oncebox_dead_letters_total{job="over", consumer="shop", class="exhausted"}', values: '0+1x60'}
      - {series: 'oncebox_dead_letters_total{job="below", consumer="shop", class="exhausted"}', values: '0+0.5x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeadLettersGrowing", severity="page", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeadLettersGrowing", severity="page", alertstate="firing"})', eval_time: 20m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Seventeen minutes, or fifteen.
  - name: OnceboxConsumerBehind, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_consumer_behind_seconds{job="over", consumer="shop"}', values: '1020x120'}
      - {series: 'oncebox_consumer_behind_seconds{job="below", consumer="shop"}', values: '900x120'}
      - {series: 'oncebox_consumer_report_age_seconds{job="over", consumer="shop"}', values: '30x120'}
      - {series: 'oncebox_consumer_report_age_seconds{job="below", consumer="shop"}', values: '30x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerBehind", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerBehind", severity="warn", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # A little more than six hours, in which it has got no message; and a consumer that was removed long ago.
  - name: OnceboxConsumerBehind, page
    interval: 1m
    input_series:
      - {series: 'oncebox_consumer_behind_seconds{job="over", consumer="shop"}', values: '21601x120'}
      - {series: 'oncebox_consumer_behind_seconds{job="below", consumer="shop"}', values: '90000x120'}
      - {series: 'oncebox_consumer_report_age_seconds{job="over", consumer="shop"}', values: '21601x120'}
      - {series: 'oncebox_needs_operator{job="over", rule="consumer_behind", of="shop"}', values: '1x120'}
      - {series: 'oncebox_consumer_report_age_seconds{job="below", consumer="shop"}', values: '604801x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerBehind", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerBehind", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Messages stop after an hour. One consumer has been busy until then, and the other has had a pause of 50 minutes.
  - name: OnceboxConsumerIdle, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_consumer_report_age_seconds{job="over", consumer="shop"}', values: '30x60 60+60x120'}
      - {series: 'oncebox_consumer_report_age_seconds{job="below", consumer="shop"}', values: '0+60x50 30x9 60+60x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerIdle", severity="warn", alertstate="firing"})', eval_time: 125m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerIdle", severity="warn", alertstate="firing"})', eval_time: 140m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # No process has had a message. One consumer has had some before a restart, and one is paused.
  - name: OnceboxConsumerIdle, from the start
    interval: 1m
    input_series:
      - {series: 'oncebox_deliveries_total{job="over", consumer="mails", outcome="handled"}', values: '0x70'}
      - {series: 'oncebox_deliveries_total{job="below", consumer="shop", outcome="handled"}', values: '0x70'}
      - {series: 'oncebox_consumer_report_age_seconds{job="below", consumer="shop"}', values: '0+60x70'}
      - {series: 'oncebox_deliveries_total{job="below", consumer="billing", outcome="handled"}', values: '0x70'}
      - {series: 'oncebox_needs_operator{job="below", rule="paused", of="billing"}', values: '1x70'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerIdle", severity="warn", alertstate="firing"})', eval_time: 55m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerIdle", severity="warn", alertstate="firing"})', eval_time: 65m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxReconciliationsPending, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_reconciliations_pending{job="over", consumer="shop"}', values: '1x120'}
      - {series: 'oncebox_reconciliations_pending{job="below", consumer="shop"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxReconciliationsPending", severity="warn", alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxReconciliationsPending", severity="warn", alertstate="firing"})', eval_time: 16m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxReconciliationsPending, page
    interval: 1m
    input_series:
      - {series: 'oncebox_reconciliations_pending{job="over", consumer="shop"}', values: '51x120'}
      - {series: 'oncebox_reconciliations_pending{job="below", consumer="shop"}', values: '50x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxReconciliationsPending", severity="page", alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxReconciliationsPending", severity="page", alertstate="firing"})', eval_time: 16m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxProviderWindowOver, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_provider_window_blocks_total{job="over", consumer="shop"}', values: '0x4 1x20'}
      - {series: 'oncebox_provider_window_blocks_total{job="below", consumer="shop"}', values: '0x24'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxProviderWindowOver", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxProviderWindowOver", severity="warn", alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Five within the hour, or two.
  - name: OnceboxLeasesLost, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_leases_lost_total{job="over", consumer="shop"}', values: '0x9 5x40'}
      - {series: 'oncebox_leases_lost_total{job="below", consumer="shop"}', values: '0x9 2x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLeasesLost", severity="warn", alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxLeasesLost", severity="warn", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Ten in a quarter of an hour, or four.
  - name: OnceboxCommitsUnknown, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_unknown_commits_total{job="over", consumer="shop"}', values: '0x9 10x40'}
      - {series: 'oncebox_unknown_commits_total{job="below", consumer="shop"}', values: '0x9 4x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCommitsUnknown", severity="warn", alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCommitsUnknown", severity="warn", alertstate="firing"})', eval_time: 18m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # What would have run again does not count.
  - name: OnceboxWouldBlock, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_observed_total{job="over", consumer="shop", verdict="replay"}', values: '0x5 3x40'}
      - {series: 'oncebox_observed_total{job="below", consumer="shop", verdict="replay"}', values: '0x45'}
      - {series: 'oncebox_observed_total{job="over", consumer="shop", verdict="retry"}', values: '0+9x40'}
      - {series: 'oncebox_observed_total{job="below", consumer="shop", verdict="retry"}', values: '0+9x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxWouldBlock", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxWouldBlock", severity="warn", alertstate="firing"})', eval_time: 10m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxOutboxBehind, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_oldest_age_seconds{job="over"}', values: '61x120'}
      - {series: 'oncebox_outbox_oldest_age_seconds{job="below"}', values: '60x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOutboxBehind", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOutboxBehind", severity="warn", alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxOutboxBehind, page
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_oldest_age_seconds{job="over"}', values: '0+60x120'}
      - {series: 'oncebox_outbox_oldest_age_seconds{job="below"}', values: '600x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOutboxBehind", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxOutboxBehind", severity="page", alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # No relay, or one that is slow.
  - name: OnceboxRelayMissing, page
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_relays{job="over"}', values: '0x120'}
      - {series: 'oncebox_outbox_relays{job="below"}', values: '1x120'}
      - {series: 'oncebox_outbox_oldest_age_seconds{job="over"}', values: '61x120'}
      - {series: 'oncebox_outbox_oldest_age_seconds{job="below"}', values: '61x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxRelayMissing", severity="page", alertstate="firing"})', eval_time: 1m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxRelayMissing", severity="page", alertstate="firing"})', eval_time: 4m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxBrokerAway, page
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_outage{job="over"}', values: '1x120'}
      - {series: 'oncebox_outbox_outage{job="below"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxBrokerAway", severity="page", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxBrokerAway", severity="page", alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxKeysHeldUp, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_held_keys{job="over"}', values: '1x120'}
      - {series: 'oncebox_outbox_held_keys{job="below"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldUp", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldUp", severity="warn", alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxMessagesDead, page
    interval: 1m
    input_series:
      - {series: 'oncebox_outbox_dead_messages{job="over"}', values: '1x120'}
      - {series: 'oncebox_outbox_dead_messages{job="below"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxMessagesDead", severity="page", alertstate="firing"})', eval_time: 0m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxMessagesDead", severity="page", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSagasParked, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_sagas_parked{job="over", saga="checkout"}', values: '1x120'}
      - {series: 'oncebox_sagas_parked{job="below", saga="checkout"}', values: '0x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagasParked", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagasParked", severity="warn", alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSagasParked, page
    interval: 1m
    input_series:
      - {series: 'oncebox_saga_parked_age_seconds{job="over", saga="checkout"}', values: '13800+60x20'}
      - {series: 'oncebox_saga_parked_age_seconds{job="below", saga="checkout"}', values: '14400x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagasParked", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagasParked", severity="page", alertstate="firing"})', eval_time: 11m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSagaRunnerMissing, page
    interval: 1m
    input_series:
      - {series: 'oncebox_saga_due_age_seconds{job="over", saga="checkout"}', values: '0+60x20'}
      - {series: 'oncebox_saga_due_age_seconds{job="below", saga="checkout"}', values: '60x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaRunnerMissing", severity="page", alertstate="firing"})', eval_time: 7m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaRunnerMissing", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # One process of two has lost the database, which the other reaches.
  - name: OnceboxStoreDown, page
    interval: 1m
    input_series:
      - {series: 'oncebox_store_up{job="over", instance="a"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="below", instance="a"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="over", instance="b"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="below", instance="b"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxStoreDown", severity="page", alertstate="firing"})', eval_time: 0m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxStoreDown", severity="page", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # It is silent if all processes have the fault.
  - name: OnceboxProcessCutOff, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_store_up{job="over", instance="a"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="over", instance="b"}', values: '1x20'}
      - {series: 'oncebox_outbox_outage{job="over", instance="b"}', values: '1x20'}
      - {series: 'oncebox_outbox_outage{job="over", instance="c"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="below", instance="a"}', values: '0x20'}
      - {series: 'oncebox_store_up{job="below", instance="b"}', values: '0x20'}
      - {series: 'oncebox_outbox_outage{job="below", instance="a"}', values: '1x20'}
      - {series: 'oncebox_outbox_outage{job="below", instance="b"}', values: '1x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxProcessCutOff", severity="warn", alertstate="firing"})', eval_time: 0m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxProcessCutOff", severity="warn", alertstate="firing"})', eval_time: 2m, exp_samples: [{labels: '{job="over"}', value: 2}]}

  # It is silent while some messages succeed, after a short outage, and beside OnceboxStoreDown.
  - name: OnceboxStoreRefusing, page
    interval: 1m
    input_series:
      - {series: 'oncebox_deliveries_total{job="over", consumer="shop", outcome="unavailable"}', values: '0+9x20'}
      - {series: 'oncebox_deliveries_total{job="over", consumer="shop", outcome="claimed"}', values: '50x20'}
      - {series: 'oncebox_store_up{job="over"}', values: '1x20'}
      - {series: 'oncebox_deliveries_total{job="below", consumer="shop", outcome="unavailable"}', values: '0+9x20'}
      - {series: 'oncebox_deliveries_total{job="below", consumer="shop", outcome="claimed"}', values: '50+1x20'}
      - {series: 'oncebox_deliveries_total{job="short", consumer="shop", outcome="unavailable"}', values: '0 9x19'}
      - {series: 'oncebox_deliveries_total{job="down", consumer="shop", outcome="unavailable"}', values: '0+9x20'}
      - {series: 'oncebox_store_up{job="down"}', values: '0x20'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxStoreRefusing", severity="page", alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxStoreRefusing", severity="page", alertstate="firing"})', eval_time: 7m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Tests begin at 1970: what was swept an hour ago, and what half an hour ago.
  - name: OnceboxCleanupStopped, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_sweep_last_success_timestamp_seconds{job="over", part="claims"}', values: '0x120'}
      - {series: 'oncebox_sweep_last_success_timestamp_seconds{job="below", part="claims"}', values: '0x60 3600x60'}
      - {series: 'oncebox_sweep_last_success_timestamp_seconds{job="unused", part="claims"}', values: '0x120'}
      - {series: 'oncebox_needs_operator{job="unused", rule="no_sweeper"}', values: '0x120'}
      - {series: 'oncebox_needs_operator{job="over", rule="no_sweeper", of="clean-up"}', values: '1x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCleanupStopped", severity="warn", alertstate="firing"})', eval_time: 70m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCleanupStopped", severity="warn", alertstate="firing"})', eval_time: 80m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Two days before 1970, and two hours less.
  - name: OnceboxCleanupStopped, page
    interval: 1m
    input_series:
      - {series: 'oncebox_sweep_last_success_timestamp_seconds{job="over", part="claims"}', values: '-172800x90'}
      - {series: 'oncebox_sweep_last_success_timestamp_seconds{job="below", part="claims"}', values: '-165600x90'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCleanupStopped", severity="page", alertstate="firing"})', eval_time: 59m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxCleanupStopped", severity="page", alertstate="firing"})', eval_time: 65m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSweeperFailing, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_sweep_failures{job="over"}', values: '3x120'}
      - {series: 'oncebox_sweep_failures{job="below"}', values: '2x120'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSweeperFailing", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSweeperFailing", severity="warn", alertstate="firing"})', eval_time: 6m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxTransactionOpen, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_oldest_transaction_seconds{job="over"}', values: '0+60x60'}
      - {series: 'oncebox_oldest_transaction_seconds{job="below"}', values: '1800x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxTransactionOpen", severity="warn", alertstate="firing"})', eval_time: 29m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxTransactionOpen", severity="warn", alertstate="firing"})', eval_time: 31m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxPoolExhausted, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_pool_wait_seconds_total{job="over", instance="a"}', values: '0+66x60'}
      - {series: 'oncebox_pool_wait_seconds_total{job="below", instance="a"}', values: '0+54x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxPoolExhausted", severity="warn", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxPoolExhausted", severity="warn", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxWebhooksRefused, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_webhook_requests_total{job="over", sender="stripe", status="401"}', values: '0+1x60'}
      - {series: 'oncebox_webhook_requests_total{job="below", sender="stripe", status="401"}', values: '0 1x59'}
      - {series: 'oncebox_webhook_requests_total{job="below", sender="stripe", status="200"}', values: '0+9x60'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxWebhooksRefused", severity="warn", alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxWebhooksRefused", severity="warn", alertstate="firing"})', eval_time: 17m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Metrics arrive for 15 minutes, then stop.
  - name: OnceboxSilent, page
    interval: 1m
    input_series:
      - {series: 'oncebox_store_up{job="over"}', values: '1x15'}
    promql_expr_test:
      - {expr: 'count(ALERTS{alertname="OnceboxSilent", severity="page", alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: 'count(ALERTS{alertname="OnceboxSilent", severity="page", alertstate="firing"})', eval_time: 30m, exp_samples: [{labels: '{}', value: 1}]}

  # A key that stays held, or one whose letter is soon redriven.
  - name: OnceboxKeysHeldByLetters, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_held_keys{job="over", consumer="shop"}', values: '1x30'}
      - {series: 'oncebox_held_keys{job="below", consumer="shop"}', values: '1x8 0x21'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldByLetters", severity="warn", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldByLetters", severity="warn", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # Messages pile up behind it.
  - name: OnceboxKeysHeldByLetters, page
    interval: 1m
    input_series:
      - {series: 'oncebox_held_messages{job="over", consumer="shop"}', values: '1001x30'}
      - {series: 'oncebox_held_messages{job="below", consumer="shop"}', values: '1000x30'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldByLetters", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxKeysHeldByLetters", severity="page", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # No process, or one with the longest PollEvery.
  - name: OnceboxDeferredUnretried, page
    interval: 1m
    input_series:
      - {series: 'oncebox_deferred_unretried_seconds{job="over", consumer="shop"}', values: '0+60x30'}
      - {series: 'oncebox_deferred_unretried_seconds{job="below", consumer="shop"}', values: '225x30'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeferredUnretried", severity="page", alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDeferredUnretried", severity="page", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  # A brake that nothing waits for is left alone.
  - name: OnceboxBraking, page
    interval: 1m
    input_series:
      - {series: 'oncebox_lanes_braking{job="over", consumer="shop"}', values: '1x30'}
      - {series: 'oncebox_deliveries_total{job="over", consumer="shop", outcome="failed"}', values: '32+60x30'}
      - {series: 'oncebox_lanes_braking{job="below", consumer="shop"}', values: '1x30'}
      - {series: 'oncebox_deliveries_total{job="below", consumer="shop", outcome="failed"}', values: '32x30'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxBraking", severity="page", alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxBraking", severity="page", alertstate="firing"})', eval_time: 15m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxJobNotRunning, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="job_hanging", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="job_hanging"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxJobNotRunning", severity="warn", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxJobNotRunning", severity="warn", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxMessagesLost, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="messages_lost", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="messages_lost"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxMessagesLost", severity="page", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxMessagesLost", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxRetentionNear, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="pause_retention", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="backlog_retention"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxRetentionNear", severity="page", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxRetentionNear", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxDatabaseGoneBack, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="gone_back", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="gone_back"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDatabaseGoneBack", severity="page", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxDatabaseGoneBack", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxEffectAfterUndoing, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="late_effects", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="late_effects"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxEffectAfterUndoing", severity="page", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxEffectAfterUndoing", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSagaAwaitsLetter, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="awaited_letters", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="awaited_letters"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaAwaitsLetter", severity="page", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaAwaitsLetter", severity="page", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxConsumerDown, page
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="consumer_no_process", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="consumer_no_process"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerDown", severity="page", alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxConsumerDown", severity="page", alertstate="firing"})', eval_time: 16m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxSagaTimeouts, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="saga_timeouts", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="saga_timeouts"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaTimeouts", severity="warn", alertstate="firing"})', eval_time: 10m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxSagaTimeouts", severity="warn", alertstate="firing"})', eval_time: 12m, exp_samples: [{labels: '{job="over"}', value: 1}]}

  - name: OnceboxNeedsOperator, warn
    interval: 1m
    input_series:
      - {series: 'oncebox_needs_operator{job="over", rule="dead_letters", of="shop"}', values: '0x9 1x30'}
      - {series: 'oncebox_needs_operator{job="below", rule="dead_letters"}', values: '0x40'}
      - {series: 'oncebox_needs_operator{job="below", rule="job_hanging", of="shop"}', values: '1x40'}
    promql_expr_test:
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxNeedsOperator", severity="warn", alertstate="firing"})', eval_time: 24m, exp_samples: []}
      - {expr: 'count by (job) (ALERTS{alertname="OnceboxNeedsOperator", severity="warn", alertstate="firing"})', eval_time: 26m, exp_samples: [{labels: '{job="over"}', value: 1}]}
