package databases_test

import (
	"context"
	"errors"
	"fmt"
	"runtime/metrics"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store/postgres"
)

// stopsOfTheWorld counts those that are not the garbage collector's.
func stopsOfTheWorld() (count uint64) {
	sample := []metrics.Sample{{Name: "/sched/pauses/total/other:seconds"}}
	metrics.Read(sample)
	for _, one := range sample[0].Value.Float64Histogram().Counts {
		count += one
	}
	return count
}

//nolint:paralleltest // the count is of the whole process
func TestDeliver_ACorrectHandlerNeverStopsTheWorld(t *testing.T) {
	s := open(t)
	st, err := postgres.NewSQL(s.sql(t, "pgx"), postgres.Config{Schema: s.schema})
	require.NoError(t, err)
	db := st.Joined()
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.MessageUUID()})
	require.NoError(t, err)

	before := stopsOfTheWorld()
	for i := range 150 {
		id := fmt.Sprint(i)
		require.NoError(t, client.Deliver(t.Context(), billing, consumer.Delivery{Topic: "orders", ID: id}, func(ctx context.Context) error {
			var request errgroup.Group // as on a busy server
			request.Go(func() error { return insert(t.Context(), db, "request"+id) })
			return errors.Join(request.Wait(), insert(ctx, db, id))
		}))
	}
	require.Equal(t, before, stopsOfTheWorld())
}
