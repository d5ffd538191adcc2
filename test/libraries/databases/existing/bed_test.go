package existing_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/test/kit/brokers"
)

const (
	patience = 3 * time.Minute
	orders   = 60
	// poison is the order that no handler can take.
	poison = "o17"
)

// bed is an empty database and a topic.
type bed struct {
	t          *testing.T
	dsn, topic string
	db         *sql.DB
	broker     brokers.Broker
	at         brokers.Addresses
}

func setup(t *testing.T, broker, tables string) *bed {
	return setupAt(t, brokers.Environment(), broker, tables)
}

func onlyDatabase(t *testing.T, tables string) *bed {
	b := &bed{t: t, dsn: pgtest.Empty(t), topic: "orders_" + strings.ToLower(rand.Text()[:10])}
	var err error
	b.db, err = sql.Open("pgx", b.dsn)
	require.NoError(t, err)
	t.Cleanup(func() { _ = b.db.Close() })
	b.exec(tables)
	return b
}

func setupAt(t *testing.T, at brokers.Addresses, broker, tables string) *bed {
	b := onlyDatabase(t, tables)
	var err error
	b.at = at
	b.broker, err = brokers.Open(t.Context(), broker, at)
	require.NoError(t, err)
	t.Cleanup(b.broker.Close)
	b.alsoMake("")
	return b
}

// alsoMake makes a topic whose name begins with that of the bed's.
func (b *bed) alsoMake(suffix string) {
	require.NoError(b.t, b.broker.Make(b.t.Context(), b.topic+suffix))
	b.t.Cleanup(func() { _ = b.broker.Remove(context.Background(), b.topic+suffix) })
}

// meanwhile runs work until the test ends.
func (b *bed) meanwhile(work func(context.Context) error) {
	ended := make(chan error, 1)
	go func() { ended <- work(b.t.Context()) }()
	b.t.Cleanup(func() { require.NoError(b.t, <-ended) })
}

func (b *bed) published() {
	b.t.Helper()
	b.until("all events are published", func() bool {
		state, err := b.store().State(b.t.Context())
		return err == nil && state.Oldest() == 0
	})
}

func (b *bed) exec(statement string) {
	b.t.Helper()
	_, err := b.db.ExecContext(b.t.Context(), statement)
	require.NoError(b.t, err)
}

func (b *bed) number(query string) (found int) {
	b.t.Helper()
	require.NoError(b.t, b.db.QueryRowContext(b.t.Context(), query).Scan(&found))
	return found
}

// sendTwice publishes each order twice. Each has 100 cents, but for the poison.
func (b *bed) sendTwice(poisonous int) {
	var all []brokers.Message
	for i := range 2 * orders {
		id, cents := fmt.Sprint("o", i%orders), 100
		if id == poison {
			cents = poisonous
		}
		all = append(all, brokers.Message{Key: id, Payload: fmt.Appendf(nil, `{"id": %q, "from": "ann", "to": "bob", "cents": %d}`, id, cents)})
	}
	require.NoError(b.t, b.broker.Publish(b.t.Context(), b.topic, all...))
}

func (b *bed) until(what string, holds func() bool) {
	b.t.Helper()
	await.True(b.t, patience, 20*time.Millisecond, holds, "waiting until %s", what)
}

func (b *bed) drained() {
	b.t.Helper()
	b.until("all messages are acked", func() bool {
		done, total, err := b.broker.Progress(b.t.Context(), b.topic)
		return err == nil && total >= 2*orders && done == total
	})
}
