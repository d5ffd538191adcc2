package failover_test

import (
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/await"
)

// The replica has the row, and may lack what the row's handler has committed.
func TestAck_OfARowThatWasReadFromTheFormerServerIsNotStored(t *testing.T) {
	t.Parallel()
	const stream = `"offset" bigserial, transaction_id xid8 NOT NULL DEFAULT pg_current_xact_id(), PRIMARY KEY (transaction_id, "offset")`
	for name, topic := range map[string]struct {
		columns string
		config  sqlqueue.Config
	}{
		"a queue":             {`"offset" serial PRIMARY KEY, acked boolean NOT NULL DEFAULT FALSE`, sqlqueue.Config{}},
		"a stream":            {stream, sqlqueue.Config{Group: "billing"}},
		"a stream with lanes": {stream, sqlqueue.Config{Group: "billing", Concurrency: 4}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := startPair(t)
			run(t, servers.primary,
				`CREATE TABLE watermill_orders (uuid varchar(36) NOT NULL, payload json, metadata json, created_at timestamptz NOT NULL DEFAULT now(), `+topic.columns+`)`,
				`INSERT INTO watermill_orders (uuid) VALUES ('order-1')`)
			config := topic.config
			_, config.Pool = open(t, address(port(t, servers.primary), port(t, servers.replica)))
			config.Lease, config.Logger = time.Second, watermill.NewSlogLogger(slog.New(slog.DiscardHandler))
			subscriber, err := sqlqueue.NewSubscriber(config)
			require.NoError(t, err)
			t.Cleanup(func() { _ = subscriber.Close() })
			messages, err := subscriber.Subscribe(t.Context(), "orders")
			require.NoError(t, err)
			first := await.Receive(t, patience, messages, "the row is not delivered")

			require.NoError(t, servers.primary.CatchUp(t.Context(), servers.replica))
			servers.failOver()
			run(t, servers.replica, `INSERT INTO watermill_orders (uuid) VALUES ('order-2')`)
			first.Ack()

			for isRepeated := false; !isRepeated; {
				next := await.Receive(t, patience, messages, "the row is not delivered again")
				isRepeated = next.UUID == first.UUID
				next.Ack()
			}
		})
	}
}
