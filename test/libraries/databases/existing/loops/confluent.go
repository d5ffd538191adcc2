package loops

import (
	"context"
	"log"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"

	"github.com/oncebox/oncebox/consumer"
)

// Confluent needs a config with the brokers and the group.
func Confluent(ctx context.Context, config kafka.ConfigMap, topic string, feed Feed) error {
	config["enable.auto.offset.store"], config["auto.offset.reset"] = false, "earliest"
	client, err := kafka.NewConsumer(&config)
	if err != nil {
		return err
	}
	defer client.Close()
	for err = client.Subscribe(topic, nil); err == nil; err = ctx.Err() {
		switch m := client.Poll(1000).(type) {
		case kafka.Error:
			if log.Print(m); m.IsFatal() {
				return m
			}
		case *kafka.Message:
			d := consumer.Delivery{OrderingKey: string(m.Key), Payload: m.Value, Sent: m.Timestamp, Metadata: map[string]string{}}
			for _, h := range m.Headers {
				d.Metadata[h.Key] = string(h.Value)
			}
			if err := feed.Deliver(ctx, "billing", d); err != nil {
				return err
			}
			if _, err := client.StoreMessage(m); err != nil {
				return err
			}
		}
	}
	return err
}
