package repair

import "github.com/oncebox/oncebox/dedup"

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
