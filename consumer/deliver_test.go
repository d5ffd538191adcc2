package consumer_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

func delivery(id, payload string) consumer.Delivery {
	return consumer.Delivery{Topic: "orders", Payload: []byte(payload), Metadata: map[string]string{"order_id": id}, Sent: time.Now()}
}

// putting writes an order, and ends its runs with the errors in turn. After them it succeeds.
func putting(id string, runs *int, ends ...error) func(context.Context) error {
	return func(ctx context.Context) error {
		*runs++
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		return errors.Join(tx.Put(id, "billed"), take(&ends))
	}
}

func (b *bed) onlyLetter() store.StoredLetter {
	b.t.Helper()
	letters, err := b.memory.Letters(b.t.Context(), "billing", 10)
	require.NoError(b.t, err)
	require.Len(b.t, letters, 1)
	return letters[0]
}

func TestRedelivery_SpendsNoAttemptOnAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, runs, away := setup(t, func(c *consumer.Config) { c.StoreRetries = -1 }), 0, dedup.NotNow(io.EOF)
		b.faulty.begins = []error{store.ErrUnavailable, store.ErrUnavailable}
		handle := putting("1", &runs, io.EOF, away, away, away, io.EOF)
		require.NoError(t, client.Deliver(t.Context(), b, delivery("1", "{}"), handle))
		require.NoError(t, client.Deliver(t.Context(), b, delivery("1", "{}"), handle))
		require.Equal(t, 6, runs)
		b.effects("1")
	})
}

func TestRedelivery_KeepsWhatFailsAsALetterThatARedeliveryDoesNotRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		fail func() error
		runs int
	}{
		"for good":   {func() error { return dedup.Permanent(io.EOF) }, 1},
		"every time": {func() error { return io.EOF }, 3},
		"by a panic": {func() error { panic(io.EOF) }, 3},
	} {
		t.Run(name, func(t *testing.T) {
			b, runs, sent := setup(t, nil), 0, delivery("1", "as it came")
			require.NoError(t, client.Deliver(t.Context(), b, sent, func(ctx context.Context) error {
				return errors.Join(putting("1", &runs)(ctx), c.fail())
			}))
			require.NoError(t, client.Deliver(t.Context(), b, delivery("1", "as it came"), putting("1", &runs)))
			require.Equal(t, c.runs, runs)
			b.effects()
			letter := b.onlyLetter()
			require.Equal(t, []string{"orders", "as it came"}, []string{letter.Topic, string(letter.Payload)})
		})
	}
}

func sameCents(t *testing.T) consumer.FingerprintFunc {
	t.Helper()
	same, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(t, err)
	return same
}

func TestRedelivery_RefusesAReusedKey(t *testing.T) {
	t.Parallel()
	b, runs := setup(t, func(c *consumer.Config) { c.Fingerprint = sameCents(t) }), 0
	require.NoError(t, client.Deliver(t.Context(), b, delivery("1", `{"cents": 1000}`), putting("1", &runs)))
	require.NoError(t, client.Deliver(t.Context(), b, delivery("1", `{"cents": 9900}`), putting("1", &runs)))
	require.Equal(t, 1, runs)
	require.Equal(t, dedup.ClassKeyReused, b.onlyLetter().Class)
}

func TestRedelivery_UnderALeaseParksAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, nil)
		for range 2 {
			for id, end := range map[string]error{"paid": nil, "unknown": io.EOF} {
				require.NoError(t, client.Deliver(t.Context(), b, delivery(id, ""), func(ctx context.Context) error {
					b.charges.Add(1)
					return errors.Join(consumer.Settle(ctx, putting(id, new(int))), end)
				}))
			}
		}
		b.charged(2, "paid")
		b.dead(dedup.ClassIndeterminate)
		require.Equal(t, "orders", b.letters()[0].Topic)
	})
}

func TestDo_SaysWhatItIgnoresAndWhatHasIt(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	b, runs := setup(t, func(c *consumer.Config) {
		c.Fingerprint, c.Logger = sameCents(t), slog.New(slog.NewTextHandler(&log, nil))
	}), 0
	key, handle := dedup.Key{Scope: dedup.Global, ID: "1"}, putting("1", &runs, dedup.Permanent(io.EOF))
	_, err := b.Do(t.Context(), key, handle)
	require.ErrorIs(t, err, io.EOF)
	_, err = b.Do(t.Context(), key, handle)
	require.NoError(t, err)
	require.Equal(t, 1, strings.Count(log.String(), `settings="Fingerprint, MaxAttempts"`), log.String())
	require.Contains(t, log.String(), "Do keeps nothing of a permanent failure")
	require.Equal(t, 2, strings.Count(log.String(), "use Middleware or package loop"))
}
