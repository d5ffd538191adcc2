package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Unresolved returns records whose outcome is unknown; see [store.Resolver].
func (s *Store) Unresolved(_ context.Context, consumer string, grace time.Duration, skip, limit int) ([]store.Unresolved, error) {
	if err := rules.CheckUnresolved(grace, skip, limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.now()
	var found []*record
	for _, one := range s.records {
		if one.Consumer.Name == consumer && !one.Consumer.Shadow && one.Unresolved(now, grace) {
			found = append(found, one)
		}
	}
	slices.SortFunc(found, func(a, b *record) int {
		return cmp.Or(a.CreatedAt.Compare(b.CreatedAt), bytes.Compare(a.ID[:], b.ID[:]))
	})
	found = found[min(skip, len(found)):]
	listed := make([]store.Unresolved, min(limit, len(found)))
	for i := range listed {
		listed[i] = found[i].AsUnresolved(s.calls[found[i].ID], now)
	}
	return listed, nil
}

// Resolve changes a record whose outcome was unknown; see [store.Resolver].
func (s *Store) Resolve(ctx context.Context, asked store.Resolution, write func(ctx context.Context) error) error {
	if err := asked.Validate(); err != nil {
		return fmt.Errorf("resolve record: %w", err)
	}
	if asked.Verb == store.ResolveRepeated {
		if err := store.CheckRepeat(ctx, s, asked); err != nil {
			return fmt.Errorf("resolve record: %w", err)
		}
	}
	decide := func(r *record, now time.Time) error { return r.Decide(asked, now) }
	return s.changeWith(ctx, asked.ClaimID, asked.Generation, write, decide, func() {
		if asked.Verb == store.ResolveReopened {
			s.calls[asked.ClaimID] = s.calls[asked.ClaimID].Dismiss(s.records[asked.ClaimID].Generation)
		}
		s.noteResolution(asked.ClaimID, asked.Verb, asked.Who, asked.Why)
	})
}
