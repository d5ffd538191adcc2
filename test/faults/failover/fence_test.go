package failover_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// The pooler keeps the connections of its clients, so only a statement in each transaction shows the new server.
func TestFence_BehindAPoolerRefusesEachTransactionOnANewServer(t *testing.T) {
	t.Parallel()
	for driver, openStore := range map[string]func(t *testing.T, address string) any{
		"pgx": func(t *testing.T, address string) any { st, _ := open(t, address); return st },
		"database/sql": func(t *testing.T, address string) any {
			db, err := sql.Open("pgx", address)
			require.NoError(t, err)
			t.Cleanup(func() { _ = db.Close() })
			st, err := postgres.NewSQL(db, postgres.Config{})
			require.NoError(t, err)
			return st
		},
	} {
		t.Run(driver, func(t *testing.T) {
			p, ctx := startPair(t), t.Context()
			pooler := startPooler(t, p.primary)
			st := roles.Of(openStore(t, pooler.address("postgres")))
			var last byte
			claim := func() store.Claim {
				last++
				return store.Claim{ID: dedup.ClaimID{last}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}, IdleTimeout: time.Minute}
			}
			record := func() store.RecordClaim {
				return store.RecordClaim{Claim: claim(), Key: dedup.Key{Scope: "acme", ID: "1"}, Lease: time.Minute}
			}
			end := func(unit interface{ Rollback(context.Context) error }, err error) error {
				if err == nil {
					err = unit.Rollback(ctx)
				}
				return err
			}
			transactions := map[string]func() error{
				"a claim": func() error { unit, _, err := st.Inbox.Begin(ctx, claim()); return end(unit, err) },
				"a batch": func() error {
					unit, _, err := st.Batches.BeginBatch(ctx, []store.Claim{claim(), claim()})
					return end(unit, err)
				},
				"a request": func() error { unit, _, err := st.Answering.BeginRecord(ctx, record(), nil); return end(unit, err) },
				"a lease":   func() error { _, _, err := st.Records.Take(ctx, record()); return err },
			}
			admit := func() (on servicestate.Incarnation) {
				await.True(t, patience, 10*time.Millisecond, func() bool {
					on = servicestate.ParseHome(servicestate.HomeOf(ctx, st))
					return on.ID() != ""
				}, "the server does not answer")
				st.Fence.Admit(on.Started)
				for name, run := range transactions {
					require.NoError(t, run(), name)
				}
				return on
			}
			former := admit()
			require.NoError(t, p.primary.CatchUp(ctx, p.replica))
			pooler.order("PAUSE")
			p.failOver()
			pooler.name(p.replica)
			pooler.order("RELOAD", "RESUME")

			for name, run := range transactions {
				err := run()
				require.ErrorIs(t, err, store.ErrUnavailable, name)
				require.ErrorContains(t, err, "has not checked it yet", name)
				require.Len(t, st.Fence.Refusals, 1, name)
				<-st.Fence.Refusals
			}
			position := servicestate.StandingOf("billing")
			require.ErrorIs(t, position.Save(ctx, former.Pin(st), servicestate.Standing{}, 0), store.ErrUnavailable)
			require.NoError(t, position.Save(ctx, admit().Pin(st), servicestate.Standing{}, 0))
		})
	}
}
