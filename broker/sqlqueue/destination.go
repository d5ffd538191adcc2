package sqlqueue

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/store"
)

func (c *connection) Destination(ctx context.Context) destination.Broker {
	found := destination.Broker{Kind: destination.Postgres, Hosts: c.config.Pool.Config().ConnConfig.Host, Schema: c.config.Schema}
	_ = c.config.Pool.QueryRow(ctx, `SELECT current_database()::text`).Scan(&found.Space) // it stays unknown
	return found
}

func (c *connection) Refuse(message store.Message) error {
	if _, err := c.tableOf(message.Topic); err != nil {
		return fmt.Errorf("Topic: %w", err)
	}
	return nil
}
