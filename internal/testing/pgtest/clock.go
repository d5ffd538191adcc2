package pgtest

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// movableClock reads its offset, in microseconds, from a sequence. Replacing the function at each move would have every
// statement planned again, and a table would be read by snapshot, and with JIT where sequential scans are off.
const movableClock = `
CREATE SEQUENCE IF NOT EXISTS public.clock_offset MINVALUE -9223372036854775808;
GRANT SELECT ON public.clock_offset TO PUBLIC;
SELECT setval('public.clock_offset', %d);
CREATE OR REPLACE FUNCTION %s() RETURNS timestamptz LANGUAGE sql VOLATILE AS $$
  SELECT pg_catalog.clock_timestamp() + pg_catalog.pg_sequence_last_value('public.clock_offset') * interval '1 microsecond'
$$`

// Clock returns a function that moves the store's clock in a database of [Migrated], from the server's time on. Its calls
// must not overlap.
func (db *DB) Clock() (advance func(ctx context.Context, by time.Duration) error) {
	var ahead time.Duration
	movable := false
	return func(ctx context.Context, by time.Duration) (err error) {
		if ahead += by; movable {
			_, err = db.Pool.Exec(ctx, `SELECT setval('public.clock_offset', $1)`, ahead.Microseconds())
			return err
		}
		_, err = db.Pool.Exec(ctx, fmt.Sprintf(movableClock, ahead.Microseconds(), pgx.Identifier{db.Schema, "clock"}.Sanitize()))
		movable = err == nil
		return err
	}
}
