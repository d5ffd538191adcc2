package postgres_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// The outbox compares numbers of messages and of transactions. These tests put them on each limit, and on both sides of it.

// slotIDs is how many numbers a table of the outbox's ring has, and ringIDs how many all have.
const slotIDs, ringIDs = 1 << 20, 64 << 20

// inSchema runs a statement in which %[1]s stands for the schema.
func inSchema(t *testing.T, db *pgtest.DB, sql string, args ...any) {
	t.Helper()
	_, err := db.Pool.Exec(t.Context(), fmt.Sprintf(sql, pgx.Identifier{db.Schema}.Sanitize()), args...)
	require.NoError(t, err)
}

func numberNext(t *testing.T, db *pgtest.DB, next int64) {
	t.Helper()
	inSchema(t, db, `SELECT setval('%[1]s.outbox_id', $1)`, next-1)
}

// readAll reads windows together, page by page, and returns the numbers in the first.
func readAll(t *testing.T, st *postgres.Store, page int, cursors ...store.Cursor) (numbers []int64) {
	t.Helper()
	for cursors[0].Last < cursors[0].High {
		pages, err := st.Read(t.Context(), cursors, store.Limit{Messages: page, Bytes: 1 << 20})
		require.NoError(t, err)
		require.Greater(t, pages[0].Through, cursors[0].Last)
		require.LessOrEqual(t, pages[0].Through, cursors[0].High)
		for _, one := range pages[0].Messages {
			numbers = append(numbers, one.Number)
		}
		for i := range cursors {
			cursors[i].Last = pages[0].Through
		}
	}
	return numbers
}

func TestRing_WindowHasItsMessagesWhereverItBeginsAndEndsAroundTheEdgeOfASlot(t *testing.T) {
	t.Parallel()
	for way, c := range map[string]struct {
		calls, messages int
		delay           time.Duration
	}{"one by one": {4, 1, 0}, "together": {1, 4, 0}, "delayed": {1, 4, time.Microsecond}} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			between := newRelay(t, st).cursor
			for _, edge := range []int64{slotIDs, ringIDs, ringIDs + slotIDs} {
				numberNext(t, db, edge-2)
				for call := range c.calls {
					one := note("")
					one.Delay = c.delay
					unit, ctx := take(t, st, fmt.Sprint(edge, call))
					require.NoError(t, st.Append(ctx, slices.Repeat([]store.Message{one}, c.messages)...))
					require.NoError(t, unit.Commit(ctx))
				}
				_, err := st.MoveDue(t.Context(), 10)
				require.NoError(t, err)
				opening, err := st.Open(t.Context(), []string{between.Prev})
				require.NoError(t, err)
				require.Equal(t, edge+1, opening.High)
				for last := edge - 3; last <= edge; last++ {
					var expected []int64
					for high := last + 1; high <= edge+1; high++ {
						expected = append(expected, high)
						window := between
						window.Cur, window.Last, window.High = opening.Cur, last, high
						other := window
						other.Bucket = (window.Bucket + 1) % store.Buckets
						for _, page := range []int{1, 10} {
							require.Equal(t, expected, readAll(t, st, page, window), "alone, in pages of %d", page)
							require.Equal(t, expected, readAll(t, st, page, window, other), "with another, in pages of %d", page)
						}
					}
				}
			}
		})
	}
}

// saveAll saves the cursor of the relay's bucket, and lets all others be far ahead of it.
func (r *relay) saveAll(own store.Cursor) {
	r.t.Helper()
	for _, one := range r.lease.Buckets {
		cursor := one.Cursor
		if cursor.Prev = "200:200:"; cursor.Bucket == own.Bucket {
			cursor = own
		}
		require.NoError(r.t, r.st.Save(r.t.Context(), cursor))
	}
}

// The numbers of transactions in these tests are below the first that a cluster gives to a client.
func TestRing_SlotIsEmptiedOnceItsLastMessageIsPassedAndTheNextNumberIsDrawn(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	for _, edge := range []int64{slotIDs, ringIDs} {
		numberNext(t, db, edge-1)
		append1(t, db, st, "last")
		inSchema(t, db, `UPDATE %[1]s.outbox SET xid = '100'`)
		for _, step := range []struct {
			prev string
			next int64
			kept bool
		}{
			{"101:101:", edge, true},
			{"99:99:", edge + 1, true},
			{"100:100:", edge + 1, true},
			{"100:102:100", edge + 1, true},
			{"99:102:99,100", edge + 1, true},
			{"101:101:", edge + 1, false},
		} {
			r.cursor.Prev = step.prev
			r.saveAll(r.cursor)
			numberNext(t, db, step.next)
			_, err := st.Tidy(t.Context())
			require.NoError(t, err)
			require.Equal(t, step.kept, len(stored(t, db)) == 1, "%+v", step)
		}
	}
}

func TestWindow_StartsAtTheLastTickThatNoneOfItsTransactionsPrecedes(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	inSchema(t, db, `INSERT INTO %[1]s.outbox_tick (xid, last_id) VALUES ('99', 10), ('100', 20), ('101', 30)`)
	numberNext(t, db, 31)
	for _, step := range []struct {
		prev  string
		start int64
	}{{"98:98:", 0}, {"99:99:", 10}, {"99:103:99,101", 10}, {"100:100:", 20}, {"100:102:100", 20}, {"101:101:", 30}, {"102:102:", 30}} {
		r.cursor.Prev = step.prev
		r.saveAll(r.cursor)
		_, err := st.Tidy(t.Context()) // it forgets the ticks that no bucket needs
		require.NoError(t, err)
		opening, err := st.Open(t.Context(), []string{step.prev})
		require.NoError(t, err)
		require.Equal(t, step.start, opening.Starts[step.prev], step.prev)
	}
}

// A transaction that draws the very next number after a tick is in a window that starts at that tick.
func TestWindow_TickHasTheLastNumberThatWasDrawn(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	numberNext(t, db, 11)
	append1(t, db, st, "1")
	append1(t, db, st, "2")
	ageTicks(t, db)
	_, err := st.Tidy(t.Context())
	require.NoError(t, err)
	require.Equal(t, 12, db.Counts(t, `SELECT 'last', max(last_id)::int FROM %s`, "outbox_tick")["last"])
	require.Equal(t, []string{"1", "2"}, r.read())
	append1(t, db, st, "3")
	require.Equal(t, []string{"3"}, r.read())
}

func TestReset_KeepsTheMessageRightAfterACursorAndNumbersOnFromTheLast(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	r := newRelay(t, st)
	numberNext(t, db, 11)
	for _, payload := range []string{"11", "12", "13"} {
		append1(t, db, st, payload)
	}
	opening, err := st.Open(t.Context(), []string{r.cursor.Prev})
	require.NoError(t, err)
	append1(t, db, st, "14")
	r.cursor.Cur, r.cursor.Last, r.cursor.High = opening.Cur, 12, opening.High
	require.NoError(t, st.Save(t.Context(), r.cursor))
	require.NoError(t, st.Leave(t.Context(), r.cursor.Relay))
	numberNext(t, db, 14)

	require.NoError(t, st.ResetOutbox(t.Context(), store.Order{Who: "ann", Why: "restored for a test"}))
	append1(t, db, st, "15")
	r = newRelay(t, st)
	opening, err = st.Open(t.Context(), []string{r.cursor.Prev})
	require.NoError(t, err)
	r.cursor.Cur, r.cursor.Last, r.cursor.High = opening.Cur, opening.Starts[r.cursor.Prev], opening.High
	require.Equal(t, []int64{13, 14, 15}, readAll(t, st, 1, r.cursor))
}

func TestCursor_OfTheEpochBeforeIsRefusedAndTheNextOwnerHasTheLastSaved(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	inSchema(t, db, `UPDATE %[1]s.outbox_bucket SET epoch = 1::bigint << 40`) // ahead of the clock, so that epochs follow each other
	former := newRelay(t, st).cursor
	former.Cur, former.Last, former.High = former.Prev, 7, 9
	require.NoError(t, st.Save(t.Context(), former))

	lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: former.Relay, For: time.Minute, Fresh: true})
	require.NoError(t, err)
	next := former
	next.Epoch++
	require.Equal(t, next, lease.Buckets[former.Bucket].Cursor)
	require.ErrorIs(t, st.Save(t.Context(), former), store.ErrLeaseLost)
	require.ErrorIs(t, st.Release(t.Context(), former), store.ErrLeaseLost)
	require.NoError(t, st.Save(t.Context(), next))
}
