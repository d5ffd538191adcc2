package consumertest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/oncebox/oncebox/dedup/provider"
)

// Provider is a fake payment provider, or any HTTP service that deduplicates calls by idempotency key. Use
// [Provider.Transport] in the handler's client. It is safe for concurrent use.
type Provider struct {
	profile provider.Profile
	answer  http.Handler
	server  *httptest.Server

	mu    sync.Mutex // guards the rest, and serializes calls
	lives []*process // the processes whose faults apply to calls
	known map[string]*httptest.ResponseRecorder
	calls []Call
}

// Call is a request other than GET or HEAD that a [Provider] received.
type Call struct {
	// Key is the call's idempotency key, or empty.
	Key string
	// Effect reports whether the call took effect. It is false for a replayed call.
	Effect bool
}

// NewProvider starts a provider that runs until the test ends. profile specifies where requests carry their key.
// answer handles calls with an unknown key, and every GET and HEAD. A 2xx response counts as an effect and is
// replayed to later calls with that key, unless the profile's provider would forget it or never replays.
func NewProvider(t testing.TB, profile provider.Profile, answer http.Handler) *Provider {
	t.Helper()
	if err := profile.Validate(); err != nil {
		t.Fatalf("consumertest: provider: %v", err)
	}
	p := &Provider{profile: profile, answer: answer, known: make(map[string]*httptest.ResponseRecorder)}
	p.server = httptest.NewServer(http.HandlerFunc(p.serveHTTP))
	t.Cleanup(p.server.Close)
	return p
}

// Transport returns a transport that sends every request to p, whatever its host and even for https. Use it
// in an http.Client or a provider.TransportConfig.
func (p *Provider) Transport() *http.Transport {
	return &http.Transport{DialContext: p.dial, DialTLSContext: p.dial, DisableKeepAlives: true}
}

// Calls returns the calls so far, including replayed and failed ones.
func (p *Provider) Calls() []Call {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.calls)
}

// serve applies a process's faults to calls until end is called.
func (p *Provider) serve(life *process) (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lives = append(p.lives, life)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.lives = slices.DeleteFunc(p.lives, func(one *process) bool { return one == life })
	}
}

// has reports whether a current process has one of these faults. A process with faults always runs alone.
func (p *Provider) has(some ...Fault) bool {
	return slices.ContainsFunc(p.lives, func(life *process) bool { return life.has(some...) })
}

// dial connects to the provider, whatever the address.
func (p *Provider) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	p.mu.Lock()
	down := p.has(ProviderDown)
	p.mu.Unlock()
	if down {
		return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
	}
	var dialer net.Dialer
	return dialer.DialContext(ctx, "tcp", p.server.Listener.Addr().String())
}

func (p *Provider) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		p.answer.ServeHTTP(w, r)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return // the client has disconnected
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	told, again := p.call(r, keyOf(p.profile, r, body))
	maps.Copy(w.Header(), told.Header())
	if again && p.profile.ReplayHeader != "" {
		w.Header().Set(p.profile.ReplayHeader, "true")
	}
	w.WriteHeader(told.Code)
	_, _ = w.Write(told.Body.Bytes()) // as above
}

// call executes a call, replays it if its key is known, or aborts the connection.
func (p *Provider) call(r *http.Request, key string) (told *httptest.ResponseRecorder, known bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if slices.ContainsFunc(p.lives, func(life *process) bool { return life.dead.Load() }) {
		panic(http.ErrAbortHandler)
	}
	p.crash(CrashBeforeCall, Call{Key: key})
	told, known = p.known[key]
	if !known {
		told = httptest.NewRecorder()
		p.answer.ServeHTTP(told, r)
	}
	made := Call{Key: key, Effect: !known && told.Code < http.StatusMultipleChoices}
	if made.Effect && p.remembers(key) {
		p.known[key] = told
	}
	p.crash(CrashAfterCall, made)
	p.calls = append(p.calls, made)
	if p.has(LostAnswer) {
		panic(http.ErrAbortHandler)
	}
	return told, known
}

// crash ends the process that calls, if it is to die here.
func (p *Provider) crash(at Fault, made Call) {
	if !p.has(at) {
		return
	}
	p.calls = append(p.calls, made)
	for _, life := range p.lives {
		life.dead.Store(true)
	}
	panic(http.ErrAbortHandler)
}

// remembers reports whether the provider knows the key after its answer, which may be lost.
func (p *Provider) remembers(key string) bool {
	lost := p.has(LostAnswer, CrashAfterCall)
	return key != "" && p.profile.Replay != provider.NoReplay && (!lost || p.profile.RemembersErrors == provider.Yes)
}
