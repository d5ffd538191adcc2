package postgres

import (
	"context"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres/internal/db"
	"github.com/oncebox/oncebox/store/postgres/internal/records"
)

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *Store) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return s.resolve(ctx, r, write, s.openChange)
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *SQLStore) Resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error) error {
	return s.resolve(ctx, r, write, s.openChange)
}

func (l *ledger) resolve(ctx context.Context, r store.Resolution, write func(ctx context.Context) error, open opener) error {
	if err := r.Validate(); err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	if r.Verb == store.ResolveRepeated {
		if err := store.CheckRepeat(ctx, l, r); err != nil {
			return fmt.Errorf("resolve record: %w", err)
		}
	}
	messages := dedup.GenerationID(r.ClaimID, r.Generation)
	if write != nil {
		namespace, err := records.Namespace(ctx, &l.recordPart, r.ClaimID)
		if err != nil {
			return db.Unavailable("resolve record", err)
		}
		messages = dedup.NamespacedID(messages, namespace)
	}
	return l.changeWith(ctx, "resolve record", records.ResolveCall(&l.recordPart, r), messages, open, write)
}
