// Package metrics is for programs that run without a service, which has its own metrics. It exports Prometheus metrics for
// oncebox's activity and the state of its store.
//
//	m, err := metrics.New(metrics.Config{Registerer: registry})
//
//	consumer.Config{OnEvent: m.Consumer, …}             // and LeasedConfig, webhook.Config, httpguard.Config
//	webhook.Config{OnAnswer: m.Webhook, …}
//	httpguard.Config{OnAnswer: m.Request, …}
//	outbox.RelayConfig{OnEvent: m.Outbox, …}
//	saga.RunnerConfig{OnEvent: m.Saga, …}
//	consumer.SweeperConfig{OnEvent: m.Sweeper, …}
//
//	err = m.Pool(pool)                                  // how long handlers wait for a connection
//	err = m.WatchStore(st, metrics.StoreConfig{})       // what is stuck, across all processes
//
// Event metrics describe this process. Store metrics describe the whole database: dead letters, unknown outcomes, and
// the lag of consumers and relays. One process is enough to watch the store; if several do, aggregate with max, not
// sum.
//
// Labels contain configured names and fixed values, never a key, scope, user or ID. Handler histograms carry exemplars
// for sampled traces, which are exposed only in the OpenMetrics format.
//
// # Core metrics
//
// Generic names of idempotency metrics, and their names here:
//
//	idempotency.duplicates_blocked          idempotency_duplicates_blocked_total
//	idempotency.lock_timeouts               idempotency_lock_timeouts_total
//	idempotency.fingerprint_mismatches      idempotency_fingerprint_mismatches_total
//	idempotency.store_size                  idempotency_store_size, by table
//	idempotency.processing_duration_ms      idempotency_processing_duration_seconds
//	idempotency.keys_created_per_user       idempotency_keys_created_total, for all users, to bound the number
//	                                        of series. Keys over a user's limit are refused, and counted
//	                                        in oncebox_flooded_total
//	idempotency.orphan_reclaims             idempotency_orphan_reclaims_total
package metrics
