package provider_test

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
)

// ledger keeps calls in memory, as a store does in a table.
type ledger struct {
	mu      sync.Mutex // guards the rest
	calls   map[string]provider.Entry
	opened  []provider.Call
	keys    []string // as they were handed out
	ended   []provider.Outcome
	ahead   time.Duration
	failure error // of Open
}

func newLedger() *ledger { return &ledger{calls: make(map[string]provider.Entry)} }

func (l *ledger) Open(_ context.Context, call provider.Call) (string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.failure != nil {
		return "", l.failure
	}
	made, err := l.calls[call.String()].Open(call, time.Now().Add(l.ahead))
	if err != nil {
		return "", err
	}
	l.calls[call.String()] = made
	l.opened, l.keys = append(l.opened, call), append(l.keys, made.Key)
	return made.Key, nil
}

func (l *ledger) Close(ctx context.Context, call provider.Call, outcome provider.Outcome) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls[call.String()] = l.calls[call.String()].Close(outcome)
	l.ended = append(l.ended, outcome)
	return nil
}

func (l *ledger) Entry(_ context.Context, call provider.Call) (provider.Entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls[call.String()], nil
}

func (l *ledger) Entries(_ context.Context, name, step string) (map[string]provider.Entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries := make(map[string]provider.Entry)
	for call, made := range l.calls {
		if operation, is := strings.CutPrefix(call, provider.Call{Provider: name, Step: step}.String()); is && !strings.Contains(operation, ": ") {
			entries[operation] = made
		}
	}
	return entries, nil
}

func (l *ledger) last() provider.Outcome {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.ended) == 0 {
		return ""
	}
	return l.ended[len(l.ended)-1]
}

// bed is a provider, a client for it, and the ledger between them.
type bed struct {
	fake   *fakeprovider.Server
	ledger *ledger
	client *http.Client
	path   string
}

func setup(t *testing.T, profile provider.Profile, config provider.TransportConfig) *bed {
	t.Helper()
	fake, err := fakeprovider.Start(profile, fakeprovider.Config{})
	require.NoError(t, err)
	t.Cleanup(fake.Close)
	if config.Base == nil {
		base := &http.Transport{}
		t.Cleanup(base.CloseIdleConnections)
		config.Base = base
	}
	transport, err := provider.NewTransport(profile, config)
	require.NoError(t, err)
	return &bed{fake, newLedger(), &http.Client{Transport: transport}, fakeprovider.Paths(profile.Name)[0]}
}

// run is the context of one more run of the handler for order-1.
func (b *bed) run(t *testing.T) context.Context {
	t.Helper()
	return provider.WithIntent(t.Context(), intent(b.ledger))
}

func intent(kept provider.Ledger) provider.Intent {
	return provider.Intent{
		Consumer: "billing", Key: dedup.Key{Scope: "tenant-1", ID: "order-1"}, Generation: 1, Fresh: true, Ledger: kept,
	}
}

// What is paid; REFERENCE stands for what provider.Reference returns.
const (
	charge      = `{"intent":"order-1","amount":1200,"sender_batch_header":{"sender_batch_id":"REFERENCE"}}`
	otherCharge = `{"intent":"order-1","amount":9900,"sender_batch_header":{"sender_batch_id":"REFERENCE"}}`
)

// pay posts a body as an SDK does, and returns the answer's status and body.
func (b *bed) pay(ctx context.Context, body string) (int, string, error) {
	reference, _ := provider.Reference(ctx)
	body = strings.ReplaceAll(body, "REFERENCE", reference)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, b.fake.URL+b.path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := b.client.Do(request)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	read, err := io.ReadAll(answer.Body)
	return answer.StatusCode, string(read), err
}
