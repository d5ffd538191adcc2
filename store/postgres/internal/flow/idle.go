package flow

import (
	"context"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/pgshared/lookout"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// hasDeferred asks in the order of an index. With an equality, the planner might scan the rows of other consumers.
const hasDeferred = `
SELECT bool_or(id = (SELECT deferred.consumer FROM oncebox.inbox_deferred AS deferred` + db.ByIndex + ` WHERE deferred.consumer >= own.id ORDER BY 1 LIMIT 1)) OR count(*) = 0
FROM oncebox.consumer AS own
WHERE name = $name`

// WatchDeferred watches for deferred messages; see [store.Idling]. It needs a pool of pgx without hooks.
func (s *Store) WatchDeferred(ctx context.Context, of store.Retrier, every time.Duration) (news <-chan struct{}, stop func()) {
	return s.db.Watch(ctx, strings.Replace(hasDeferred, "$name", lookout.Text(of.Consumer.Name), 1), every)
}
