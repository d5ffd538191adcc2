package postgres

import (
	"context"
	"time"

	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// sagaStore keeps the instances of sagas. Its exported methods are public: package postgres embeds it.
type sagaStore struct {
	db     *db.DB
	sql    sagaStatements
	floors *floors
}

// newSagaStore returns the sagas of a database. All timers are scanned once in scanEvery; see floors.
func newSagaStore(on *db.DB, scanEvery time.Duration) sagaStore {
	return sagaStore{db: on, sql: newSagaStatements(on.In), floors: &floors{every: scanEvery, known: make(map[wantedSagas]floor)}}
}

// runner runs calls in one transaction: a handler's, or one of their own.
type runner func(ctx context.Context, calls ...db.Call) error
