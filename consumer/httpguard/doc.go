// Package httpguard is for programs with HTTP endpoints whose clients retry. It makes an HTTP endpoint take effect once per
// Idempotency-Key, and replays the first response to retries.
//
//	guard, err := httpguard.New(st, httpguard.Config{
//		Name:     "charges",
//		Scope:    func(r *http.Request) (string, error) { return accountOf(r) },
//		Recovery: consumer.SafeToRepeat(23 * time.Hour),
//	})
//	mux.Handle("POST /charges", guard.Middleware(charge))
//	mux.HandleFunc("GET /charges/answer", guard.Lookup)
//
// That guard holds a lease, so its handler may call other services. If the handler only writes to your database, use
// [NewTransactional]: it needs one commit, and has no unknown outcomes.
//
// # What happens to a request
//
//	request ─► key ─► body ─► record ──new──► handler ─► settled ─► the handler's answer
//	            │       │        │               │           │
//	         missing,   too      │             panics,    store down,
//	         weak     large      │              5xx       lease lost ────► 503, 409
//	            ▼       ▼        │               ▼
//	           400     413       │       the recovery path decides next time
//	                             │
//	                             └─held─► completed, refused permanently: the stored answer
//	                                      in progress: waits for its answer, 409 after BusyHold
//	                                      outcome unknown: 409 · other request: 422
//	                                      past its retention: 410
//
// The guard's own responses are application/problem+json with a stable member "code"; docs/http.md lists the codes.
//
// # Guarantees
//
//   - The handler runs once per scope and key. It runs again only if it reported that it had no effect, or if
//     [Config.Recovery] or [Config.Expired] allows it.
//   - A client never receives a complete success or final refusal from the handler unless it has been recorded.
//   - A stored response is replayed byte for byte: the status, the body, and the headers that the handler set,
//     except for cookies, credentials, Date and hop-by-hop headers.
//   - A 307 or 308 does not use up the key: the request that follows it takes effect once too.
//   - If the client disconnects, the handler continues, and a retry gets its response.
//   - The guard's own responses never reveal a key, a fingerprint or a stored response.
//
// # Not promised
//
//   - Streaming of any response: it is buffered until the handler returns. Flush sends only server-sent events and
//     lines of JSON, whose end is held back. If a response is too large to store, the first client gets all of it
//     and duplicates get only the status.
//   - Hijacked connections: in a guarded request, Hijack fails with [net/http.ErrNotSupported], except in Observe mode.
//   - A dialogue within one request: the handler starts when the whole body has arrived.
//
// Middleware has the standard signature, so it works with net/http, chi, gin and echo. Put middleware that concerns
// one connection or attempt, such as compression, CORS and request IDs, outside it.
package httpguard
