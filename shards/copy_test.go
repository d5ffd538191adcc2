package shards_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestRun_LogsCopiesThatShareTheIdentityOfTheirOutbox(t *testing.T) {
	t.Parallel()
	var list []shards.Database
	schemas := make(map[string]string)
	for _, name := range []string{"copy1", "copy2", "own"} {
		one := newTenant(t)
		if name != "own" {
			one.exec(`UPDATE oncebox.outbox_origin SET id = md5('template')::uuid`)
		}
		list, schemas[name] = append(list, shards.Database{Name: name, Address: one.DSN}), one.Schema
	}
	var leased atomic.Int32
	_, log := start(t, shards.Config{
		Databases: func(context.Context) ([]shards.Database, error) { return list, nil },
		Run: func(ctx context.Context, db shards.Database) error {
			pool, err := db.Pool(ctx)
			if err != nil {
				return err
			}
			defer pool.Close()
			st, err := postgres.New(pool, postgres.Config{Schema: schemas[db.Name]})
			if err == nil {
				_, err = st.Lease(ctx, store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute, Fresh: true})
			}
			if err == nil {
				leased.Add(1)
				<-ctx.Done()
			}
			return err
		},
	})
	require.Eventually(t, func() bool { return leased.Load() == 3 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, 1, strings.Count(log.String(), "share the identity of their outbox"))
}
