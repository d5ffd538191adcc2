package outbox_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// narrowStore is an outbox with the narrowest windows, and a ring whose slots hold only a few numbers. As on Postgres, a page ends
// with its slot. Each transaction must commit one message, so that a snapshot is also a number.
type narrowStore struct {
	store.Outbox
	slot int64
}

func (s narrowStore) Open(ctx context.Context, beginnings []string) (store.Opening, error) {
	opening, err := s.Outbox.Open(ctx, beginnings)
	for _, one := range beginnings {
		opening.Starts[one], _ = strconv.ParseInt(one, 10, 64)
	}
	return opening, err
}

func (s narrowStore) Read(ctx context.Context, cursors []store.Cursor, limit store.Limit) ([]store.Page, error) {
	within := make([]store.Cursor, len(cursors))
	for i, one := range cursors {
		within[i] = one
		within[i].High = min(one.High, ((one.Last+1)/s.slot+1)*s.slot-1)
	}
	return s.Outbox.Read(ctx, within, limit)
}

func (s narrowStore) SaveAndRead(ctx context.Context, cursor store.Cursor, limit store.Limit) (store.Page, error) {
	if err := s.Save(ctx, cursor); err != nil {
		return store.Page{}, err
	}
	pages, err := s.Read(ctx, []store.Cursor{cursor}, limit)
	return pages[0], err
}

// Windows of one to four numbers begin and end at each place of a slot and of a page, with and without a message of their bucket there.
func TestRelay_PublishesTheFirstAndTheLastNumberOfEachWindow(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ slot, page, keys int }{{1, 1, 1}, {3, 1, 2}, {3, 2, 1}, {3, 2, 3}, {3, 500, 3}, {1000, 2, 1}, {1000, 3, 2}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				st, b := memory.New(), &bed{t: t, sink: newMemorySink()}
				sent, number := make(map[string][]string), 0
				for window := range 12 {
					for range window%4 + 1 {
						number++
						one := text(strconv.Itoa(number%c.keys), strconv.Itoa(number))
						unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{byte(number)}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
						require.NoError(t, err)
						require.NoError(t, outbox.Append(unit.Context(t.Context()), st, one))
						require.NoError(t, unit.Commit(t.Context()))
						sent[one.Key] = append(sent[one.Key], string(one.Payload))
					}
					stop := b.runOn(narrowStore{st, int64(c.slot)}, b.sink, func(config *outbox.RelayConfig) { config.PageMessages = c.page })
					time.Sleep(time.Second)
					stop()
					for key, payloads := range sent {
						require.Equal(t, payloads, b.sink.payloadsOf(key))
					}
				}
			})
		})
	}
}

// inheritedSink notes for each message whether its page said that a former owner may have published it.
type inheritedSink struct{ inherited []bool }

func (s *inheritedSink) Publish(_ context.Context, page outbox.Page) []error {
	for range page.Messages {
		s.inherited = append(s.inherited, page.Inherited)
	}
	return make([]error, len(page.Messages))
}

func TestRelay_CallsInheritedWhatAFormerOwnerMayHavePublished(t *testing.T) {
	t.Parallel()
	const messages, saved = 8, 2
	for ahead, inherited := range map[int]int{0: 1, 1: 1, 3: 3, 5: 5, 6: 6, store.UnknownAhead: messages - saved} {
		synctest.Test(t, func(t *testing.T) {
			st, sink := memory.New(), &inheritedSink{}
			unit, _, err := st.Begin(t.Context(), store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}})
			require.NoError(t, err)
			require.NoError(t, outbox.Append(unit.Context(t.Context()), st, slices.Repeat([]outbox.Message{text("key", "")}, messages)...))
			require.NoError(t, unit.Commit(t.Context()))

			lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Second})
			require.NoError(t, err)
			cursor := lease.Buckets[store.Message{Key: "key"}.Bucket()].Cursor
			opened, err := st.Open(t.Context(), nil)
			require.NoError(t, err)
			cursor.Cur, cursor.Last, cursor.High, cursor.Ahead = opened.Cur, saved, opened.High, ahead
			require.NoError(t, st.Save(t.Context(), cursor))

			stop := (&bed{t: t}).runOn(st, sink, func(config *outbox.RelayConfig) { config.PageMessages = 1 })
			time.Sleep(time.Minute)
			stop()
			want := slices.Concat(slices.Repeat([]bool{true}, inherited), make([]bool, messages-saved-inherited))
			require.Equal(t, want, sink.inherited, "ahead by %d", ahead)
		})
	}
}
