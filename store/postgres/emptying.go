package postgres

import "context"

// emptyingStatement is TRUNCATE of the table $1, or a call of the function $2 of migration 6 for a role that may only
// delete its rows.
const emptyingStatement = `
SELECT CASE WHEN NOT has_table_privilege($1::text, 'TRUNCATE') AND has_table_privilege($1::text, 'DELETE') AND to_regproc($2::text) IS NOT NULL
  THEN format('SELECT %s(%L)', $2::text, $1::text)
  ELSE 'TRUNCATE ' || $1::text
END`

// emptying returns the statement by which this role empties a table of a ring, or that of the cursors.
func (d *database) emptying(ctx context.Context, on session, table string) (sql string, err error) {
	err = on.row(ctx, emptyingStatement, []any{d.prefix + table, d.prefix + "empty_table"}, &sql)
	return sql, err
}

// lockTimeout keeps the wait for a table's lock short: all who use the table queue up behind it.
const lockTimeout = `SELECT set_config('lock_timeout', '50ms', true)`
