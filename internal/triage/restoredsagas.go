package triage

import (
	"context"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// ParkedByRestore returns the instances that a restore has parked, without their data. It leaves out those that only wait for the
// decision on a record. The store needs the roles Sagas and Watched.
func ParkedByRestore(ctx context.Context, st *roles.Store) (all []store.Saga, err error) {
	const atOnce = 1000
	overview, err := st.Watched.Overview(ctx)
	for _, of := range overview.Consumers {
		for skip, more := 0, of.Parked > 0; more && err == nil; skip += atOnce {
			var page []store.Saga
			page, err = st.Sagas.ListSagas(ctx, of.Name, store.SagasParked, skip, atOnce)
			more = len(page) == atOnce
			for _, one := range page {
				one.Data = nil
				if parked.IsRestored(one.Reason) && (one.Status != store.SagaUnknown || one.Awaiting) {
					all = append(all, one)
				}
			}
		}
	}
	return all, err
}
