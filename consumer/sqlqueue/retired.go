package sqlqueue

import (
	"context"
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

var errWasRetired = errors.New("an operator had retired this group, so a sweeper may have deleted rows that it has not read")

// comeBack returns the offset at which the group $2 was retired, and that of the next row, which is 0 if there is none.
const comeBack = `
WITH ended AS (
  DELETE FROM {reading} WHERE messages = ` + streams.RetiredFrom + `$1::text::name::text COLLATE "default" AND consumer_group = $2 RETURNING taken
)
SELECT taken[2], coalesce((
  SELECT "offset" FROM {messages} WHERE (transaction_id, "offset") > (taken[1]::text::xid8, taken[2]) ORDER BY transaction_id, "offset" LIMIT 1
), 0)
FROM ended`

// endRetirement makes sweepers wait for a retired group again, and says what it may have missed.
func endRetirement(ctx context.Context, config Config, named names, topic, offsets string) error {
	var acked, next int64
	trip, was := streams.NewTrip(settings), false
	trip.Queue(named.in(comeBack), offsets, config.Group).Query(func(found pgx.Rows) error {
		ended, err := pgx.ForEachRow(found, []any{&acked, &next}, func() error { return nil })
		was = ended.RowsAffected() > 0
		return err
	})
	if err := streams.Commit(ctx, config.Pool, trip); err != nil {
		return fmt.Errorf("enter group: %w", err)
	}
	if !was {
		return nil
	}
	config.Logger.Error("Retired group reads again, from where it had stopped", errWasRetired,
		watermill.LogFields{"topic": topic, "group": config.Group, "last_read_offset": acked, "next_offset": next})
	return nil
}
