package sqlqueue

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/pgshared/beside"
	"github.com/oncebox/oncebox/store"
)

const findPlace = `SELECT current_database()::text, coalesce(nullif($1::text, ''), current_schema()::text, '')`

// Destination names the host and the schema, and the database if it answers; see [destination.Named].
func (c *connection) Destination(ctx context.Context) destination.Broker {
	found := destination.Broker{Kind: destination.Postgres, Schema: c.config.Schema}
	if servers := beside.AddressOf(c.config.Pool.Config().ConnConfig).Servers; len(servers) > 0 {
		found.Hosts = servers[0].Host
	}
	_ = c.config.Pool.QueryRow(ctx, findPlace, found.Schema).Scan(&found.Space, &found.Schema) // they stay unknown
	return found
}

// Refuse rejects a topic that can't have a table; see [destination.Refusing].
func (c *connection) Refuse(message store.Message) error {
	if _, err := c.tableOf(message.Topic); err != nil {
		return fmt.Errorf("Topic: %w", err)
	}
	return nil
}
