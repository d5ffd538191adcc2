package triage

import (
	"context"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

const (
	// staleInARow is more than the one or two events that a sender's retries bring late.
	staleInARow = 3
	// mostStale is the largest page of [store.Staleness].StaleEntities.
	mostStale = 1000
)

// FindStale sets Stale, once Whole is set. It finds nothing in a store that lacks the role.
func (f *Facts) FindStale(ctx context.Context, st *roles.Store) (err error) {
	if role := st.Staleness; role != nil {
		which := store.StaleQuery{Messages: staleInARow, Lasting: StaleEntities.Rule().After, Since: f.Whole.Now.Add(-day)}
		f.Stale, err = role.StaleEntities(ctx, which, mostStale)
	}
	return err
}

func (f Facts) ofStale() (needs []Need) {
	of := make(map[string]Need)
	for _, one := range f.Stale {
		sum := of[one.Consumer]
		if sum.Count++; sum.Count == 1 || one.FirstAt.Before(sum.Since) {
			sum.Since = one.FirstAt
		}
		of[one.Consumer] = sum
	}
	for consumer, sum := range of {
		needs = append(needs, StaleEntities.counted(consumer, sum.Count, sum.Since)...)
	}
	return needs
}
