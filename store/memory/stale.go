package memory

import (
	"context"
	"fmt"
	"slices"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

var _ store.Staleness = (*Store)(nil)

// NoteStale counts a stale message; see [store.Staleness].
func (s *Store) NoteStale(_ context.Context, claim store.Claim) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flow.isStale(claim) {
		s.flow.stale[claim.Entity] = rules.AfterStale(s.flow.stale[claim.Entity], claim, s.flow.versions[claim.Entity], s.clock.now())
	}
	return nil
}

// StaleEntities returns entities whose latest messages were stale; see [store.Staleness].
func (s *Store) StaleEntities(_ context.Context, which store.StaleQuery, limit int) (all []store.StaleEntity, err error) {
	if err := rules.CheckLimit("list stale entities", limit); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.flow.stale {
		if one.Applied == s.flow.versions[one.Entity] && (which.Consumer == "" || which.Consumer == one.Consumer) &&
			one.Messages >= which.Messages && one.LastAt.Sub(one.FirstAt).Abs() >= which.Lasting && !one.LastAt.Before(which.Since) {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b store.StaleEntity) int { return b.LastAt.Compare(a.LastAt) })
	return all[:min(limit, len(all))], nil
}

// ResetVersions forgets applied versions; see [store.Staleness].
func (s *Store) ResetVersions(_ context.Context, order store.VersionOrder) (count int64, err error) {
	if err := order.Validate(); err != nil {
		return 0, fmt.Errorf("reset versions: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for entity := range s.flow.versions {
		if s.flow.consumers[entity] != order.Consumer || !order.All && entity != order.Entity {
			continue
		}
		if count++; !order.Dry {
			delete(s.flow.versions, entity)
			delete(s.flow.stale, entity)
		}
	}
	if count > 0 && !order.Dry {
		s.noteRepair(store.TrailEntry{Consumer: order.Consumer, ClaimID: order.Entity, Verb: store.VerbResetVersions, Who: order.Who, Why: order.Why})
	}
	return count, nil
}
