package existing_test

import (
	"testing"

	"github.com/oncebox/oncebox/internal/testing/child"
	"github.com/oncebox/oncebox/test/kit/brokers"
	"github.com/oncebox/oncebox/test/kit/private"
)

func TestLoops_OutliveAKillOfTheirBroker(t *testing.T) {
	t.Parallel()
	for _, broker := range []string{brokers.Kafka, brokers.RabbitMQ, brokers.NATS} {
		t.Run(broker, func(t *testing.T) {
			t.Parallel()
			at, restart := private.Start(t, broker)
			beds := make(map[*bed]*child.Process)
			for name, one := range clients {
				if one.broker == broker {
					b := setupAt(t, at, broker, invoices)
					b.alsoMake("_invoices")
					b.sendTwice(100)
					beds[b] = b.live(job{Loop: name})
				}
			}
			for b := range beds {
				b.drained()
			}
			restart()
			for b, process := range beds {
				b.until("the broker takes a message", func() bool {
					again, err := brokers.Open(t.Context(), broker, at)
					if err != nil {
						return false
					}
					defer again.Close()
					return again.Publish(t.Context(), b.topic, brokers.Message{Key: "late", Payload: []byte(`{"id": "late", "cents": 100}`)}) == nil
				})
				b.until("it is billed", func() bool { return b.number(`SELECT count(*) FROM invoices`) > orders || process.Ended() })
				b.hasInvoices(orders + 1)
			}
		})
	}
}
