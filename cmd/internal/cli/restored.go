package cli

import (
	"context"

	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// WatchedSagas is a store that also knows which sagas there are.
type WatchedSagas interface {
	store.Sagas
	store.Watched
}

// ParkedByRestore returns the instances that a restore has parked, without their data. It leaves out those that only wait for the decision on a record.
func ParkedByRestore(ctx context.Context, st WatchedSagas) (all []store.Saga, err error) {
	const atOnce = 1000
	overview, err := st.Overview(ctx)
	for _, of := range overview.Consumers {
		for skip, more := 0, of.Parked > 0; more && err == nil; skip += atOnce {
			var page []store.Saga
			page, err = st.ListSagas(ctx, of.Name, store.SagasParked, skip, atOnce)
			more = len(page) == atOnce
			for _, one := range page {
				if one.Data = nil; parked.IsRestored(one.Reason) && (one.Status != store.SagaUnknown || one.Awaiting) {
					all = append(all, one)
				}
			}
		}
	}
	return all, err
}
