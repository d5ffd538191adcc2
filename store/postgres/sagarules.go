package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

const saveSagaRules = `
INSERT INTO oncebox.saga_definition AS kept (consumer, definition, rules)
VALUES ($1, $2, $3::jsonb)
ON CONFLICT ON CONSTRAINT saga_definition_once
DO UPDATE SET rules = excluded.rules
WHERE kept.rules <> excluded.rules`

// SaveSagaRules keeps the rules of a definition; see [store.Sagas].
func (s *sagaStore) SaveSagaRules(ctx context.Context, saga store.Consumer, definition int, rules []byte) error {
	registered, err := s.db.Register(ctx, saga)
	if err != nil {
		return fmt.Errorf("save rules of saga: %w", err)
	}
	err = s.db.Pipeline(ctx, db.Call{SQL: s.sql.saveRules, Args: []any{registered.ID, definition, string(rules)}})
	return db.Unavailable("save rules of saga", err)
}

const sagaRules = `
SELECT rules::text
FROM oncebox.saga_definition
WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
  AND definition = $2`

// readRules returns the rules of a definition; see [store.Sagas].
func readRules(ctx context.Context, s *sagaStore, run runner, name string, definition int) ([]byte, error) {
	var rules []byte
	err := run(ctx, db.Call{SQL: s.sql.rules, Args: []any{name, definition}, Each: func(scan func(...any) error) error { return scan(&rules) }})
	if err == nil && rules == nil {
		return nil, fmt.Errorf("find rules of saga: %w", store.ErrNoSagaRules)
	}
	return rules, db.Unavailable("find rules of saga", err)
}
