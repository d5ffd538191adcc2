package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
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
	if limit < 1 || limit > db.MaxListed {
		return nil, fmt.Errorf("list scopes: limit: %d is not from 1 to %d", limit, db.MaxListed)
	}
	var busy []store.BusyScope
	err := s.db.Query(ctx, func(on db.Session) error {
		return on.Rows(ctx, s.sql.scopes, []any{limit}, func(scan func(...any) error) error {
			var one store.BusyScope
			err := scan(&one.Consumer, &one.Scope, &one.Keys)
			busy = append(busy, one)
			return err
		})
	})
	return busy, db.Unavailable("list scopes", err)
}
