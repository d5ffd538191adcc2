package sqlqueue_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/sqlqueue"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

// lines is a logger that keeps what is said, without what is for those who debug.
type lines chan string

func (l lines) Error(text string, _ error, _ watermill.LogFields) { l <- text }
func (l lines) Info(text string, _ watermill.LogFields)           { l <- text }
func (lines) Debug(string, watermill.LogFields)                   {}
func (lines) Trace(string, watermill.LogFields)                   {}
func (l lines) With(watermill.LogFields) watermill.LoggerAdapter  { return l }

// overhear moves the bed to an empty database, and returns a logger.
func (b *bed) overhear() lines {
	b.db = pgtest.Alone(b.t)
	return make(lines, 100)
}

func TestSubscribe_WaitsForAMissingTable(t *testing.T) {
	t.Parallel()
	b := setup(t, true)
	said := b.overhear()
	messages, err := b.subscriber(func(config *sqlqueue.Config) { config.Logger = said }).Subscribe(t.Context(), "orders")
	require.NoError(t, err)
	require.Equal(t, "Table is missing; waiting for it", <-said)
	b.make("orders")
	b.publish(0, 1)
	(<-messages).Ack()
	require.Equal(t, "Table is there", <-said)
	b.settled()
}

func TestSubscriber_TellsInTwoLinesThatTheDatabaseIsAway(t *testing.T) {
	both(t, func(b *bed) {
		said := b.overhear()
		b.make("orders")
		var away atomic.Bool
		own := b.db.Pool.Config()
		dial := own.ConnConfig.DialFunc
		own.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			if away.Load() {
				return nil, errors.New("cable is cut")
			}
			return dial(ctx, network, address)
		}
		own.ConnConfig.RuntimeParams["application_name"] = b.db.Schema + "_away"
		pool, err := pgxpool.NewWithConfig(t.Context(), own)
		require.NoError(b.t, err)
		b.t.Cleanup(pool.Close)
		b.publish(0, 1)
		messages, err := b.subscriber(func(config *sqlqueue.Config) { config.Pool, config.Logger, config.Batch = pool, said, 1 }).Subscribe(t.Context(), "orders")
		require.NoError(b.t, err)
		msg := <-messages
		away.Store(true)
		b.exec(`SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = $1`, b.db.Schema+"_away")
		msg.Ack()
		require.Equal(b.t, "Broker is unavailable; its messages wait", <-said)
		away.Store(false)
		require.Equal(b.t, "Broker is back", <-said)
		b.settled()
		require.Empty(b.t, said)
	})
}

// Whoever writes rows without Watermill need not know what it expects.
func TestSubscriber_ReadsWhatAnyoneWrites(t *testing.T) {
	t.Parallel()
	for fact, row := range map[string]struct {
		kind, payload, metadata string
		want                    string
		means                   message.Metadata
	}{
		"JSON as it was written":  {"json", `{"b":  1, "a": 2}`, `{"id": "1"}`, `{"b":  1, "a": 2}`, message.Metadata{"id": "1"}},
		"bytes":                   {"bytea", "\\x00ff", `{}`, "\x00\xff", message.Metadata{}},
		"text":                    {"text", "no JSON", `{}`, "no JSON", message.Metadata{}},
		"numbers and objects":     {"json", `1`, `{"id": 17, "big": 12345678901234567890, "to": {"a": [1]}, "paid": true, "not": null}`, `1`, message.Metadata{"id": "17", "big": "12345678901234567890", "to": `{"a": [1]}`, "paid": "true"}},
		"text with a NUL":         {"json", `1`, `{"id": "a\u0000"}`, `1`, message.Metadata{"id_base64": "YQA="}},
		"metadata that is a list": {"json", `1`, `[1]`, `1`, message.Metadata{}},
	} {
		t.Run(fact, func(t *testing.T) {
			t.Parallel()
			b := setup(t, false)
			b.make("orders")
			b.exec(`ALTER TABLE ` + b.in("watermill_orders") + ` DROP COLUMN payload, ADD COLUMN payload ` + row.kind)
			b.exec(`INSERT INTO `+b.in("watermill_orders")+` (uuid, payload, metadata) VALUES ('1', $1::text::`+row.kind+`, $2::text::json)`, row.payload, row.metadata)
			messages, err := b.subscriber().Subscribe(t.Context(), "orders")
			require.NoError(t, err)
			msg := <-messages
			require.Equal(t, row.want, string(msg.Payload))
			require.Equal(t, row.means, msg.Metadata)
			msg.Ack()
			b.settled()
		})
	}
}

func TestSubscriber_DeletesWhatIsAcked(t *testing.T) {
	t.Parallel()
	b := setup(t, false)
	b.make("orders")
	b.publish(0, 10)
	b.route(b.subscriber(func(config *sqlqueue.Config) { config.DeleteAcked = true }), b.billing().Middleware(note))
	require.Eventually(t, func() bool {
		return b.db.Counts(t, `SELECT 'left', count(*)::int FROM %s`, "watermill_orders")["left"] == 0
	}, patience, 10*time.Millisecond)
	require.Equal(t, numbered(10), b.noted())
}

// The transaction of a message may take longer than others that began later.
func TestSubscriber_QueueFindsWhatIsCommittedLate(t *testing.T) {
	t.Parallel()
	b := setup(t, false)
	b.make("orders")
	late, err := b.db.Pool.Begin(t.Context())
	require.NoError(t, err)
	_, err = late.Exec(t.Context(), `INSERT INTO `+b.in("watermill_orders")+` (uuid, metadata) VALUES ('order-0', '{"order_id": "order-0"}')`)
	require.NoError(t, err)
	b.publish(1, 3)
	var done looks
	b.route(b.subscriber(b.counting(&done)), b.billing().Middleware(note))
	b.settled()
	before := done.forFirst.Load() // it reads from the lower of the last two offsets that it has found
	require.Eventually(t, func() bool { return done.forFirst.Load() >= before+2 }, patience, 10*time.Millisecond)
	require.NoError(t, late.Commit(t.Context()))
	b.settled()
	require.Equal(t, append(numbered(4)[1:], "order-0"), b.noted())
}

// Behind a pooler no statement may be prepared by name.
func TestSubscriber_InEachWayToSendStatements(t *testing.T) {
	both(t, func(b *bed) {
		b.publish(0, 30)
		for i, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheDescribe, pgx.QueryExecModeExec, pgx.QueryExecModeSimpleProtocol} {
			own := b.db.Pool.Config()
			own.ConnConfig.DefaultQueryExecMode = mode
			pool, err := pgxpool.NewWithConfig(b.t.Context(), own)
			require.NoError(b.t, err)
			sub := b.subscriber(func(config *sqlqueue.Config) { config.Pool = pool })
			messages, err := sub.Subscribe(b.t.Context(), "orders")
			require.NoError(b.t, err)
			for range 10 {
				(<-messages).Ack()
			}
			require.NoError(b.t, sub.Close(), mode)
			pool.Close()
			require.Equal(b.t, 20-10*i, b.open(), mode)
		}
	})
}
