package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
)

const saveSagaRules = `
INSERT INTO oncebox.saga_definition AS kept (consumer, definition, rules)
VALUES ($1, $2, $3::jsonb)
ON CONFLICT ON CONSTRAINT saga_definition_once
DO UPDATE SET rules = excluded.rules
WHERE kept.rules <> excluded.rules`

// SaveSagaRules keeps the rules of a definition; see [store.Sagas].
func (s *sagaStore) SaveSagaRules(ctx context.Context, saga store.Consumer, definition int, rules []byte) error {
	registered, err := s.db.register(ctx, saga)
	if err != nil {
		return fmt.Errorf("save rules of saga: %w", err)
	}
	err = s.db.pipeline(ctx, call{sql: s.sql.saveRules, args: []any{registered.id, definition, string(rules)}})
	return unavailable("save rules of saga", err)
}

const sagaRules = `
SELECT rules::text
FROM oncebox.saga_definition
WHERE consumer = (SELECT id FROM oncebox.consumer WHERE name = $1 AND NOT shadow)
  AND definition = $2`

// readRules returns the rules of a definition; see [store.Sagas].
func readRules(ctx context.Context, s *sagaStore, run runner, name string, definition int) ([]byte, error) {
	var rules []byte
	err := run(ctx, call{s.sql.rules, []any{name, definition}, func(scan func(...any) error) error { return scan(&rules) }})
	if err == nil && rules == nil {
		return nil, fmt.Errorf("find rules of saga: %w", store.ErrNoSagaRules)
	}
	return rules, unavailable("find rules of saga", err)
}
