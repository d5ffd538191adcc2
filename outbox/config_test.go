package outbox_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/memory"
)

func TestNewRelay_TakesEachLimitAndNothingBeyondIt(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		field         string
		limit, beyond outbox.RelayConfig
	}{
		{"PageMessages", outbox.RelayConfig{PageMessages: 1}, outbox.RelayConfig{PageMessages: -1}},
		{"PageMessages", outbox.RelayConfig{PageMessages: 10_000}, outbox.RelayConfig{PageMessages: 10_001}},
		{"PageBytes", outbox.RelayConfig{PageBytes: 1}, outbox.RelayConfig{PageBytes: -1}},
		{"LeaseFor", outbox.RelayConfig{LeaseFor: time.Second}, outbox.RelayConfig{LeaseFor: time.Second - 1}},
		{"PollMax", outbox.RelayConfig{PollMax: 5 * time.Millisecond}, outbox.RelayConfig{PollMax: 5*time.Millisecond - 1}},
		{"PollMax", outbox.RelayConfig{PollMax: time.Minute}, outbox.RelayConfig{PollMax: time.Minute + 1}},
		{"MaxAttempts", outbox.RelayConfig{MaxAttempts: 1}, outbox.RelayConfig{MaxAttempts: -1}},
		{"RetryMax", outbox.RelayConfig{RetryMin: 1}, outbox.RelayConfig{RetryMin: -1}},
		{"RetryMax", outbox.RelayConfig{RetryMin: 5 * time.Minute}, outbox.RelayConfig{RetryMin: 5*time.Minute + 1}},
		{"RetryMax", outbox.RelayConfig{RetryMax: time.Second}, outbox.RelayConfig{RetryMax: time.Second - 1}},
		{"KeepPublished", outbox.RelayConfig{KeepPublished: time.Minute}, outbox.RelayConfig{KeepPublished: time.Minute - 1}},
		{"KeepPublished", outbox.RelayConfig{KeepPublished: -1}, outbox.RelayConfig{KeepPublished: 1}},
	} {
		_, err := outbox.NewRelay(memory.New(), newMemorySink(), row.limit)
		require.NoError(t, err, row.field)
		_, err = outbox.NewRelay(memory.New(), newMemorySink(), row.beyond)
		require.ErrorContains(t, err, row.field+": ")
	}
}
