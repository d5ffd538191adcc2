package relay

import (
	"context"

	"github.com/oncebox/oncebox/internal/rounds"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

const (
	// overtaken raises an error with this text, which SQL has no plainer way to do. The COMMIT is on its way already.
	overtaken = `current_setting('` + rounds.Overtaken + `')`

	// saveSteps locks the buckets until COMMIT. So a takeover either comes first and fails it, or waits and inherits its cursors.
	saveSteps = `
WITH saved AS (` + insertCursors + ` FOR SHARE OF held RETURNING bucket)
SELECT CASE WHEN count(*) < json_array_length($1::text::json) THEN ` + overtaken + ` END FROM saved`

	// removeRetried fails if an earlier try has committed after all, or if an operator has dropped a message.
	removeRetried = `
WITH removed AS (DELETE FROM oncebox.outbox_parked WHERE id = ANY ($1::bigint[]) RETURNING id)
SELECT CASE WHEN count(*) < cardinality($1::bigint[]) THEN ` + overtaken + ` END FROM removed`
)

// locate and around are the functions of [rounds.Books].
func (s *Store) locate(ctx context.Context) (place string, err error) {
	err = s.db.Query(ctx, func(on db.Session) error { return on.Row(ctx, rounds.Locate, nil, &place) })
	return place, db.Unavailable("identify the database", err)
}

// around begins with a tick, as saveRound does. The lock comes last, so that a relay which freezes while it sends holds up no takeover.
// Without steps the statements store nothing, and so test the role's rights.
func (s *Store) around(steps []rounds.Step) (before, after []rounds.Statement) {
	var cursors []store.Cursor
	var retried []int64
	for _, one := range steps {
		cursors, retried = append(cursors, one.Cursor), append(retried, one.Retried...)
		for _, call := range s.parking(one.Cursor, one.Parked) {
			after = append(after, rounds.Statement{SQL: call.SQL, Args: call.Args})
		}
	}
	if retried != nil || steps == nil {
		after = append(after, rounds.Statement{SQL: db.AlongIndexes}, rounds.Statement{SQL: s.sql.retried, Args: []any{retried}})
	}
	return []rounds.Statement{{SQL: s.sql.window.ticked}, {SQL: s.sql.window.tick}}, append(after, rounds.Statement{SQL: s.sql.step, Args: s.save(cursors...).Args})
}
