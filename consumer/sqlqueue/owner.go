package sqlqueue

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/internal/pgshared/streams"
)

// uncutBytes is the length below which a name is neither cut nor the result of a cut. Postgres keeps 63 bytes of a
// name, or up to three fewer to end on a whole character.
const uncutBytes = 60

// noteOwner records what a table is first used for, and returns whether that is $3. The row is among the leases,
// under a name that no table has, so it is never taken for one.
const noteOwner = `
INSERT INTO {reading} AS first (messages, consumer_group, reader, until, taken)
VALUES ('owner of ' || $1::text::name, $2, '00000000-0000-0000-0000-000000000000', 'infinity', ARRAY[$3::bigint])
ON CONFLICT (messages, consumer_group, reader) DO UPDATE SET until = first.until
RETURNING first.taken = ARRAY[$3::bigint], first.messages`

// own refuses a table that already serves another owner. Two topics can end up with one table, because Postgres
// cuts long names without an error. They would then mix their messages, or move each other's position.
func own(ctx context.Context, pool *pgxpool.Pool, named names, table, group, owner string) error {
	var ours bool
	var row string
	if err := pool.QueryRow(ctx, named.in(noteOwner), table, group, streams.Number(owner)).Scan(&ours, &row); err != nil {
		return fmt.Errorf("note the topic of table %s: %w", table, err)
	}
	if !ours {
		return fmt.Errorf("table %s is already that of another topic (Postgres cuts names to 63 bytes): give each topic its own "+
			"with Config.Tables, or, if the other topic is gone, delete from %s where messages is %q", table, named.reading, row)
	}
	return nil
}
