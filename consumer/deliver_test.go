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
	"github.com/oncebox/oncebox/internal/headers"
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

func TestDeliver_RetriesByItselfAndSpendsNoAttemptOnAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, runs, away := setup(t, func(c *consumer.Config) { c.StoreRetries = -1 }), 0, dedup.NotNow(io.EOF)
		b.faulty.begins = []error{store.ErrUnavailable, store.ErrUnavailable}
		handle := putting("1", &runs, io.EOF, away, away, away, io.EOF)
		require.NoError(t, b.Deliver(t.Context(), delivery("1", "{}"), handle))
		require.NoError(t, b.Deliver(t.Context(), delivery("1", "{}"), handle))
		require.Equal(t, 6, runs)
		b.effects("1")
	})
}

func TestDeliver_LogsTheClaimOfAMessageThatItRetries(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	b, runs := setup(t, func(c *consumer.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) }), 0
	require.NoError(t, b.Deliver(t.Context(), delivery("1", "{}"), putting("1", &runs, errors.New("no stock"))))
	claim, err := dedup.NewClaimID("billing", dedup.Key{Scope: dedup.Global, ID: "1"})
	require.NoError(t, err)
	require.Regexp(t, "message has failed, and is retried.* claim="+claim.String(), log.String())
}

func TestDeliver_KeepsWhatFailsAsALetterThatARedeliveryDoesNotRun(t *testing.T) {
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
			require.NoError(t, b.Deliver(t.Context(), sent, func(ctx context.Context) error {
				clear(sent.Payload)
				return errors.Join(putting("1", &runs)(ctx), c.fail())
			}))
			require.NoError(t, b.Deliver(t.Context(), delivery("1", "as it came"), putting("1", &runs)))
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

func TestDeliver_RefusesAReusedKey(t *testing.T) {
	t.Parallel()
	b, runs := setup(t, func(c *consumer.Config) { c.Fingerprint = sameCents(t) }), 0
	require.NoError(t, b.Deliver(t.Context(), delivery("1", `{"cents": 1000}`), putting("1", &runs)))
	require.NoError(t, b.Deliver(t.Context(), delivery("1", `{"cents": 9900}`), putting("1", &runs)))
	require.Equal(t, 1, runs)
	require.Equal(t, dedup.ClassKeyReused, b.onlyLetter().Class)
}

func TestDeliver_FailsOnlyWhenItsContextEndsOrItIsUsedWrongly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, runs := setup(t, nil), 0
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		require.ErrorIs(t, b.Deliver(ctx, delivery("1", ""), func(context.Context) error { return dedup.NotNow(io.EOF) }), context.DeadlineExceeded)
		require.ErrorIs(t, b.Deliver(ctx, delivery("1", ""), putting("1", &runs)), context.DeadlineExceeded)
		require.ErrorContains(t, b.Deliver(t.Context(), consumer.Delivery{}, putting("1", &runs)), "Topic: missing")
		calls := setup(t, func(c *consumer.Config) { c.Key = consumer.NoMessages() })
		require.ErrorContains(t, calls.Deliver(t.Context(), delivery("1", ""), putting("1", &runs)), "NoMessages")
		require.Zero(t, runs)
	})
}

func TestDeliver_InObserveModeReturnsTheHandlersError(t *testing.T) {
	t.Parallel()
	b, runs := setup(t, func(c *consumer.Config) { c.Mode = dedup.Observe }), 0
	handle := putting("1", &runs, io.EOF)
	require.ErrorIs(t, b.Deliver(t.Context(), delivery("1", ""), handle), io.EOF)
	require.NoError(t, b.Deliver(t.Context(), delivery("1", ""), handle))
	require.NoError(t, b.Deliver(t.Context(), delivery("1", ""), handle))
	require.Equal(t, 3, runs)
}

func TestDeliver_ARedrivenCopyKeepsItsIDAndRunsOnlyForItsConsumer(t *testing.T) {
	t.Parallel()
	byID := func(c *consumer.Config) { c.Key = consumer.MessageUUID() }
	b, runs := setup(t, byID), 0
	first := consumer.Delivery{Topic: "orders", ID: "partition 0, offset 7", OrderingKey: "\x00\xff", Metadata: map[string]string{"binary": "\xfe"}}
	require.NoError(t, b.Deliver(t.Context(), first, putting("1", &runs, dedup.Permanent(io.EOF))))
	letter := b.onlyLetter()
	order := store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID, Who: "ann", Why: "mended"}}
	sent, err := order.Message(letter, 0)
	require.NoError(t, err)
	_, err = b.memory.Redrive(t.Context(), order)
	require.NoError(t, err)

	id, key := headers.Restored(sent.ID, sent.Key, sent.Headers)
	require.Equal(t, []string{"\x00\xff", "\xfe"}, []string{key, sent.Headers["binary"]})
	sent.Headers[headers.UUID] = id
	again := consumer.Delivery{Topic: sent.Topic, ID: "partition 0, offset 8", Metadata: sent.Headers}
	other := setup(t, func(c *consumer.Config) { byID(c); c.Name = "shipping" })
	require.NoError(t, other.Deliver(t.Context(), again, putting("1", &runs)))
	other.effects()
	require.NoError(t, b.Deliver(t.Context(), again, putting("1", &runs)))
	require.NoError(t, b.Deliver(t.Context(), first, putting("1", &runs)))
	b.effects("1")
	require.Equal(t, 2, runs)
}

func TestDeliver_ReportsItsTopics(t *testing.T) {
	t.Parallel()
	b, runs := setup(t, nil), 0
	require.NoError(t, b.Deliver(t.Context(), delivery("1", ""), putting("1", &runs)))
	reports, err := b.memory.Reports(t.Context(), 10)
	require.NoError(t, err)
	require.Equal(t, []string{"messages", "orders"}, []string{reports[0].Settings.Front, reports[0].Settings.Topics})
}

func TestDeliver_UnderALeaseParksAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setupLeased(t, nil)
		for range 2 {
			for id, end := range map[string]error{"paid": nil, "unknown": io.EOF} {
				require.NoError(t, b.Deliver(t.Context(), delivery(id, ""), func(ctx context.Context) error {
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

func TestDo_SaysWhatItIgnoresAndNamesDeliver(t *testing.T) {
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
	require.Equal(t, 2, strings.Count(log.String(), "call Deliver"))
}

func TestDeliver_ATombstoneIsRedrivenAsOne(t *testing.T) {
	t.Parallel()
	for want, payload := range map[string][]byte{"true": nil, "": {}} {
		b, runs, gone := setup(t, nil), 0, delivery("1", "")
		gone.OrderingKey, gone.Payload = "customer-1", payload
		require.NoError(t, b.Deliver(t.Context(), gone, putting("1", &runs, dedup.Permanent(io.EOF))))
		sent, err := store.RedriveOrder{}.Message(b.onlyLetter(), 0)
		require.NoError(t, err)
		require.Equal(t, want, sent.Headers[headers.Tombstone])
	}
}
