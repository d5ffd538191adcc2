// Package typedkey makes the type of a message a part of its key, for consumers and for the commands that look a key up.
// It also says which names and Go types can be part of a key, and how their values become text.
//
// Invariant: claims are derived from these keys, so they never change.
package typedkey

import (
	"net/url"

	"github.com/oncebox/oncebox/dedup"
)

// InGroup returns the key of an event in a group of package cqrs. The given key must be canonical.
func InGroup(typ string, key dedup.Key) dedup.Key {
	key.ID = dedup.JoinParts("oncebox type", url.PathEscape(typ), key.ID)
	return key
}

// InService returns the key of a service's message whose type has no tenant.
func InService(typ, id string) dedup.Key { return dedup.Key{Scope: typ, ID: id} }

// OfTenant returns the key of a service's message whose type has a tenant.
func OfTenant(tenant, typ, id string) dedup.Key {
	return dedup.Key{Scope: tenant, ID: dedup.JoinParts(typ, id)}
}
