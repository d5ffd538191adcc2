package postgres_test

import (
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// flood sends the new keys of one scope, whose limit is 100.
type flood struct {
	t     *testing.T
	db    *pgtest.DB
	level sql.IsolationLevel
	sent  int
}

func (f *flood) atMinute(minute int) {
	_, err := f.db.Pool.Exec(f.t.Context(), fmt.Sprintf(`CREATE OR REPLACE FUNCTION %s() RETURNS timestamptz LANGUAGE sql AS $$ SELECT '%s'::timestamptz $$`,
		table(f.db, "clock"), time.Date(2030, 1, 1, 0, minute, 30, 0, time.UTC).Format(time.RFC3339)))
	require.NoError(f.t, err)
}

// send returns how many keys are accepted. The processes take turns.
func (f *flood) send(keys int, to ...*postgres.Store) (accepted int) {
	for i := range keys {
		f.sent++
		key := dedup.Key{Scope: "shop", ID: fmt.Sprint(f.sent)}
		claim := store.RecordClaim{Claim: claimOf(f.t, key), Key: key, Lease: time.Hour, NewKeys: 100}
		claim.Isolation = f.level
		unit, _, err := to[i%len(to)].BeginRecord(f.t.Context(), claim, nil)
		if !errors.Is(err, store.ErrFlooded) {
			require.NoError(f.t, err)
			require.NoError(f.t, unit.Settle(f.t.Context(), store.Ending{}))
			accepted++
		}
	}
	return accepted
}

func (f *flood) saved() (keys int) {
	require.NoError(f.t, f.db.Pool.QueryRow(f.t.Context(), `SELECT coalesce(sum(keys), 0) FROM `+table(f.db, "idempotency_scope")).Scan(&keys))
	return keys
}

func TestNewKeys_OfAnEndpointAreExactInOneProcessAndWithinATenthForEachOther(t *testing.T) {
	t.Parallel()
	for _, level := range []sql.IsolationLevel{sql.LevelDefault, sql.LevelSerializable} {
		t.Run(level.String(), func(t *testing.T) {
			t.Parallel()
			f := &flood{t: t, db: setup(t), level: level}
			first, second, third := open(t, f.db), open(t, f.db), open(t, f.db)

			f.atMinute(0)
			require.Equal(t, 19, f.send(19, first))
			require.Equal(t, 10, f.saved(), "only every tenth key is written")

			f.atMinute(1)
			require.Equal(t, 100, f.send(120, first), "those of the last minute don't count")
			require.Equal(t, 100, f.saved())
			require.Equal(t, 9, f.send(30, second))

			f.atMinute(2)
			require.InDelta(t, 109, f.send(200, first, second, third), 9)
			require.Zero(t, f.send(30, first, second, third))
		})
	}
}

func TestNewKeys_OfConcurrentRequestsExceedTheLimitOnlyByThose(t *testing.T) {
	t.Parallel()
	const clients = 3
	f := &flood{t: t, db: setup(t)}
	st := open(t, f.db)
	for minute := range 3 {
		f.atMinute(minute)
		var accepted atomic.Int64
		var sending sync.WaitGroup
		for client := range clients {
			own := flood{t: t, db: f.db, sent: 1000 * (minute*clients + client)}
			sending.Go(func() { accepted.Add(int64(own.send(100, st))) })
		}
		sending.Wait()
		require.GreaterOrEqual(t, accepted.Load(), int64(100))
		require.Less(t, accepted.Load(), int64(100+clients))
	}
}
