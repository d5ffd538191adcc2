package outbox_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

func (b *bed) kept() (count int) {
	b.t.Helper()
	require.NoError(b.t, b.db.Pool.QueryRow(b.t.Context(), `SELECT count(*) FROM `+pgx.Identifier{b.db.Schema, "outbox"}.Sanitize()).Scan(&count))
	return count
}

func TestRelay_DeletesPublishedMessagesAfterADay(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.append(text("a", "1"))
	_, err := b.db.Pool.Exec(t.Context(), `UPDATE `+pgx.Identifier{b.db.Schema, "outbox"}.Sanitize()+` SET at = at - interval '25 hours'`)
	require.NoError(t, err)
	b.run(nil)
	b.eventually(func() bool { return b.kept() == 0 }, func() string { return fmt.Sprint(b.sink.payloads()) })
	b.append(text("a", "2"))
	b.published("1", "2")
	require.Equal(t, 1, b.kept())
}

// The slot that is being written is emptied when it is idle for a moment, and closed when it is not.
func TestRelay_LosesAndReordersNothingWhileItsMessagesExpire(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.run(nil)
	var enough atomic.Bool
	var writers sync.WaitGroup
	sent := make([][]string, 3)
	for writer := range sent {
		writers.Go(func() {
			for n := 0; !enough.Load(); n++ {
				one := text(strconv.Itoa(writer), strconv.Itoa(n))
				ctx := context.WithoutCancel(t.Context())
				assert.NoError(t, pgx.BeginFunc(ctx, b.db.Pool, func(tx pgx.Tx) error { return outbox.Append(ctx, b.st.Tx(tx), one) }))
				sent[writer] = append(sent[writer], string(one.Payload))
			}
		})
	}
	stop := func() { enough.Store(true); writers.Wait() }
	defer stop()
	var rounds int
	expire := func() {
		done, err := b.st.Expire(t.Context(), store.ExpiryOrder{Part: store.SweepPublished})
		require.NoError(t, err)
		rounds += min(int(done.Removed), 1)
	}
	b.eventually(func() bool { expire(); return rounds >= 3 }, func() string { return fmt.Sprint(rounds, " times") })
	stop()
	b.eventually(func() bool { expire(); return b.kept() == 0 }, func() string { return fmt.Sprint(b.kept(), " are kept") })
	for writer, payloads := range sent {
		require.Equal(t, payloads, b.sink.payloadsOf(strconv.Itoa(writer)))
	}
}
