package metrics_test

import (
	"context"
	"net/http"
	"os"
	"slices"
	"testing"

	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/metrics"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
	"github.com/oncebox/oncebox/store/postgres"
)

// Each part of a service reports its events through a hook.
func ExampleNew() {
	pool, err := pgxpool.New(context.Background(), os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		panic(err)
	}
	defer pool.Close()
	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		panic(err)
	}
	to, err := sink.New(gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil), sink.Config{})
	if err != nil {
		panic(err)
	}

	m, err := metrics.New(metrics.Config{}) // on prometheus.DefaultRegisterer
	if err != nil {
		panic(err)
	}
	err = m.Pool(pool) // waits for connections
	if err != nil {
		panic(err)
	}
	err = m.WatchStore(st, metrics.StoreConfig{}) // what needs an operator
	if err != nil {
		panic(err)
	}

	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id"), OnEvent: m.Consumer})
	if err != nil {
		panic(err)
	}
	relay, err := outbox.NewRelay(st, to, outbox.RelayConfig{OnEvent: m.Outbox})
	if err != nil {
		panic(err)
	}
	sweeper, err := consumer.NewSweeper(st, consumer.SweeperConfig{OnEvent: m.Sweeper})
	if err != nil {
		panic(err)
	}
	_, _, _ = billing, relay, sweeper // which are then run

	http.Handle("/metrics", promhttp.HandlerFor(prometheus.DefaultGatherer, promhttp.HandlerOpts{EnableOpenMetrics: true}))
}

func TestExample_ShowsWhatTheStoreHolds(t *testing.T) {
	pgtest.Example(t, ``, ExampleNew)
	found, err := prometheus.DefaultGatherer.Gather()
	require.NoError(t, err)
	require.True(t, slices.ContainsFunc(found, func(family *dto.MetricFamily) bool { return family.GetName() == "oncebox_store_up" }))
}
