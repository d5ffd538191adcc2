package nats

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

func TestAccept_TakesADurableAtEachLimitAndNoneBeyondIt(t *testing.T) {
	t.Parallel()
	type held = jetstream.ConsumerConfig
	plain := Config{Durable: "billing", FilterSubject: "orders", AckWait: time.Minute, Concurrency: 2, Batch: 5, MaxDeliver: 3}.withDefaults()
	for field, set := range map[string]func(h *held, below int){
		"AckWait":         func(h *held, below int) { h.AckWait = time.Minute - time.Duration(below) },
		"BackOff":         func(h *held, below int) { h.BackOff = []time.Duration{time.Hour, time.Minute - time.Duration(below)} },
		"MaxAckPending":   func(h *held, below int) { h.MaxAckPending = 10 - below },
		"MaxRequestBatch": func(h *held, below int) { h.MaxRequestBatch = 5 - below },
		"MaxDeliver":      func(h *held, below int) { h.MaxDeliver = 3 - below },
		"PinnedTTL":       func(h *held, below int) { h.PinnedTTL = shortestPin - time.Duration(below) },
	} {
		config := plain
		if field == "PinnedTTL" {
			config.OrderingKey = new(Order)
		}
		durable := config.durable()
		set(&durable, 0)
		require.NoError(t, config.accept(durable), field)
		set(&durable, 1)
		require.ErrorContains(t, config.accept(durable), field+": ")
	}
	unlimited := plain.durable()
	unlimited.MaxAckPending, unlimited.MaxDeliver = 0, 0
	require.NoError(t, plain.accept(unlimited))
}
