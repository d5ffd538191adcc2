package main

import (
	"encoding/json"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/test/brokers"
)

// invoice is the payload of invoices.issued. Each account's invoices are numbered from 1.
type invoice struct {
	Order   string `json:"order_id"`
	Account int    `json:"account"`
	Number  int64  `json:"number"`
	Cents   int64  `json:"cents"`
}

// event is the message that announces the invoice. Those of one account are to come in order.
func (i invoice) event() (*message.Message, error) {
	payload, err := json.Marshal(i)
	if err != nil {
		return nil, err
	}
	event := message.NewMessage("", payload) // the outbox derives an ID that is the same on each run
	event.Metadata.Set(outbox.MetadataKey, fmt.Sprint("account-", i.Account))
	return event, nil
}

// directPublisher publishes to the broker at once, and waits for the confirmation.
type directPublisher struct{ to brokers.Broker }

func (p directPublisher) Publish(topic string, events ...*message.Message) error {
	for _, one := range events {
		if err := p.to.Publish(one.Context(), topic, brokers.Message{Key: one.Metadata.Get(outbox.MetadataKey), Payload: one.Payload}); err != nil {
			return err
		}
	}
	return nil
}

func (directPublisher) Close() error { return nil }
