package consumer_test

import (
	"context"
	"encoding/hex"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/testing/client"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// plainBooks has a consumer of either kind whose key is the field "order".
type plainBooks struct {
	t      *testing.T
	store  *memory.Store
	leased bool
	runs   int
}

func onBothPaths(t *testing.T, test func(t *testing.T, books *plainBooks)) {
	t.Helper()
	t.Parallel()
	for _, leased := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) { test(t, &plainBooks{t: t, store: memory.New(), leased: leased}) })
	}
}

// deliver has a new process take messages without timestamps.
func (b *plainBooks) deliver(config consumer.Config, payloads ...string) {
	b.t.Helper()
	config.Name, config.Key, config.Logger = "billing", consumer.JSONFields("order"), slog.New(slog.DiscardHandler)
	var made consumer.Protector
	made, err := consumer.New(b.store, config)
	if b.leased {
		made, err = consumer.NewLeased(b.store, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()})
	}
	require.NoError(b.t, err)
	for _, payload := range payloads {
		require.NoError(b.t, client.Deliver(b.t.Context(), made, consumer.Delivery{Topic: "orders", Payload: []byte(payload)}, func(context.Context) error { b.runs++; return nil }))
	}
}

func (b *plainBooks) letters() []store.StoredLetter {
	b.t.Helper()
	letters, err := b.store.ListLetters(b.t.Context(), store.LetterQuery{}, 10)
	require.NoError(b.t, err)
	return letters
}

func (b *plainBooks) sweepAfter(wait time.Duration) {
	b.t.Helper()
	time.Sleep(wait)
	sweeper, err := consumer.NewSweeper(b.store, consumer.SweeperConfig{Tombstones: -1})
	require.NoError(b.t, err)
	ctx, stop := context.WithTimeout(b.t.Context(), time.Hour)
	defer stop()
	require.NoError(b.t, sweeper.Run(ctx))
}

const (
	tenEuros      = `{"order": "o1", "cents": 1000, "sent": 1}`
	tenEurosLater = `{"order": "o1", "cents": 1000, "sent": 2}`
)

func TestFingerprint_IsThePayloadUntilFieldsAreChosen(t *testing.T) {
	onBothPaths(t, func(t *testing.T, books *plainBooks) {
		books.deliver(consumer.Config{}, tenEuros, tenEuros)
		cents, err := consumer.JSONFingerprint(dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "cents"}}})
		require.NoError(t, err)
		books.deliver(consumer.Config{Fingerprint: cents}, tenEuros)
		books.deliver(consumer.Config{NoFingerprint: true}, tenEurosLater)
		require.Empty(t, books.letters())

		books.deliver(consumer.Config{}, tenEurosLater)
		require.Len(t, books.letters(), 1)
		require.Equal(t, dedup.ClassKeyReused, books.letters()[0].Class)
		require.Equal(t, 1, books.runs)
	})
}

func TestFingerprint_OfAPayloadNeverChanges(t *testing.T) {
	t.Parallel()
	const sha256OfABC = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad"
	require.Equal(t, "01"+sha256OfABC, hex.EncodeToString(engine.PayloadFingerprint([]byte("abc")).Bytes()))
}

func TestRetention_ClaimsStayUntilAHorizonIsStated(t *testing.T) {
	const year = 365 * 24 * time.Hour
	onBothPaths(t, func(t *testing.T, books *plainBooks) {
		books.deliver(consumer.Config{}, tenEuros)
		books.sweepAfter(year)
		books.deliver(consumer.Config{}, tenEuros)
		require.Equal(t, 1, books.runs)
		require.Empty(t, books.letters())

		time.Sleep(time.Hour)
		stated := consumer.Config{Horizon: time.Hour}
		books.deliver(stated, `{"order": "o2"}`)
		books.sweepAfter(time.Hour)
		books.deliver(stated, tenEuros)
		require.Equal(t, 3, books.runs, "its claim is swept")
	})
}
