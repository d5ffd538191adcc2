package sqlqueue

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/internal/destination"
	"github.com/oncebox/oncebox/internal/pgshared/beside"
	"github.com/oncebox/oncebox/internal/pgshared/streams"
	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

const findPlace = `SELECT current_database()::text, coalesce(nullif($1::text, ''), current_schema()::text, '')`

// Destination names the host and the schema, and the database if it answers; see [destination.Named].
func (c *connection) Destination(ctx context.Context) destination.Broker {
	found := destination.Broker{Kind: destination.Postgres, Schema: c.config.Schema}
	if servers := beside.AddressOf(c.config.Pool.Config().ConnConfig).Servers; len(servers) > 0 {
		found.Hosts = servers[0].Host
	}
	_ = c.config.Pool.QueryRow(ctx, findPlace, found.Schema).Scan(&found.Space, &found.Schema)                      // they stay unknown
	_ = c.config.Pool.QueryRow(ctx, `SELECT system_identifier::text FROM pg_control_system()`).Scan(&found.Cluster) // not every host allows that
	return found
}

// Refuse rejects a topic that can't have a table; see [destination.Refusing].
func (c *connection) Refuse(message store.Message) error {
	if _, err := c.tableOf(message.Topic); err != nil {
		return fmt.Errorf("Topic: %w", err)
	}
	return nil
}

// Join asks the outbox before and after its own pool, so that a restart does not pass for another server; see [rounds.Joiner].
func (s *sink) Join(ctx context.Context, books *rounds.Books) (rounds.Publish, error) {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	var own string
	before, first := books.Locate(ctx)
	err := classify(s.config.Pool.QueryRow(ctx, rounds.Locate).Scan(&own))
	after, second := books.Locate(ctx)
	if first != nil || second != nil || before != after {
		return nil, errors.Join(outbox.ErrOutage, first, second)
	}
	if err == nil && own != after {
		return nil, nil
	}
	joint := &sink{connection: s.connection, turn: s.turn, books: books}
	if err == nil {
		err = joint.write(ctx, writeTimeout)
	}
	if errors.Is(err, outbox.ErrTopicOutage) && !streams.IsLocked(err) {
		return nil, fmt.Errorf("%w, since the broker's Pool can't write to the outbox in its database, and events could be published twice: "+
			"give its role what `oncebox migrate grants --for relay` prints: %w", outbox.ErrClosed, err)
	}
	return joint.publishStep, err
}
