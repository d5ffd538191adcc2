package postgres_test

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/testing/roundtrips"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// claimsOf are claims on the keys 0 to n-1.
func claimsOf(t *testing.T, n int) []store.Claim {
	t.Helper()
	claims := make([]store.Claim, n)
	for i := range claims {
		claims[i] = claimOf(t, dedup.Key{ID: fmt.Sprint(i)})
	}
	return claims
}

// beginAll takes claims that are all free.
func beginAll(t *testing.T, st store.Batches, claims []store.Claim) store.Batch {
	t.Helper()
	batch, held, err := st.BeginBatch(t.Context(), claims)
	require.NoError(t, err)
	require.Equal(t, make([]*store.Held, len(claims)), held)
	return batch
}

func fingerprint(t *testing.T) dedup.Fingerprint {
	t.Helper()
	made, err := dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "amount"}}}.
		Fingerprint(map[string]dedup.Value{"amount": dedup.String("1")})
	require.NoError(t, err)
	return made
}

func done(t *testing.T, batch store.Batch, claim int) (last bool) {
	t.Helper()
	last, err := batch.Done(claim)
	require.NoError(t, err)
	return last
}

func statusOf(held []*store.Held) []dedup.Status {
	found := make([]dedup.Status, len(held))
	for i, one := range held {
		if one != nil {
			found[i] = one.Record.Status
		}
	}
	return found
}

// column returns the only one of a query.
func column[T any](t *testing.T, db *pgtest.DB, sql string) []T {
	t.Helper()
	rows, err := db.Pool.Query(t.Context(), sql)
	require.NoError(t, err)
	values, err := pgx.CollectRows(rows, pgx.RowTo[T])
	require.NoError(t, err)
	return values
}

// requireFree takes claims at once, as somebody else may.
func requireFree(t *testing.T, st store.Inbox, claims ...store.Claim) {
	t.Helper()
	for _, one := range claims {
		require.NoError(t, begin(t, st, one).Rollback(t.Context()))
	}
}

// awaitFree is for a transaction that ends with its connection. Nobody confirms that rollback, so the server frees the claims in its own time.
func awaitFree(t *testing.T, st store.Inbox, claims ...store.Claim) {
	t.Helper()
	for _, one := range claims {
		require.Eventually(t, func() bool {
			unit, held, err := st.Begin(t.Context(), one)
			return err == nil && held == nil && unit.Rollback(t.Context()) == nil
		}, time.Minute, 5*time.Millisecond)
	}
}

func TestBatch_AllIsCommittedTogether(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 3)
	batch := beginAll(t, st, claims)
	for i := range claims {
		require.NoError(t, write(batch.Context(t.Context(), i), db, fmt.Sprint(i)))
		require.False(t, done(t, batch, i))
	}
	committed(t, db)
	require.NoError(t, batch.Commit(t.Context()))
	committed(t, db, "0", "1", "2")
	again, held, err := st.BeginBatch(t.Context(), claims)
	require.NoError(t, err)
	require.Nil(t, again)
	require.Equal(t, []dedup.Status{dedup.Completed, dedup.Completed, dedup.Completed}, statusOf(held))
	require.Zero(t, db.Pool.Stat().AcquiredConns(), "nothing is open")
}

func TestBatch_HeldClaimsAreToldApart(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	claims := claimsOf(t, 4)
	for _, age := range []time.Duration{0, time.Minute, 24 * time.Hour} {
		claims = append(claims, claimOf(t, dedup.Key{ID: "timed", At: now.Add(-age)}))
	}
	claims[1].Fingerprint = fingerprint(t)
	require.NoError(t, begin(t, st, claims[1]).Commit(t.Context()))
	require.NoError(t, begin(t, st, claims[5]).Commit(t.Context()))
	owner := begin(t, st, claims[2])
	batch, held, err := st.BeginBatch(t.Context(), claims)
	require.NoError(t, err)
	require.Equal(t, []dedup.Status{"", dedup.Completed, dedup.Processing, "", "", dedup.Completed, ""}, statusOf(held))
	require.True(t, held[1].Record.Fingerprint.Equal(claims[1].Fingerprint))
	require.NoError(t, owner.Commit(t.Context()))
	require.NoError(t, batch.Commit(t.Context()))
	_, held, err = st.BeginBatch(t.Context(), claims)
	require.NoError(t, err)
	for _, one := range held {
		require.Equal(t, dedup.Completed, one.Record.Status)
	}
}

func TestBatch_IntentsOfEveryAgeAreTakenOnce(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	ages := []time.Duration{-time.Hour, 0, day, 743*time.Hour - time.Minute, 743*time.Hour + time.Minute, 31*day + time.Minute, 40 * day, 64 * day, 100 * day}
	db := setup(t)
	st := open(t, db)
	now, err := st.Now(t.Context())
	require.NoError(t, err)
	claims := claimsOf(t, 1)
	for _, age := range ages {
		claims = append(claims, claimOf(t, dedup.Key{ID: "1", At: now.Add(-age)}))
	}
	owner := begin(t, st, claims[7])
	batch, held, err := st.BeginBatch(t.Context(), claims)
	require.NoError(t, err)
	require.Equal(t, []dedup.Status{"", "", "", "", "", "", "", dedup.Processing, "", ""}, statusOf(held))
	require.NoError(t, owner.Commit(t.Context()))
	require.NoError(t, batch.Commit(t.Context()))
	for _, later := range []time.Duration{0, 2 * time.Minute, 2 * time.Hour, 20 * day} {
		moveClock(t, db, later)
		again, held, err := st.BeginBatch(t.Context(), claims)
		require.NoError(t, err)
		require.Nil(t, again)
		for _, one := range held {
			require.Equal(t, dedup.Completed, one.Record.Status)
		}
	}
	require.Zero(t, db.Pool.Stat().AcquiredConns())
}

func TestBatch_IntentOfTomorrowIsNamed(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := append(claimsOf(t, 2), claimOf(t, dedup.Key{ID: "1", At: time.Now().Add(48 * time.Hour)}))
	_, _, err := st.BeginBatch(t.Context(), claims)
	var fault *store.ClaimError
	require.ErrorAs(t, err, &fault)
	require.Equal(t, 2, fault.Claim)
	require.ErrorIs(t, err, store.ErrFutureTime)
	require.NotErrorIs(t, err, store.ErrUnavailable)
	require.Zero(t, db.Pool.Stat().AcquiredConns())
	requireFree(t, st, claims[:2]...)
}

func TestBatch_DroppedClaimIsFreeAfterCommit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := append(claimsOf(t, 3), claimOf(t, dedup.Key{ID: "timed", At: time.Now()}))
	batch := beginAll(t, st, claims)
	require.NoError(t, write(batch.Context(t.Context(), 0), db, "0"))
	done(t, batch, 0)
	for _, dropped := range []int{1, 2, 3} {
		batch.Drop(dropped)
	}
	require.NoError(t, batch.Commit(t.Context()))
	committed(t, db, "0")
	requireFree(t, st, claims[1:]...)
	_, held, err := st.Begin(t.Context(), claims[0])
	require.NoError(t, err)
	require.Equal(t, dedup.Completed, held.Record.Status)
}

func TestBatch_FailedStatementOfOneHandlerKeepsAllFromCommit(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 3)
	batch := beginAll(t, st, claims)
	require.NoError(t, write(batch.Context(t.Context(), 0), db, "0"))
	done(t, batch, 0)
	tx, err := postgres.TxFrom(batch.Context(t.Context(), 1))
	require.NoError(t, err)
	_, _ = tx.Exec(t.Context(), `SELECT 1/0`)
	_, err = batch.Done(1)
	require.ErrorIs(t, err, store.ErrAborted)
	require.ErrorContains(t, err, "division by zero")
	require.NoError(t, batch.Rollback(t.Context()))
	committed(t, db)
	requireFree(t, st, claims...)
}

func TestBatch_HandlerThatLeavesRowsOpenIsNamed(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 2)
	batch := beginAll(t, st, claims)
	tx, err := postgres.TxFrom(batch.Context(t.Context(), 0))
	require.NoError(t, err)
	_, err = tx.Query(t.Context(), `SELECT generate_series(1, 100000)`)
	require.NoError(t, err)
	_, err = batch.Done(0)
	require.ErrorContains(t, err, "left rows or a batch open")
	require.NoError(t, batch.Rollback(t.Context()))
	awaitFree(t, st, claims...)
}

func TestBatch_HandlerThatEndsTheTransactionIsFoundOut(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(tx pgx.Tx){
		"ROLLBACK":                 func(tx pgx.Tx) { _, _ = tx.Exec(t.Context(), `ROLLBACK`) },
		"COMMIT":                   func(tx pgx.Tx) { _, _ = tx.Exec(t.Context(), `COMMIT`) },
		"COMMIT behind others":     func(tx pgx.Tx) { _, _ = tx.Exec(t.Context(), `SELECT 1; COMMIT`) },
		"COMMIT on the connection": func(tx pgx.Tx) { _, _ = tx.Conn().Exec(t.Context(), `COMMIT AND CHAIN`) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := open(t, db)
			claims := claimsOf(t, 2)
			batch := beginAll(t, st, claims)
			tx, err := postgres.TxFrom(batch.Context(t.Context(), 0))
			require.NoError(t, err)
			end(tx)
			if _, err = batch.Done(0); err == nil {
				err = batch.Commit(t.Context())
			}
			require.Error(t, err)
			require.NoError(t, batch.Rollback(t.Context()))
			requireFree(t, st, claims...) // nobody has handled the other one
		})
	}
}

func TestBatch_HandlerIsTheLastOneAfterWhatOthersWouldFind(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	for statement, last := range map[string]bool{
		`SELECT 1`: false,
		`UPDATE ` + table(db, "effect") + ` SET value = value`: false,
		`SELECT 'attempt'`:                                                   false,
		`SET LOCAL work_mem = '1MB'`:                                         true,
		"-- why\n set local work_mem = '1MB'":                                true,
		`SELECT set_config('work_mem', '1MB', true)`:                         true,
		`CREATE TEMP TABLE kept (id int) ON COMMIT DROP`:                     true,
		`CREATE TABLE pg_temp.kept (id int)`:                                 true,
		`SELECT pg_advisory_xact_lock(1)`:                                    true,
		`SAVEPOINT mine`:                                                     true,
		`LOCK TABLE ` + table(db, "effect") + ` IN SHARE ROW EXCLUSIVE MODE`: true,
		`/* a /* nested */ comment */ SET LOCAL search_path TO ` + db.Schema: true,
	} {
		t.Run(statement, func(t *testing.T) {
			claims := claimsOf(t, 2)
			batch := beginAll(t, st, claims)
			tx, err := postgres.TxFrom(batch.Context(t.Context(), 0))
			require.NoError(t, err)
			_, err = tx.Exec(t.Context(), statement)
			require.NoError(t, err)
			require.Equal(t, last, done(t, batch, 0))
			require.NoError(t, batch.Rollback(t.Context()))
		})
	}
}

func TestBatch_ThoseThatAskCrosswiseNeverWait(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 40)
	one, held, err := st.BeginBatch(t.Context(), claims[:30])
	require.NoError(t, err)
	require.Len(t, held, 30)
	back := make([]store.Claim, 30)
	for i := range back {
		back[i] = claims[39-i]
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	other, held, err := st.BeginBatch(ctx, back)
	require.NoError(t, err)
	for i, found := range held {
		if i < 10 {
			require.Nil(t, found)
			continue
		}
		require.Equal(t, dedup.Processing, found.Record.Status)
	}
	require.NoError(t, one.Commit(t.Context()))
	require.NoError(t, other.Commit(t.Context()))
}

func TestBatch_MessagesHaveTheIDsThatTheyHaveSingly(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 3)
	send := func(ctx context.Context, i int) {
		t.Helper()
		for range 2 {
			require.NoError(t, st.Append(ctx, store.Message{Topic: "invoices", Payload: []byte(fmt.Sprint(i))}))
		}
	}
	sent := func() []string {
		t.Helper()
		return column[string](t, db, `SELECT message_id FROM `+table(db, "outbox")+` ORDER BY id`)
	}
	batch := beginAll(t, st, claims)
	for i := range claims {
		send(batch.Context(t.Context(), i), i)
		done(t, batch, i)
	}
	require.NoError(t, batch.Commit(t.Context()))
	together := sent()
	require.Len(t, together, 6)

	_, err := db.Pool.Exec(t.Context(), `TRUNCATE `+table(db, "inbox")+`, `+table(db, "outbox")) // as a restore does
	require.NoError(t, err)
	for i, one := range claims {
		unit := begin(t, st, one)
		send(unit.Context(t.Context()), i)
		require.NoError(t, unit.Commit(t.Context()))
	}
	require.Equal(t, sent(), together)
}

func TestBatch_WorksInTheModesForPgBouncer(t *testing.T) {
	t.Parallel()
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeExec, pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeSimpleProtocol} {
		t.Run(mode.String(), func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st := connect(t, db, func(config *pgxpool.Config) { config.ConnConfig.DefaultQueryExecMode = mode })
			claims := claimsOf(t, 3)
			for i, age := range []time.Duration{0, time.Hour, 40 * 24 * time.Hour} {
				claims = append(claims, claimOf(t, dedup.Key{ID: fmt.Sprint("timed", i), At: time.Now().Add(-age)}))
			}
			claims[1].Fingerprint = fingerprint(t)
			claims[0].IdleTimeout = time.Minute
			batch := beginAll(t, st, claims)
			for i := range claims[1:] {
				queue(t, batch.Context(t.Context(), i), db, fmt.Sprint(i))
				require.NoError(t, st.Append(batch.Context(t.Context(), i), store.Message{
					Topic: "invoices", Payload: []byte{0, byte(i), 0xff}, Headers: map[string]string{"quoted": `"{\`},
				}))
				done(t, batch, i)
			}
			batch.Drop(len(claims) - 1)
			require.NoError(t, batch.Commit(t.Context()))
			committed(t, db, "0", "1", "2", "3", "4")
			sent := column[[]byte](t, db, `SELECT payload FROM `+table(db, "outbox")+` WHERE headers->>'quoted' = '"{\' AND ordering_key IS NULL ORDER BY id`)
			require.Equal(t, [][]byte{{0, 0, 0xff}, {0, 1, 0xff}, {0, 2, 0xff}, {0, 3, 0xff}, {0, 4, 0xff}}, sent)
			batch, held, err := st.BeginBatch(t.Context(), claims)
			require.NoError(t, err)
			require.Equal(t, []dedup.Status{dedup.Completed, dedup.Completed, dedup.Completed, dedup.Completed, dedup.Completed, ""}, statusOf(held))
			queue(t, batch.Context(t.Context(), 5), db, "5")
			require.NoError(t, postgres.Queue(batch.Context(t.Context(), 5), `SELECT 1/0`))
			require.ErrorContains(t, batch.Commit(t.Context()), "division by zero")
			requireFree(t, st, claims[5])
		})
	}
}

// One statement stores only so many of them, and none that is for later.
func TestBatch_ManyMessagesLeaveInTheirOrder(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	claims := claimsOf(t, 40)
	batch := beginAll(t, st, claims)
	var now, later []int32
	for i := range claims {
		for part := range 20 {
			one := store.Message{Topic: "invoices", Key: "account", LockKey: true, Payload: make([]byte, 4+100<<10*(part/19))}
			number := int32(20*i + part)
			binary.BigEndian.PutUint32(one.Payload, uint32(number))
			if part == 7 {
				one.Delay = time.Hour
				later = append(later, number)
			} else {
				now = append(now, number)
			}
			require.NoError(t, st.Append(batch.Context(t.Context(), i), one))
		}
		done(t, batch, i)
	}
	require.NoError(t, batch.Commit(t.Context()))
	const number = `SELECT ('x' || encode(substr(payload, 1, 4), 'hex'))::bit(32)::integer FROM `
	require.Equal(t, now, column[int32](t, db, number+table(db, "outbox")+` ORDER BY id`))
	require.ElementsMatch(t, later, column[int32](t, db, number+table(db, "outbox_delayed")))
}

func TestBatch_TakesFewTrips(t *testing.T) {
	t.Parallel()
	db := setup(t)
	trips := new(roundtrips.Counter)
	st := connect(t, db, func(config *pgxpool.Config) { config.ConnConfig.DialFunc = trips.Dial(config.ConnConfig.DialFunc) })
	run := func(from int, queued bool) int64 {
		claims := claimsOf(t, from+20)[from:]
		before := trips.Count()
		batch, held, err := st.BeginBatch(t.Context(), claims)
		require.NoError(t, err)
		for i := range claims {
			switch ctx := batch.Context(t.Context(), i); {
			case held[i] != nil:
				continue
			case queued:
				queue(t, ctx, db, fmt.Sprint(from+i))
			default:
				require.NoError(t, write(ctx, db, fmt.Sprint(from+i)))
			}
			done(t, batch, i)
		}
		require.NoError(t, batch.Commit(t.Context()))
		return trips.Count() - before
	}
	run(0, true)
	run(10, false) // the driver knows all statements now
	require.EqualValues(t, 2, run(40, true), "all are new")
	require.EqualValues(t, 22, run(60, false), "handlers don't queue")
	require.EqualValues(t, 3, run(70, true), "there are duplicates")
	for range 3 {
		_, _, err := st.BeginBatch(t.Context(), claimsOf(t, 90)[40:])
		require.NoError(t, err)
	}
	before := trips.Count()
	_, held, err := st.BeginBatch(t.Context(), claimsOf(t, 90)[40:])
	require.NoError(t, err)
	require.NotContains(t, held, (*store.Held)(nil))
	require.EqualValues(t, 1, trips.Count()-before, "nearly all have been duplicates")
}

func TestBatch_TakesWhatTheLockTableHasRoomFor(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	require.Equal(t, 1, st.MaxBatch(), "nobody was asked")
	require.NoError(t, begin(t, st, claimOf(t, dedup.Key{ID: "1"})).Commit(t.Context()))
	require.Equal(t, locksOf(t, db), st.MaxBatch())
}

func locksOf(t *testing.T, db *pgtest.DB) (most int) {
	t.Helper()
	require.NoError(t, db.Pool.QueryRow(t.Context(), `SELECT current_setting('max_locks_per_transaction')::int`).Scan(&most))
	return most
}

func TestBatch_ASavepointTakesBackWhatIsSentForAnyOfItsMessages(t *testing.T) {
	t.Parallel()
	db := setup(t)
	st := open(t, db)
	batch := beginAll(t, st, claimsOf(t, 2))
	first, second := batch.Context(t.Context(), 0), batch.Context(t.Context(), 1) // of one handler for all
	tx, err := postgres.TxFrom(first)
	require.NoError(t, err)
	require.NoError(t, st.Append(second, note("before")))
	part, err := tx.Begin(t.Context())
	require.NoError(t, err)
	require.NoError(t, st.Append(second, note("inside")))
	require.NoError(t, part.Rollback(t.Context()))
	require.NoError(t, st.Append(second, note("after")))
	require.NoError(t, batch.Commit(t.Context()))
	require.Equal(t, []string{"before", "after"}, stored(t, db))
}

// clashes counts the statements that the server refuses for a key that is there.
func clashes(count *atomic.Int32) pgconn.PgErrorHandler {
	return func(_ *pgconn.PgConn, err *pgconn.PgError) bool {
		if err.Code == "23505" {
			count.Add(1)
		}
		return true
	}
}

func TestBatch_ADuplicateAfterThousandsOfNewOnesIsFoundAndSurprisesOnce(t *testing.T) {
	t.Parallel()
	for name, at := range map[string]time.Time{"without a time": {}, "with a stable time": time.Now()} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			var surprises atomic.Int32
			config := db.Pool.Config()
			config.ConnConfig.OnPgError = clashes(&surprises)
			pool, err := pgxpool.NewWithConfig(t.Context(), config)
			require.NoError(t, err)
			t.Cleanup(pool.Close)
			st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			claims := make([]store.Claim, 5000)
			for i := range claims {
				claims[i] = claimOf(t, dedup.Key{ID: fmt.Sprint(i), At: at})
			}
			for half := range slices.Chunk(claims, 2500) {
				for some := range slices.Chunk(half[2:], 50) {
					require.NoError(t, beginAll(t, st, some).Commit(t.Context()))
				}
				elsewhere := beginAll(t, st, half[1:2])
				batch, held, err := st.BeginBatch(t.Context(), half[:3])
				require.NoError(t, elsewhere.Commit(t.Context()))
				require.NoError(t, err)
				require.NoError(t, batch.Commit(t.Context()))
				require.Equal(t, []dedup.Status{"", dedup.Processing, dedup.Completed}, statusOf(held))
				require.EqualValues(t, 1, surprises.Load())
			}
			require.Equal(t, map[string]int{"all": len(claims)}, db.Counts(t, `SELECT 'all', count(*)::int FROM %s`, "claims"))
		})
	}
}

func TestBatch_AClaimInFlightOrAnOldOneAfterThousandsOfNewOnesIsToldApart(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]dedup.Status{"in flight": dedup.Processing, "old": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := setup(t)
			st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
			require.NoError(t, err)
			claims := make([]store.Claim, 2103)
			for i := range claims {
				claims[i] = claimOf(t, dedup.Key{ID: fmt.Sprint(i)})
			}
			for some := range slices.Chunk(claims[3:], 50) {
				require.NoError(t, beginAll(t, st, some).Commit(t.Context()))
			}
			var open []store.Batch
			if name == "old" {
				claims[1] = claimOf(t, dedup.Key{ID: "old", At: time.Now().AddDate(0, -2, 0)})
			} else {
				open = append(open, beginAll(t, st, claims[1:2]))
			}
			batch, held, err := st.BeginBatch(t.Context(), claims[:3])
			require.NoError(t, err)
			for _, one := range append(open, batch) {
				require.NoError(t, one.Commit(t.Context()))
			}
			require.Equal(t, []dedup.Status{"", want, ""}, statusOf(held))
			require.Equal(t, map[string]int{"all": len(claims)}, db.Counts(t, `SELECT 'all', count(*)::int FROM %s`, "claims"))
		})
	}
}
