package rules

import (
	"time"

	"github.com/oncebox/oncebox/store"
)

// AfterStale returns what is known of an entity after another stale message; see [store.Staleness]. known is zero at first.
func AfterStale(known store.StaleEntity, claim store.Claim, applied int64, now time.Time) store.StaleEntity {
	switch {
	case known.Messages == 0 || known.Applied != applied:
		known = store.StaleEntity{Consumer: claim.Consumer.Name, Entity: claim.Entity, Applied: applied, FirstAt: now}
	case known.Version == claim.Version:
		return known
	}
	known.Version, known.Messages, known.LastAt = claim.Version, known.Messages+1, now
	return known
}
