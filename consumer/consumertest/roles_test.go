package consumertest_test

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store/memory"
)

// Harnesses and jobs wrap their stores.
func TestOwnWrappers_CauseNoWarningOfMissingRoles(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	config := consumer.Config{Name: "billing", Key: consumer.MessageUUID(), Logger: slog.New(slog.NewTextHandler(&log, nil))}
	handle := func(*message.Message) error { return nil }
	consumertest.New(t, memory.New(), config, handle).Deliver(message.NewMessage("1", nil))
	consumertest.NewLeased(t, memory.New(), consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()}, nil, handle).
		Deliver(message.NewMessage("1", nil))
	_, err := jobs.New(memory.New(), jobs.Config{
		Name: "nightly", Every: time.Hour, Recovery: dedup.Manual, Logger: config.Logger,
		Do: func(context.Context, time.Time) error { return nil },
	})
	require.NoError(t, err)
	require.Empty(t, log.String())
}
