package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// keyCounter counts how often a relay reads the blocked keys of a bucket.
type keyCounter struct {
	*postgres.Store
	reads atomic.Int32
}

func (c *keyCounter) ReadHoldup(ctx context.Context, bucket int, limit store.Limit, except []string) (store.Holdup, error) {
	held, err := c.Store.ReadHoldup(ctx, bucket, limit, except)
	if len(held.Keys) > 0 {
		c.reads.Add(1)
	}
	return held, err
}

func TestRelay_DoesNotReadManyDeadKeysForEachRetry(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.append(text("k", "first"))
	_, err := b.db.Pool.Exec(t.Context(), fmt.Sprintf(`
INSERT INTO %[1]s.outbox_parked (id, at, next_at, dead_at, attempts, bucket, ordering_key, message_id, topic, last_error, headers, payload)
SELECT -i, now(), now(), now(), 1, bucket, i, i, topic, '', '{}', '' FROM %[1]s.outbox, generate_series(1, 200) AS i`, b.db.Schema))
	require.NoError(t, err)
	b.append(text("k", "second"))
	const retries = 5
	tries := 0
	b.sink.failWith(func(store.Outgoing) error {
		if tries++; tries <= retries {
			return errors.New("not yet")
		}
		return nil
	})
	st := &keyCounter{Store: b.st}
	b.runOn(st, b.sink, func(config *outbox.RelayConfig) { config.MaxAttempts, config.LeaseFor = 2*retries, patience })
	b.published("first", "second")
	require.Equal(t, []string{"first", "second"}, b.sink.payloads())
	require.Less(t, int(st.reads.Load()), retries)
}
