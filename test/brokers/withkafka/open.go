// Package withkafka opens Kafka, too. It is separate from package brokers because Kafka's client is a third of
// what the demo would download, and people wait for that.
package withkafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/test/brokers"
)

// Open connects to a broker by its name: any but Redis.
func Open(ctx context.Context, name string, at brokers.Addresses) (brokers.Broker, error) {
	if name != brokers.Kafka {
		return brokers.OpenLight(ctx, name, at)
	}
	if at.Kafka == "" {
		return nil, errors.New("open kafka: it has no address; `make` runs commands behind test/env, which starts the servers")
	}
	opened, err := openKafka(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("open kafka: %w", err)
	}
	return opened, nil
}
