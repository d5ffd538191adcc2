package outbox_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// commit stores messages in one transaction, whose claim has this number.
func commit(t *testing.T, st *memory.Store, claim int, messages ...outbox.Message) {
	t.Helper()
	id := dedup.ClaimID{1, byte(claim), byte(claim >> 8)}
	unit, _, err := st.Begin(t.Context(), store.Claim{ID: id, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
	require.NoError(t, err)
	require.NoError(t, outbox.Append(unit.Context(t.Context()), st, messages...))
	require.NoError(t, unit.Commit(t.Context()))
}

// keyless is an outbox whose message "sealed" can't be decrypted until it is parked.
type keyless struct{ store.Outbox }

func (s keyless) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	pages, err := s.Outbox.Read(ctx, cursors, limit)
	for _, page := range pages {
		for i, one := range page.Messages {
			if string(one.Payload) == "sealed" {
				page.Messages[i].Unreadable = errors.New("no key")
			}
		}
	}
	return pages, err
}

func (s keyless) Park(ctx context.Context, cursor store.Cursor, parked []store.Parked) error {
	for i := range parked {
		parked[i].Unreadable = nil
	}
	return s.Outbox.Park(ctx, cursor, parked)
}

func TestRelay_AnUnreadableMessageHoldsItsKeyUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, b := memory.New(), &bed{t: t, sink: newMemorySink()}
		commit(t, st, 1, text("a", "sealed"), text("a", "next"), text("b", "other"))
		defer b.runOn(keyless{st}, b.sink, nil)()
		time.Sleep(500 * time.Millisecond)
		require.Equal(t, []string{"other"}, b.sink.payloads())
		time.Sleep(time.Second)
		require.Equal(t, []string{"sealed", "next"}, b.sink.payloadsOf("a"), "the retry does not wait for the next regular poll")
	})
}

// overdue is a store whose published messages are always due, and can't go yet.
type overdue struct {
	*memory.Store
	asked atomic.Int64
}

func (s *overdue) Expire(context.Context, store.ExpiryOrder) (store.Expired, error) {
	s.asked.Add(1)
	return store.Expired{}, nil
}

func TestRelay_AsksLessAndLessOftenForMessagesThatCannotExpireYet(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, b := &overdue{Store: memory.New()}, &bed{t: t, sink: newMemorySink()}
		defer b.runOn(st, b.sink, func(c *outbox.RelayConfig) { c.PollMax, c.LeaseFor = time.Minute, time.Minute })()
		time.Sleep(1200 * time.Second)
		require.EqualValues(t, 12, st.asked.Load(), "after 1, 2, 4 … 512 s, and then every five minutes")
	})
}

func TestRelay_LogsTheBucketsThatItTakesOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, b := memory.New(), &bed{t: t, sink: newMemorySink()}
		var log strings.Builder
		stopFirst := b.runOn(st, b.sink, nil)
		synctest.Wait()
		stop := b.runOn(st, b.sink, func(c *outbox.RelayConfig) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		synctest.Wait()
		stopFirst()
		time.Sleep(2 * time.Second)
		stop()
		require.Contains(t, log.String(), `"outbox: buckets are taken over" buckets="[0 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15]"`)
	})
}
