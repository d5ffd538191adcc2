package repair

import (
	"context"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// ResetVersions forgets the applied version of an entity, so that its next message runs whatever its version.
type ResetVersions struct {
	Order
	Consumer string
	// Entity is the entity's digest. All resets every entity of the consumer instead.
	Entity [16]byte
	All    bool
}

// Arguments implements [Action].
func (a ResetVersions) Arguments() []string {
	which := dedup.ClaimID(a.Entity).String()
	if a.All {
		which = "--all"
	}
	return []string{"versions", "reset", which, "--consumer", a.Consumer}
}

// Plan counts the versions that would be reset.
func (a ResetVersions) Plan(ctx context.Context, st *roles.Store) (int64, error) {
	return a.run(ctx, st, true)
}

// Do returns how many versions it has reset. The errors are those of [store.Staleness].
func (a ResetVersions) Do(ctx context.Context, st *roles.Store) (int64, error) {
	return a.run(ctx, st, false)
}

func (a ResetVersions) run(ctx context.Context, st *roles.Store, dry bool) (int64, error) {
	if err := needRole(st.Staleness); err != nil {
		return 0, err
	}
	return st.Staleness.ResetVersions(ctx, store.VersionOrder{Consumer: a.Consumer, Entity: a.Entity, All: a.All, Who: a.Who, Why: a.Why, Dry: dry})
}
