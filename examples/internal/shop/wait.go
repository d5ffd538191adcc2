package shop

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Until waits for check to return nil. If ctx ends first, it returns the last error.
func Until(ctx context.Context, check func() error) error {
	for {
		err := check()
		if err == nil {
			return nil
		}
		select {
		case <-time.After(50 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

// AwaitAcks waits until a topic in Postgres has at least so many messages, a consumer has acked all that it has, and none
// is deferred.
func AwaitAcks(ctx context.Context, pool *pgxpool.Pool, consumer, topic string, atLeast int) error {
	return Until(ctx, func() error {
		var total, acked, deferred int
		err := pool.QueryRow(ctx, `
SELECT count(*), count(*) FILTER (WHERE (transaction_id, "offset") <= (last_processed_transaction_id, offset_acked)),
       (SELECT count(*) FROM inbox_deferred)
FROM watermill_`+topic+` LEFT JOIN watermill_offsets_`+topic+` ON consumer_group = $1`, consumer).Scan(&total, &acked, &deferred)
		if err == nil && (acked < max(total, atLeast) || deferred > 0) {
			return fmt.Errorf("%d of %d messages of %s are acked, and %d deferred", acked, max(total, atLeast), topic, deferred)
		}
		return err
	})
}
