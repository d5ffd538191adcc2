// Package namespace lets a pool or an address carry the name of its database from package shards to a store. It needs registries
// for that, because released programs pass nothing but the pool to postgres.New, or the address to oncebox.Postgres.
package namespace

import (
	"context"
	"runtime"
	"sync"
	"weak"

	"github.com/jackc/pgx/v5/pgxpool"
)

// Offer is what a pool carries.
type Offer struct {
	// Name is the namespace for consumers and sagas that are new in the database.
	Name string
	// Connections is the database's share of the process's budget, or 0.
	Connections int32
	// Tell is called with the namespace that each of them has, which may be an earlier one. It may be nil, and must
	// not refer to the pool.
	Tell func(ctx context.Context, consumer, namespace string)
}

// Outbox stands for a consumer in [Offer].Tell, when a relay has read the identity of its outbox. No consumer has that name.
const Outbox = ""

var offers sync.Map // of Offer, by weak.Pointer[pgxpool.Pool]

// Attach makes pool carry offer for as long as the pool exists.
func Attach(pool *pgxpool.Pool, offer Offer) {
	key := weak.Make(pool)
	offers.Store(key, offer)
	runtime.AddCleanup(pool, offers.Delete, any(key))
}

// Of returns what pool carries, or the zero Offer.
func Of(pool *pgxpool.Pool) Offer {
	found, _ := offers.Load(weak.Make(pool))
	offer, _ := found.(Offer)
	return offer
}

var addresses sync.Map // of *Offer, by address

// Announce makes an address carry offer until withdraw is called. A service opens its store before it has a context.
func Announce(address string, offer Offer) (withdraw func()) {
	addresses.Store(address, &offer)
	return func() { addresses.CompareAndDelete(address, &offer) }
}

// At returns what an address carries, or the zero Offer.
func At(address string) Offer {
	found, _ := addresses.Load(address)
	if offer, is := found.(*Offer); is {
		return *offer
	}
	return Offer{}
}
