package main

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
)

// till is a leased consumer that pays and books. The letter of an ID such as "a1" is its entity, the digit its version.
type till struct {
	*bed
	handle message.HandlerFunc
	log    strings.Builder
	fault  error // of booking
	booked []string

	mu   sync.Mutex
	keys map[string][]string // that the provider has got, by path
}

func openTill(t *testing.T) *till {
	t.Helper()
	b := &till{bed: setup(t), fault: errors.New("no table"), keys: make(map[string][]string)}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.keys[r.URL.Path] = append(b.keys[r.URL.Path], r.Header.Get("Idempotency-Key"))
		_, _ = w.Write([]byte("{}"))
	}))
	t.Cleanup(api.Close)
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(t, err)
	paying, err := consumer.NewLeased(b.Store, consumer.LeasedConfig{Recovery: consumer.SafeToRepeat(time.Hour), Config: consumer.Config{
		Name: billing.Name, Key: consumer.MessageUUID(), MaxAttempts: 1, Logger: slog.New(slog.NewTextHandler(&b.log, nil)),
		Version: func(msg *message.Message) (string, int64, error) { return msg.UUID[:1], int64(msg.UUID[1]), nil },
	}})
	require.NoError(t, err)
	b.handle = paying.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		request, err := http.NewRequestWithContext(msg.Context(), http.MethodPost, api.URL+"/"+msg.UUID, strings.NewReader("amount=1"))
		require.NoError(t, err)
		answer, err := transport.RoundTrip(request)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		if msg.UUID == "u1" {
			return nil, errors.New("no answer")
		}
		return nil, consumer.Settle(msg.Context(), func(context.Context) error {
			if b.fault == nil {
				b.booked = append(b.booked, msg.UUID)
			}
			return b.fault
		})
	})
	return b
}

func (b *till) deliver(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		_, err := b.handle(message.NewMessage(id, nil))
		require.NoError(b.t, err)
	}
	_, err := b.db.Pool.Exec(b.t.Context(), `UPDATE `+b.db.Schema+`.dead_letter SET topic = 'orders'`) // as a router says
	require.NoError(b.t, err)
}

func (b *till) keysOf(id string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.keys["/"+id]
}

func (b *till) claim(id string) string { return claimOn(b.t, id).ID.String() }

func (b *till) repeat(status int, id string) (errOut string) {
	b.t.Helper()
	one, err := b.FindRecord(b.t.Context(), claimOn(b.t, id).ID)
	require.NoError(b.t, err)
	_, errOut = b.do(status, "records", "repeat", b.claim(id), "--expect-version", strconv.FormatInt(one.Record.LockVersion, 10), "--why", "fixed")
	return errOut
}

func TestDeadBook_RepeatsWhatWentThroughWithinItsWindow(t *testing.T) {
	b := openTill(t)
	b.deliver("o1")
	_, err := b.db.Pool.Exec(t.Context(), `UPDATE `+b.db.Schema+`.provider_key SET first_at = first_at - interval '2 days'`)
	require.NoError(t, err)
	b.deliver("a1", "b1", "u1")
	require.Contains(t, b.log.String(), "went through, and is not booked")
	for _, args := range [][]string{{"dead", "causes"}, {"dead", "show", b.claim("a1")}, {"records", "show", b.claim("a1")}} {
		out, errOut := b.do(0, args...)
		require.Contains(t, out, ": went through, not booked")
		require.Contains(t, out+errOut, "oncebox dead book")
	}
	out, _ := b.do(3, "dead", "book", "--dry-run")
	require.Contains(t, out, "2 would be sent")
	b.do(1, "dead", "book", "--why", "there is no relay")
	out, _ = b.do(0, "records", "list")
	require.Equal(t, 3, strings.Count(out, "not booked"), "nothing has changed")

	b.fault = nil
	b.repeat(0, "b1") // as if the command was interrupted
	out, _ = b.do(3, "dead", "book", "--anyway", "--why", "fixed")
	require.Contains(t, out, "2 sent")
	require.Contains(t, out, "book it by hand, then complete record "+b.claim("o1"))
	b.deliver("o1", "a1", "b1", "u1")
	require.Equal(t, []string{"a1", "b1"}, b.booked)
	first := b.keysOf("a1")[0]
	require.Equal(t, []string{first, first}, b.keysOf("a1"))
	require.Len(t, b.keysOf("o1"), 1)
	require.Len(t, b.keysOf("u1"), 1)
}

func TestRecordsRepeat_ParksWhatALaterVersionHasPassed(t *testing.T) {
	b := openTill(t)
	b.deliver("a1")
	b.fault = nil
	b.deliver("a2")
	b.repeat(0, "a1")
	b.do(0, "dead", "redrive", "--class", string(dedup.ClassIndeterminate), "--anyway", "--why", "fixed")
	b.deliver("a1")
	require.Equal(t, []string{"a2"}, b.booked)
	require.Len(t, b.keysOf("a1"), 1)
	out, _ := b.do(0, "records", "list")
	require.Contains(t, out, "unknown: stale")
	out, _ = b.do(0, "dead", "causes")
	require.Contains(t, out, "1 will stay: a later version was applied")
	require.Contains(t, b.repeat(1, "a1"), "a later version")
}
