package e2e_test

import (
	"context"
	"strings"
	"testing"

	"github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/outbox"
	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

// The grants of a relay in docs/brokers/sql.md.
func TestSQL_TheseGrantsAreEnoughToPublishAndWhatLacksIsNamed(t *testing.T) {
	t.Parallel()
	db, role := pgtest.Migrated(t), pgx.Identifier{"relay-" + uuid.NewString()}.Sanitize()
	schema := pgx.Identifier{db.Schema}.Sanitize()
	do := func(statement string) {
		t.Helper()
		_, err := db.Pool.Exec(context.WithoutCancel(t.Context()), strings.NewReplacer("$schema", schema, "$role", role).Replace(statement))
		require.NoError(t, err)
	}
	publisher := func(pool *pgxpool.Pool, makes bool) *sink.Sink {
		t.Helper()
		through, err := sql.NewPublisher(sql.BeginnerFromPgx(pool), sql.PublisherConfig{AutoInitializeSchema: makes, SchemaAdapter: sql.DefaultPostgreSQLSchema{
			GenerateMessagesTableName: func(topic string) string { return schema + `."watermill_` + topic + `"` },
		}}, nil)
		require.NoError(t, err)
		to, err := sink.New(through, sink.Config{})
		require.NoError(t, err)
		return to
	}
	publish := func(to *sink.Sink, topics ...string) []error {
		var page outbox.Page
		for _, topic := range topics {
			page.Messages = append(page.Messages, outgoing(topic, "", "{}"))
		}
		return to.Publish(t.Context(), page)
	}
	require.Equal(t, []error{nil, nil}, publish(publisher(db.Pool, true), "orders", "refunds"))

	do("CREATE ROLE $role")
	t.Cleanup(func() { do("DROP OWNED BY $role"); do("DROP ROLE $role") })
	do("GRANT USAGE ON SCHEMA $schema TO $role")
	do(`GRANT INSERT ON $schema.watermill_orders TO $role`)
	do(`GRANT USAGE ON SEQUENCE $schema.watermill_orders_offset_seq TO $role`)
	config := db.Pool.Config()
	config.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "SET ROLE "+role)
		return err
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	results := publish(publisher(pool, false), "orders", "refunds", "missing")
	require.NoError(t, results[0])
	for i, says := range []string{"permission denied for table watermill_refunds", "does not exist"} {
		require.ErrorIs(t, results[i+1], outbox.ErrTopicOutage)
		require.ErrorContains(t, results[i+1], says)
	}
}
