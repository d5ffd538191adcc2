package e2e_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

func TestLanes_TheSubscribersOrderingKeyHoldsThroughADeadLetter(t *testing.T) {
	onEachLaneBroker(t, func(b *laneBed) {
		billing, err := newBilling(b.db.Pool, b.db.Schema, neverDead)
		require.NoError(b.t, err)
		sub, err := laneWorker{Broker: b.kind.name, Topic: b.topics[0], Batch: 1, Defers: true}.subscriber(b.t.Context(), billing)
		require.NoError(b.t, err)
		router := laneRouter(sub, b.topics[0], billing, func(msg *message.Message) error {
			if msg.Metadata.Get("order_id") == "a/0" {
				return dedup.Permanent(errors.New("a bug"))
			}
			return b.book(msg)
		})
		ended := make(chan error, 1)
		go func() { ended <- router.Run(context.WithoutCancel(b.t.Context())) }()
		b.t.Cleanup(func() { assert.NoError(b.t, errors.Join(router.Close(), <-ended, sub.Close())) })

		b.publish(2, "a", "b")
		b.booked("b", 2)
		var booked, deferred int
		require.EventuallyWithT(b.t, func(t *assert.CollectT) {
			require.NoError(t, b.db.Pool.QueryRow(b.t.Context(), `SELECT (SELECT count(*) FROM `+b.in("effect")+` WHERE order_id = 'a/1'), count(*) FROM `+
				b.in("inbox_deferred")+` WHERE payload = '{}'`).Scan(&booked, &deferred))
			require.Positive(t, booked+deferred)
		}, patience, 25*time.Millisecond)
		require.Zero(b.t, booked, "the later message has passed the dead letter")
	})
}
