package postgres

import (
	"context"
	"time"
)

// sagaStore keeps the instances of sagas. Its exported methods are public: package postgres embeds it.
type sagaStore struct {
	db     *database
	sql    sagaStatements
	floors *floors
}

// newSagaStore returns the sagas of a database. All timers are scanned once in scanEvery; see floors.
func newSagaStore(on *database, scanEvery time.Duration) sagaStore {
	return sagaStore{db: on, sql: newSagaStatements(on.in), floors: &floors{every: scanEvery, known: make(map[wantedSagas]floor)}}
}

// runner runs calls in one transaction: a handler's, or one of their own.
type runner func(ctx context.Context, calls ...call) error
