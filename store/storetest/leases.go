package storetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
)

// saveRound saves cursors as a relay does, and returns the buckets whose lease is lost.
func (b bench) saveRound(cursors []store.Cursor) (lost []int) {
	holder, _ := b.Outbox.(rounds.Holder)
	if together := rounds.SaveOf(holder); together != nil {
		lost, err := together(b.t.Context(), cursors)
		require.NoError(b.t, err)
		return lost
	}
	for _, one := range cursors {
		if err := b.Outbox.Save(b.t.Context(), one); errors.Is(err, store.ErrLeaseLost) {
			lost = append(lost, one.Bucket)
		} else {
			require.NoError(b.t, err)
		}
	}
	return lost
}

func leases() []fact {
	one, two, three := store.RelayID{1}, store.RelayID{2}, store.RelayID{3}
	return []fact{
		{"a relay alone gets all buckets, each under its next epoch", withOutbox, func(t *testing.T, b bench) {
			lease := b.lease(one, time.Minute)
			require.Len(t, lease.Buckets, store.Buckets)
			require.Equal(t, store.Buckets, lease.Share)
			require.NotEmpty(t, lease.Origin)
			again := b.lease(one, time.Minute)
			for i, leased := range lease.Buckets {
				require.Equal(t, i, leased.Cursor.Bucket)
				require.Positive(t, leased.Cursor.Epoch)
				require.Equal(t, leased.Cursor.Epoch, again.Buckets[i].Cursor.Epoch, "renewing is no take-over")
			}
		}},
		{"relays share evenly, as buckets are given back", withOutbox, func(t *testing.T, b bench) {
			held := b.lease(one, time.Minute).Buckets
			require.Empty(t, b.lease(two, time.Minute).Buckets, "nothing is free")
			b.lease(three, time.Minute)
			share := b.lease(one, time.Minute).Share
			require.Equal(t, 6, share)
			for _, leased := range held[share:] {
				require.NoError(t, b.Outbox.Release(t.Context(), leased.Cursor))
			}
			require.Len(t, b.lease(two, time.Minute).Buckets, 5)
			require.Len(t, b.lease(three, time.Minute).Buckets, 5)
			require.Len(t, b.lease(one, time.Minute).Buckets, 6)
		}},
		{"a lease that ran out is taken over, and its owner is fenced off", withOutbox, func(t *testing.T, b bench) {
			old := b.lease(one, time.Second).Buckets[0].Cursor
			require.Eventually(t, func() bool {
				return len(b.lease(two, time.Minute).Buckets) == store.Buckets
			}, patience, 50*time.Millisecond)
			require.ErrorIs(t, b.Outbox.Save(t.Context(), old), store.ErrLeaseLost)
			require.ErrorIs(t, b.Outbox.Release(t.Context(), old), store.ErrLeaseLost)
			require.ErrorIs(t, b.Outbox.Settle(t.Context(), old, nil), store.ErrLeaseLost)
			parked := []store.Parked{{Outgoing: store.Outgoing{Message: note("a", "1"), Number: 5}}}
			require.ErrorIs(t, b.Outbox.Park(t.Context(), old, parked), store.ErrLeaseLost)
			require.Empty(t, b.heldUp(old.Bucket).Keys)
			old.Cur, old.High = old.Prev, 1
			_, err := b.Outbox.SaveAndRead(t.Context(), old, store.Limit{Messages: 1, Bytes: 1})
			require.ErrorIs(t, err, store.ErrLeaseLost)
		}},
		{"a round saves the cursors of the buckets that are held, and no other", withOutbox, func(t *testing.T, b bench) {
			var cursors []store.Cursor
			for _, leased := range b.lease(one, time.Minute).Buckets[:3] {
				leased.Cursor.Mark, leased.Cursor.Ahead = "first", 1
				cursors = append(cursors, leased.Cursor)
			}
			require.Empty(t, b.saveRound(cursors))
			require.NoError(t, b.Outbox.Release(t.Context(), cursors[1]))
			for i := range cursors {
				cursors[i].Mark = fmt.Sprint(i)
			}
			require.Equal(t, []int{1}, b.saveRound(cursors))
			for i, want := range []string{"0", "first", "2"} {
				require.Equal(t, want, b.lease(one, time.Minute).Buckets[i].Cursor.Mark)
			}
		}},
		{"a cursor comes back as it was saved", withOutbox, func(t *testing.T, b bench) {
			cursor := b.lease(one, time.Minute).Buckets[3].Cursor
			cursor.Cur, cursor.Last, cursor.High, cursor.Mark, cursor.Ahead = cursor.Prev, 7, 9, "mark", 500
			require.NoError(t, b.Outbox.Save(t.Context(), cursor))
			require.NoError(t, b.Outbox.Leave(t.Context(), one))
			found := b.lease(two, time.Minute).Buckets[3].Cursor
			require.Greater(t, found.Epoch, cursor.Epoch)
			if cursor.Relay, cursor.Epoch = two, found.Epoch; b.Queue {
				cursor.Ahead = store.UnknownAhead
			}
			require.Equal(t, cursor, found)
		}},
		{"the age of a cursor counts from when what is ahead of it was known last", withOutbox, func(t *testing.T, b bench) {
			const lasts = 3 * time.Hour
			cursor := b.lease(one, lasts).Buckets[0].Cursor
			b.advance(time.Hour)
			cursor.Ahead = store.UnknownAhead
			require.NoError(t, b.Outbox.Save(t.Context(), cursor))
			require.Greater(t, b.lease(one, lasts).Buckets[0].SavedAgo, time.Hour/2)
			cursor.Ahead = 1
			require.NoError(t, b.Outbox.Save(t.Context(), cursor))
			require.Less(t, b.lease(one, lasts).Buckets[0].SavedAgo, time.Hour/2)
		}},
		{"a fresh relay fences its former life off", withOutbox, func(t *testing.T, b bench) {
			old := b.lease(one, time.Minute).Buckets[0].Cursor
			_, err := b.Outbox.Lease(t.Context(), store.LeaseRequest{Relay: one, For: time.Minute, Fresh: true})
			require.NoError(t, err)
			require.ErrorIs(t, b.Outbox.Save(t.Context(), old), store.ErrLeaseLost)
		}},
		{"idle cursors are saved with the lease", withOutbox, func(t *testing.T, b bench) {
			cursor := b.lease(one, time.Minute).Buckets[0].Cursor
			cursor.Mark = "idle"
			lease, err := b.Outbox.Lease(t.Context(), store.LeaseRequest{Relay: one, For: time.Minute, Idle: []store.Cursor{cursor}})
			require.NoError(t, err)
			require.Equal(t, "idle", lease.Buckets[0].Cursor.Mark)
		}},
		{"a lease shorter than a second is refused", withOutbox, func(t *testing.T, b bench) {
			_, err := b.Outbox.Lease(t.Context(), store.LeaseRequest{Relay: one, For: time.Millisecond})
			require.ErrorContains(t, err, "For: ")
		}},
	}
}
