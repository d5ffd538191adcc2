package layouts_test

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
)

type deliverer interface {
	Deliver(ctx context.Context, delivery consumer.Delivery, handle func(context.Context) error) error
}

func init() {
	deliverOrders = func(t *testing.T, st backend) {
		config := consumer.Config{Name: "booking", Key: consumer.JSONFields("id"), Logger: silent}
		var booking deliverer
		var err error
		if *storeFlag == "Redis" {
			booking, err = consumer.NewLeased(st, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(time.Hour)})
		} else {
			booking, err = consumer.New(st, config)
		}
		require.NoError(t, err)
		for payload, failure := range map[string]error{ordinary: nil, `{"id":"refused","cents":1}`: dedup.Permanent(io.EOF)} {
			delivery := consumer.Delivery{Topic: "orders", Payload: []byte(payload)}
			require.NoError(t, booking.Deliver(t.Context(), delivery, func(context.Context) error { return failure }))
		}
	}
}
