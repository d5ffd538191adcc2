package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// failsAgain redrives a letter twice. receive returns the metadata with which its message arrives.
func (b bench) failsAgain(receive func() map[string]string) {
	b.t.Helper()
	failedBefore := func(letter store.StoredLetter) time.Time {
		role, _ := b.Repairs.(store.Forecasting)
		forecasts, err := role.Forecast(b.t.Context(), []store.StoredLetter{letter})
		require.NoError(b.t, err)
		return forecasts[0].FailedBefore
	}
	letter := letterOf(claimOf(b.t, "1"))
	first := b.quarantined(letter, dedup.ClassInvalidKey)
	require.Zero(b.t, failedBefore(first))
	for range 2 {
		b.redriven(redrive(first))
		letter.Metadata = receive()
		require.WithinDuration(b.t, first.FirstAt, failedBefore(b.quarantined(letter, dedup.ClassInvalidKey)), time.Microsecond)
	}
	letter.MessageID = "has only its headers"
	require.Zero(b.t, failedBefore(b.quarantined(letter, dedup.ClassInvalidKey)))
}

func redriveOrder() []fact {
	return []fact{
		{"a published message keeps the time of its first letter", withBase | withOutbox | withRepairs | withForecasting, func(_ *testing.T, b bench) {
			reader := b.reader()
			b.failsAgain(func() map[string]string { return reader.read()[0].Headers })
		}},
		{"a deferred message keeps the time of its first letter", withDeferring | withRepairs | withForecasting, func(_ *testing.T, b bench) {
			b.tend()
			b.failsAgain(func() map[string]string {
				due := b.takeDue("m-1")[0]
				b.finishDue(due)
				return due.Metadata
			})
		}},
		{"a message is kept back behind one that its broker still knows", withBase | withOutbox | withRepairs, func(t *testing.T, b bench) {
			letter := letterOf(claimOf(t, "1"))
			letter.Metadata = map[string]string{"nats_stream": "ORDERS"}
			order := redrive(b.quarantined(letter, dedup.ClassInvalidKey))
			b.advance(time.Hour)
			order.KeptBefore = time.Minute
			kept, err := b.Repairs.Redrive(t.Context(), order)
			require.NoError(t, err)
			require.Equal(t, time.Minute, kept)
		}},
	}
}
