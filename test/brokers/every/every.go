// Package every opens every broker. It is separate because Redis' client takes longer to compile than those of
// all others.
package every

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/test/brokers"
	"github.com/oncebox/oncebox/test/brokers/withkafka"
)

// Open connects to a broker by its name.
func Open(ctx context.Context, name string, at brokers.Addresses) (brokers.Broker, error) {
	if name != brokers.Redis {
		return withkafka.Open(ctx, name, at)
	}
	if at.Redis == "" {
		return nil, errors.New("open redis: it has no address; `make` runs commands behind test/env, which starts the servers")
	}
	opened, err := openRedis(ctx, at)
	if err != nil {
		return nil, fmt.Errorf("open redis: %w", err)
	}
	return opened, nil
}
