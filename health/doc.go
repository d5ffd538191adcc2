// Package health is for programs that run without a service, which has its own probes. It serves liveness and readiness
// probes, and reports what needs an operator's attention.
//
//	h, err := health.New(st, health.Config{})
//	mux.HandleFunc("/live", h.Live)       // the process answers
//	mux.HandleFunc("/ready", h.Ready)     // its store does too, and has its tables: 200 or 503
//	mux.HandleFunc("/health", h.Details)  // as JSON, with what is degraded
//
// A degraded system stays ready unless [Config.Unready] lists the trouble: taking every process out of service does
// not help a relay that is behind. Live never queries the store, so a database failure does not restart processes.
//
// A busy process stays ready too. If all connections of the pool are in use, a pgx store opens an extra one for the
// probe. A database/sql store cannot, and is assumed healthy for a minute after its last successful probe.
//
// Responses contain consumer names, ages and counts, but no message contents or error texts. Results are cached for a
// few seconds, so frequent probes are cheap.
package health
