package postgres

import (
	"context"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Three things outlive a statement and end with its transaction: settings, temporary rows, and triggers that wait for
// COMMIT. A statement is known to leave none of them if it is an ordinary one, and names nothing that the database's
// catalog connects with them; see catalog.

var (
	_ store.Leftovers = (*batch)(nil)
	_ store.Leftovers = (*sqlBatch)(nil)
)

// Leftover says what the handlers may have left in the transaction; see [store.Leftovers].
func (b *batch) Leftover(ctx context.Context) (string, error) {
	b.shared.mu.Lock()
	defer b.shared.mu.Unlock()
	if b.shared.catalog == nil && b.shared.leftover == "" {
		known, err := b.store.catalogs.At(ctx, b.edition, db.PgxSession{On: b.inner})
		if err != nil {
			return "", db.Unavailable("read catalog", err)
		}
		b.shared.catalog = known
	}
	return b.shared.leftover, nil
}

// Leftover never knows; see [store.Leftovers].
func (b *sqlBatch) Leftover(context.Context) (string, error) {
	return "database/sql does not show whether a handler changes a setting or a role, or relies on a deferred check", nil
}

// runs notes a statement of a handler. Its caller holds the mutex.
func (s *shared) runs(sql string) {
	if s.catalog != nil && s.leftover == "" {
		s.leftover = s.catalog.Judge(sql)
	}
}
