// Package erasure shows and erases the content of all tables; see [store.Erasing].
//
// Start with places.go, which lists the tables and says when a row has to stay. search.go reads them, and erase.go
// has the statements that change them.
package erasure

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
)

// Store erases content. Its exported methods are public: package postgres embeds it.
type Store struct {
	db    *db.DB
	drops Drops
}

// Drops remove undelivered messages as an operator would.
type Drops struct {
	Letter   func(ctx context.Context, order store.LetterOrder) error
	Parked   func(ctx context.Context, order store.Order) error
	Deferred func(ctx context.Context, id [16]byte, who, why string) (dropped bool, err error)
}

// New returns the erasure of a database.
func New(on *db.DB, drops Drops) Store { return Store{db: on, drops: drops} }

const noteErasure = `
INSERT INTO oncebox.outbox_audit (at, verb, who, why, detail)
VALUES (oncebox.clock(), '` + store.VerbErase + `', $1, $2, $3)`

// NoteErasure records an erasure in the audit trail; see [store.Erasing].
func (s *Store) NoteErasure(ctx context.Context, who, why, summary string) error {
	if err := (store.Order{Who: who, Why: why}).Validate(); err != nil {
		return fmt.Errorf("note erasure: %w", err)
	}
	const longest = 255
	err := s.db.Pipeline(ctx, db.Call{SQL: s.db.In(noteErasure), Args: []any{who, why, db.Cut(summary, longest)}})
	return db.Unavailable("note erasure", err)
}
