package postgres_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/broker"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

func topicsOn(t *testing.T, db *pgtest.DB, pool *pgxpool.Pool) broker.Connection {
	t.Helper()
	var topics sqlqueue.Broker
	topics.Subscriber.Schema = db.Schema
	connection, err := topics.Connect(t.Context(), broker.Service{Pool: pool, Logger: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, connection.Close()) })
	return connection
}

func TestTopics_KnowTheHostOfAPoolOfNew2(t *testing.T) {
	t.Parallel()
	db := setup(t)
	address, options := forConnect2(db, new(atomic.Int32))
	pool, err := pgxpool.New2(t.Context(), address, pgxpool.Options{Connection: options})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	require.Equal(t, db.Pool.Config().ConnConfig.Host, topicsOn(t, db, pool).(destination.Named).Destination(t.Context()).Hosts)
}

func TestTopics_KnowOfDeletedRowsWithoutSequenceOrStatistics(t *testing.T) {
	t.Parallel()
	for _, emptying := range []string{`DELETE FROM`, `TRUNCATE`} {
		db := setup(t)
		log := topicsOn(t, db, groupPool(t, db, `
CREATE TABLE {schema}.watermill_orders (
  "offset" bigserial, uuid text, created_at timestamptz, payload bytea, metadata json, transaction_id xid8, PRIMARY KEY (transaction_id, "offset"));
GRANT SELECT ON {schema}.watermill_orders TO {group}`, nil)).(horizon.Log)
		lost, err := log.Lost(t.Context(), "orders", time.Time{})
		require.NoError(t, err)
		require.Empty(t, lost)

		_, err = db.Pool.Exec(t.Context(), withNames(db,
			`SET track_counts = off; INSERT INTO {schema}.watermill_orders (transaction_id) VALUES ('1');`+emptying+` {schema}.watermill_orders`))
		require.NoError(t, err)
		lost, err = log.Lost(t.Context(), "orders", time.Time{})
		require.NoError(t, err)
		require.NotEmpty(t, lost, emptying)
	}
}
