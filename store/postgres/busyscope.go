package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
)

const busiestScopes = `
SELECT consumer.name, busy.scope, busy.keys
FROM oncebox.idempotency_scope AS busy
JOIN oncebox.consumer ON consumer.id = busy.consumer AND NOT consumer.shadow
WHERE busy.minute > oncebox.clock() - interval '1 hour'
ORDER BY busy.keys DESC, consumer.name, busy.scope
LIMIT $1`

// BusiestScopes returns the scopes that use the most new keys; see [store.Watched].
func (s *recordStore) BusiestScopes(ctx context.Context, limit int) ([]store.BusyScope, error) {
	if limit < 1 || limit > maxListed {
		return nil, fmt.Errorf("list scopes: limit: %d is not from 1 to %d", limit, maxListed)
	}
	var busy []store.BusyScope
	err := s.db.query(ctx, func(on session) error {
		return on.rows(ctx, s.sql.scopes, []any{limit}, func(scan func(...any) error) error {
			var one store.BusyScope
			err := scan(&one.Consumer, &one.Scope, &one.Keys)
			busy = append(busy, one)
			return err
		})
	})
	return busy, unavailable("list scopes", err)
}
