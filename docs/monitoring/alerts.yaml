# Prometheus alerts for oncebox. Load this file with rule_files; alerts_test.yaml tests it.
#
# severity: page needs an operator now, warn can wait until morning.
#
# Several processes report on the same store, so expressions drop the labels that differ between
# processes: instance and pod. If you have other such labels, add them to each "without". Ages are
# in seconds: 5 * 60 is five minutes.

groups:
  - name: oncebox-baseline
    rules:
      - record: oncebox:duplicates_blocked:rate5m
        expr: sum without (instance, pod) (rate(idempotency_duplicates_blocked_total[5m]))
      - record: oncebox:consumer_pause:seconds # a time without messages that has just ended
        expr: >-
          max without (instance, pod) (max_over_time(oncebox_consumer_report_age_seconds[10m]))
          and min without (instance, pod) (oncebox_consumer_report_age_seconds) < 300

  - name: oncebox-consumers
    rules:
      - alert: OnceboxDuplicatesSpike
        expr: >-
          oncebox:duplicates_blocked:rate5m > 1
          and oncebox:duplicates_blocked:rate5m > 3 * avg_over_time(oncebox:duplicates_blocked:rate5m[1d])
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} receives {{ $value | printf "%.1f" }} duplicates a second, over three times the usual rate'
          description: 'All were blocked. Check `oncebox top` for a replay, then look for a producer that publishes twice or a subscriber that acks too late.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#duplicates

      - alert: OnceboxLockTimeouts
        expr: sum without (instance, pod) (increase(idempotency_lock_timeouts_total[5m])) > 0
        for: 15m
        labels: {severity: warn}
        annotations: &lockTimeouts
          summary: '{{ $value | printf "%.0f" }} deliveries to {{ $labels.consumer }} timed out in 5 minutes, waiting for an intent that another delivery holds'
          description: 'A handler hangs or has died. `oncebox records list --status processing` shows held records. Check with the provider before you release one.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#stuck-records
      - alert: OnceboxLockTimeouts
        expr: sum without (instance, pod) (increase(idempotency_lock_timeouts_total[5m])) > 25
        for: 5m
        labels: {severity: page}
        annotations: *lockTimeouts

      - alert: OnceboxKeysReused
        expr: sum without (instance, pod) (rate(idempotency_fingerprint_mismatches_total[5m])) > 0.1
        for: 10m
        labels: {severity: warn}
        annotations: &keysReused
          summary: '{{ $labels.consumer }} receives keys that were already used with different content'
          description: 'These messages were dead-lettered, not handled. List them with `oncebox dead list --class key_reused`, and find the producer that reuses keys.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#reused-keys
      - alert: OnceboxKeysReused # one is enough where money moves: put the names of those consumers here
        expr: sum without (instance, pod) (increase(idempotency_fingerprint_mismatches_total{consumer=~"(?i).*(pay|charge|refund|transfer).*"}[10m])) > 0
        labels: {severity: page}
        annotations: *keysReused

      - alert: OnceboxHandlersSlow
        expr: >-
          histogram_quantile(0.99, sum without (instance, pod) (rate(idempotency_processing_duration_seconds_bucket[5m])))
          > 0.5 * max without (instance, pod) (oncebox_handler_timeout_seconds)
        for: 10m
        labels: {severity: warn}
        annotations: &handlersSlow
          summary: 'The 99th percentile of the run time of {{ $labels.consumer }} is {{ $value | humanizeDuration }}, close to its timeout'
          description: 'Runs that time out are cancelled and retried. Find what the handler waits for; `oncebox doctor` checks HandlerTimeout and Lease.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#slow-handlers
      - alert: OnceboxHandlersSlow
        expr: >-
          histogram_quantile(0.99, sum without (instance, pod) (rate(idempotency_processing_duration_seconds_bucket[5m])))
          > 0.8 * max without (instance, pod) (oncebox_handler_timeout_seconds)
        for: 10m
        labels: {severity: page}
        annotations: *handlersSlow

      - alert: OnceboxKeysFlooded
        expr: sum without (instance, pod) (increase(oncebox_flooded_total[5m])) > 0
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: 'A scope uses too many new keys: {{ $labels.consumer }} refused {{ $value | printf "%.0f" }} in 5 minutes'
          description: '`oncebox keys flooding` names the scope. Block that client, or raise NewKeys if the load is legitimate.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#key-flooding

      - alert: OnceboxOrphansReclaimed
        expr: sum without (instance, pod) (increase(idempotency_orphan_reclaims_total[10m])) > 0
        for: 30m
        labels: {severity: warn}
        annotations:
          summary: 'Processes of {{ $labels.consumer }} keep dying with leases held: {{ $value | printf "%.0f" }} intents were taken over in 10 minutes'
          description: 'Look for crashes, out-of-memory kills and deployments that never finish. `oncebox stuck` lists what is left.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#stuck-records

      - alert: OnceboxDeadLettersGrowing
        expr: sum without (instance, pod, class) (increase(oncebox_dead_letters_total[10m])) > 0
        for: 5m
        labels: {severity: warn}
        annotations: &deadLetters
          summary: '{{ $labels.consumer }} dead-lettered {{ $value | printf "%.0f" }} messages in 10 minutes'
          description: '`oncebox dead causes` shows the errors and what a redrive would do. Fix the cause, then run `oncebox dead redrive`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#dead-letters
      - alert: OnceboxDeadLettersGrowing
        expr: sum without (instance, pod, class) (increase(oncebox_dead_letters_total[10m])) > 20
        for: 5m
        labels: {severity: page}
        annotations: *deadLetters

      - alert: OnceboxKeysHeldByLetters
        expr: max without (instance, pod) (oncebox_held_keys) > 0
        for: 10m
        labels: {severity: warn}
        annotations: &heldKeys
          summary: 'Dead letters of {{ $labels.consumer }} hold their ordering keys, so later messages of those keys wait'
          description: '`oncebox dead list --holding` shows how many wait behind each. Fix the cause and redrive the letter, or drop it.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#held-keys
      - alert: OnceboxKeysHeldByLetters
        expr: max without (instance, pod) (oncebox_held_messages) > 1000
        for: 10m
        labels: {severity: page}
        annotations: *heldKeys

      - alert: OnceboxDeferredUnretried
        expr: max without (instance, pod) (oncebox_deferred_unretried_seconds) > 5 * 60
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'Deferred messages of {{ $labels.consumer }} are due, and no process has retried them for {{ $value | humanizeDuration }}'
          description: 'The database has their only copy; `oncebox top` shows how many. Start a process in which this consumer defers their topic.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#deferred-messages

      - alert: OnceboxBraking
        expr: >-
          max without (instance, pod) (oncebox_lanes_braking) > 0
          and sum without (instance, pod, outcome) (increase(oncebox_deliveries_total[5m])) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'All messages of a subscription of {{ $labels.consumer }} fail, so only few are tried'
          description: 'Its log and `oncebox deferred list` have the error. Fix what the handler needs: the first success ends the brake.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#all-messages-fail

      - alert: OnceboxConsumerBehind
        expr: >-
          max without (instance, pod) (oncebox_consumer_behind_seconds) > 15 * 60
          and (max without (instance, pod) (oncebox_consumer_report_age_seconds) < 300
          or max without (instance, pod, rule, of) (label_replace(oncebox_needs_operator{rule="consumer_behind"}, "consumer", "$1", "of", "(.*)")) > 0)
        for: 10m
        labels: {severity: warn}
        annotations: &consumerBehind
          summary: '{{ $labels.consumer }} has yet to finish messages that are {{ $value | humanizeDuration }} old'
          description: 'Start more processes, or find the bottleneck with `oncebox top`. Tables grow meanwhile, because the sweeper keeps the claims that the backlog needs.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#consumer-behind
      - alert: OnceboxConsumerBehind
        expr: >-
          max without (instance, pod) (oncebox_consumer_behind_seconds) > 6 * 3600
          and (max without (instance, pod) (oncebox_consumer_report_age_seconds) < 300
          or max without (instance, pod, rule, of) (label_replace(oncebox_needs_operator{rule="consumer_behind"}, "consumer", "$1", "of", "(.*)")) > 0)
        for: 10m
        labels: {severity: page}
        annotations: *consumerBehind

      - alert: OnceboxConsumerIdle # eight days hold the last weekend; the second part is for one that has never had a message
        expr: >-
          (min without (instance, pod) (oncebox_consumer_report_age_seconds) > 2 * clamp_min(max_over_time(oncebox:consumer_pause:seconds[8d]), 300)
          or (sum without (instance, pod, outcome) (oncebox_deliveries_total) == 0 unless on (consumer) oncebox_consumer_report_age_seconds))
          unless on (consumer) label_replace(oncebox_needs_operator{rule="paused"} > 0, "consumer", "$1", "of", "(.*)")
        for: 1h
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} has received nothing for much longer than usual, or has never received anything'
          description: '`oncebox top` shows when it was last seen. Check that it runs, its topic and its backlog at the broker, and then its producer. If it was removed on purpose, run `oncebox consumers retire {{ $labels.consumer }}`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#consumer-behind

      - alert: OnceboxReconciliationsPending
        expr: max without (instance, pod) (oncebox_reconciliations_pending) > 0
        for: 15m
        labels: {severity: warn}
        annotations: &reconciliations
          summary: 'Intents of {{ $labels.consumer }} with an unknown outcome: {{ $value }}'
          description: 'List them with `oncebox records list`. Search the provider for the keys from `oncebox records show --provider-keys`, then run `oncebox records complete` or `fail`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#unknown-outcomes
      - alert: OnceboxReconciliationsPending
        expr: max without (instance, pod) (oncebox_reconciliations_pending) > 50
        for: 15m
        labels: {severity: page}
        annotations: *reconciliations

      - alert: OnceboxProviderWindowOver
        expr: sum without (instance, pod) (increase(oncebox_provider_window_blocks_total[15m])) > 0
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} did not repeat a call, because the provider may have forgotten its key'
          description: 'A second call could charge twice. `oncebox reconcile` compares these intents with an export from the provider.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#provider-window-expired

      - alert: OnceboxLeasesLost
        expr: sum without (instance, pod) (increase(oncebox_leases_lost_total[1h])) > 3
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} discarded {{ $value | printf "%.0f" }} results in an hour, because another process had taken over'
          description: 'Processes freeze or lose the database for longer than the lease. Run `oncebox doctor`, and reconcile with the provider, which both processes may have called.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#lost-leases

      - alert: OnceboxCommitsUnknown
        expr: sum without (instance, pod) (increase(oncebox_unknown_commits_total[15m])) > 5
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} got no answer to {{ $value | printf "%.0f" }} COMMITs in 15 minutes'
          description: 'Each redelivery checks its claim, so nothing is repeated or lost. Look for a failover or a proxy that cuts connections, and run `oncebox doctor`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#database-unavailable

      - alert: OnceboxWouldBlock
        expr: sum without (instance, pod) (increase(oncebox_observed_total{verdict=~"replay|key_reused|failed|expired|invalid_key"}[1h])) > 0
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.consumer }} is in observe mode; Enforce would have blocked {{ $value | printf "%.0f" }} messages in an hour ({{ $labels.verdict }})'
          description: 'Their effects were repeated. Check that they are duplicates, then switch to Enforce when `oncebox top` shows no backlog.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#duplicates-in-observe-mode

  - name: oncebox-outbox
    rules:
      - alert: OnceboxOutboxBehind
        expr: max without (instance, pod) (oncebox_outbox_oldest_age_seconds) > 1 * 60
        for: 5m
        labels: {severity: warn}
        annotations: &outboxBehind
          summary: 'The oldest message in the outbox has waited for {{ $value | humanizeDuration }}'
          description: '`oncebox outbox status` shows the relay and the backlog of each bucket.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#relay-behind
      - alert: OnceboxOutboxBehind
        expr: max without (instance, pod) (oncebox_outbox_oldest_age_seconds) > 10 * 60
        labels: {severity: page}
        annotations: *outboxBehind

      - alert: OnceboxRelayMissing
        expr: >-
          max without (instance, pod) (oncebox_outbox_relays) == 0
          and max without (instance, pod) (oncebox_outbox_oldest_age_seconds) > 0
        for: 3m
        labels: {severity: page}
        annotations:
          summary: 'No relay is running, and messages are waiting in the outbox'
          description: 'Start the program that runs outbox.Relay. It publishes the backlog in order; watch it with `oncebox outbox status`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#relay-behind

      - alert: OnceboxBrokerAway
        expr: max without (instance, pod) (oncebox_outbox_outage) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'A relay cannot reach its broker, or the broker or a topic refuses all messages'
          description: 'Fix the cause that the relay logs, and it resumes. Nothing is lost and no attempts are used up. `oncebox outbox status` shows the backlog.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#relay-behind

      - alert: OnceboxKeysHeldUp
        expr: max without (instance, pod) (oncebox_outbox_held_keys) > 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: 'Ordering keys blocked by a parked message: {{ $value }}'
          description: '`oncebox outbox parked` shows the error. The relay keeps retrying; `oncebox outbox retry` retries now.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#parked-messages

      - alert: OnceboxMessagesDead
        expr: max without (instance, pod) (oncebox_outbox_dead_messages) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Dead outbox messages are blocking their ordering keys: {{ $value }}'
          description: '`oncebox outbox parked` shows the error. Fix it and run `oncebox outbox retry`, or `skip` the message, which leaves a gap.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#parked-messages

  - name: oncebox-sagas
    rules:
      - alert: OnceboxSagasParked
        expr: max without (instance, pod) (oncebox_sagas_parked) > 0
        for: 10m
        labels: {severity: warn}
        annotations:
          summary: 'Parked instances of {{ $labels.saga }}: {{ $value }}'
          description: &sagas '`oncebox saga list {{ $labels.saga }} --reasons` shows the step and the reason. Fix the cause, then run `oncebox saga retry`.'
          runbook_url: &sagasURL https://github.com/oncebox/oncebox/blob/main/docs/operations.md#parked-sagas
      - alert: OnceboxSagasParked
        expr: max without (instance, pod) (oncebox_saga_parked_age_seconds) > 4 * 3600
        labels: {severity: page}
        annotations:
          summary: 'An instance of {{ $labels.saga }} has been parked for {{ $value | humanizeDuration }}'
          description: *sagas
          runbook_url: *sagasURL
      - alert: OnceboxSagaRunnerMissing
        expr: max without (instance, pod) (oncebox_saga_due_age_seconds) > 1 * 60
        for: 6m
        labels: {severity: page}
        annotations:
          summary: 'No runner takes instances of {{ $labels.saga }}; the oldest has waited for {{ $value | humanizeDuration }}'
          description: '`oncebox saga list {{ $labels.saga }} --live` shows their VERSION, which may be one that was rolled back. Start a saga.Runner of that version, or more if one is running.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#sagas-without-a-runner

  # oncebox_needs_operator is what `oncebox stuck` lists. Its other rules have alerts of their own.
  - name: oncebox-rules
    rules:
      - alert: OnceboxJobNotRunning
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"job_failed|job_hanging|job_no_process|job_retrying"}) > 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: 'Job {{ $labels.of }} does not run as it should: {{ $labels.rule }}'
          description: '`oncebox stuck` says since when, and `oncebox top` on which host. If the job was removed on purpose, run `oncebox jobs retire {{ $labels.of }}`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#jobs

      - alert: OnceboxMessagesLost
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"messages_lost"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The broker has deleted messages that {{ $labels.of }} had not read'
          description: '`oncebox stuck` says how many. Have their producer send them again, then run `oncebox consumers acknowledge {{ $labels.of }}`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#lost-messages

      - alert: OnceboxRetentionNear
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"backlog_retention|pause_retention"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The backlog of {{ $labels.of }} is past half of what the broker keeps'
          description: '`oncebox stuck` says how much is left. Start or resume the consumer, give it more processes, or raise the retention.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#lost-messages

      - alert: OnceboxDatabaseGoneBack
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"failover_loss|gone_back"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'The database of {{ $labels.job }} seems to have lost writes'
          description: 'Payments wait for an operator. `oncebox stuck` shows the sign.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#restores

      - alert: OnceboxEffectAfterUndoing
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"late_effects"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'A step of a saga has taken effect after it was undone: see the letters of {{ $labels.of }}'
          description: 'A payment or a reservation may stand for an order that was rolled back. `oncebox dead list --forecast undone` lists the letters.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#effects-after-undoing

      - alert: OnceboxSagaAwaitsLetter
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"awaited_letters"}) > 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'Sagas will turn back, since their commands are dead letters of {{ $labels.of }}'
          description: 'Paid orders may then be refunded. `oncebox dead causes` says when, and prints the next command.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#dead-letters

      - alert: OnceboxConsumerDown
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"consumer_no_process"}) > 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'No process runs the consumer {{ $labels.of }}'
          description: 'Its messages wait. Start its service. If it was removed on purpose, run `oncebox consumers retire {{ $labels.of }}`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#processes-that-cannot-work

      - alert: OnceboxSagaTimeouts
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"saga_timeouts"}) > 0
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: 'More steps of the saga {{ $labels.of }} time out than before'
          description: 'A receiver of its commands may be down or behind. `oncebox consumers` shows those of each database.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#sagas-past-their-timeout

      - alert: OnceboxNeedsOperator
        expr: max without (instance, pod) (oncebox_needs_operator{rule=~"dead_letters|deferred_behind|deferred_long|failed_over|paid_unbooked|parked_messages|paused|pause_ignored|pause_window|process_cut_off|restore_open|sagas_overdue|stale_entities|wrong_clock|stream_unread"}) > 0
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.of }} needs an operator: {{ $labels.rule }}'
          description: '`oncebox stuck` says what is wrong, and names the next command.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#what-needs-an-operator

  - name: oncebox-store
    rules:
      - alert: OnceboxStoreDown
        expr: max without (instance, pod) (oncebox_store_up) == 0
        for: 1m
        labels: {severity: page}
        annotations:
          summary: 'No process can reach the database'
          description: 'Messages wait at the broker and are not lost. Bring the database back; `oncebox doctor` checks the connection.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#database-unavailable

      - alert: OnceboxProcessCutOff
        expr: >-
          (oncebox_store_up == 0 and ignoring (instance, pod) max without (instance, pod) (oncebox_store_up) == 1)
          or (oncebox_outbox_outage > 0 and ignoring (instance, pod) min without (instance, pod) (oncebox_outbox_outage) == 0)
        for: 1m
        labels: {severity: warn}
        annotations:
          summary: '{{ $labels.instance }} cannot reach the database or the broker, and other processes can'
          description: 'The others do its work. Its log names the server, and `oncebox stuck` the process. Mend its network, or replace it.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#processes-that-cannot-work

      - alert: OnceboxStoreRefusing
        expr: >-
          sum without (instance, pod, outcome) (increase(oncebox_deliveries_total{outcome="unavailable"}[3m])) > 0
          unless sum without (instance, pod, outcome) (increase(oncebox_deliveries_total{outcome="claimed"}[3m])) > 0
          unless ignoring (consumer) max without (instance, pod) (oncebox_store_up) == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'The database answers, but takes no message of {{ $labels.consumer }}'
          description: 'Messages wait at the broker and are not lost. It may be full, read-only or short of replicas: see the log, and `oncebox doctor`.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#database-unavailable

      - alert: OnceboxSilent
        expr: absent(oncebox_store_up)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: 'No process reports on the store, so other alerts cannot fire'
          description: 'Check that the services are running and that Prometheus scrapes them. `oncebox top` reads the database directly.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#no-metrics

      - alert: OnceboxCleanupStopped # "unless" spares a store that is new, or has no consumer
        expr: >-
          time() - max without (instance, pod) (oncebox_sweep_last_success_timestamp_seconds) > 1 * 3600
          unless (max without (instance, pod) (oncebox_sweep_last_success_timestamp_seconds) == 0
          and ignoring (part) max without (instance, pod, rule, of) (oncebox_needs_operator{rule="no_sweeper"}) == 0)
        for: 15m
        labels: {severity: warn}
        annotations: &cleanup
          summary: 'Not swept for over an hour: {{ $labels.part }}'
          description: 'Start a program with a consumer.Sweeper, or run `oncebox sweep`, which shows any error.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#clean-up
      - alert: OnceboxCleanupStopped
        expr: >-
          time() - max without (instance, pod) (oncebox_sweep_last_success_timestamp_seconds) > 2 * 24 * 3600
          unless (max without (instance, pod) (oncebox_sweep_last_success_timestamp_seconds) == 0
          and ignoring (part) max without (instance, pod, rule, of) (oncebox_needs_operator{rule="no_sweeper"}) == 0)
        for: 1h
        labels: {severity: page}
        annotations: *cleanup

      - alert: OnceboxSweeperFailing
        expr: max without (instance, pod) (oncebox_sweep_failures) >= 3
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: 'The sweeper has failed {{ $value }} times in a row'
          description: '`oncebox sweep` shows the error. Tables grow until it is fixed.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#clean-up

      - alert: OnceboxTransactionOpen
        expr: max without (instance, pod) (oncebox_oldest_transaction_seconds) > 30 * 60
        labels: {severity: warn}
        annotations:
          summary: 'A transaction has been open for {{ $value | humanizeDuration }}'
          description: 'It stops vacuum from freeing space. Find it in pg_stat_activity, or after an hour with `oncebox doctor`. If it is abandoned, end it with pg_terminate_backend.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#long-transactions

      - alert: OnceboxPoolExhausted
        expr: rate(oncebox_pool_wait_seconds_total[5m]) > 1
        for: 5m
        labels: {severity: warn}
        annotations:
          summary: 'On average {{ $value | printf "%.0f" }} messages are waiting for a database connection in {{ $labels.instance }}'
          description: 'Their ack deadline is running. Enlarge the pool or lower the concurrency; `oncebox doctor` compares the two.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#pool-exhausted

      - alert: OnceboxWebhooksRefused
        expr: sum without (instance, pod) (increase(oncebox_webhook_requests_total{status=~"401|413"}[15m])) > 0
        for: 15m
        labels: {severity: warn}
        annotations:
          summary: 'Webhooks of {{ $labels.sender }} are refused with status {{ $labels.status }}'
          description: 'Their events are lost when the sender gives up. For 401, check the secret and the clock. For 413, raise MaxBodyBytes. `oncebox story` shows whether an event has arrived since.'
          runbook_url: https://github.com/oncebox/oncebox/blob/main/docs/operations.md#refused-webhooks
