// Package restoring plays the restore of a shop's database: a backup at some moment, more work, the procedure of docs/deployment.md, and
// an operator who has only the command and the provider's export. Random histories and a scene with a real dump share it.
//
//	story.go     what happens, and how that is drawn
//	shop.go      the program: payments, sagas, jobs, endpoints and delayed messages
//	play.go      one history
//	backup.go    backups, and when all is quiet
//	operator.go  the commands
//	judge.go     the books
package restoring

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Way is how an order is paid.
type Way string

// The ways.
const (
	ByMessage  Way = "message"  // a leased consumer
	ByDelay    Way = "delay"    // a transactional consumer, whose delayed event a leased one pays
	ByEndpoint Way = "endpoint" // a transactional endpoint, likewise
	ByGuard    Way = "guard"    // a guarded request
	BySaga     Way = "saga"     // a saga that reserves, charges, ships and confirms
	ByPurchase Way = "purchase" // a saga that only charges and confirms
)

// Order is an intent. It is also the payload of each message about it.
type Order struct {
	ID    string        `json:"id" once:"key,nofingerprint"`
	Way   Way           `json:"way"`
	Delay time.Duration `json:"delay,omitempty"`
	// Refused means that it can't be shipped.
	Refused bool `json:"refused,omitempty"`
}

// Story is all that is drawn for a history. The timing is not.
type Story struct {
	// OnNATS makes NATS the broker, and not Postgres. DepotApart gives the receiver of commands a database that is not restored.
	OnNATS, DepotApart bool
	// Job adds a payment for each second until the disaster.
	Job bool
	// Late means that the provider has forgotten its keys.
	Late bool
	// Before come before the backup, Lost between it and the disaster, Down while the shop is down, and During while it replays.
	Before, Lost, Down, During []Order
	// BackupAfter and DisasterAfter count from the last order before each. A negative one waits until all is done.
	BackupAfter, DisasterAfter time.Duration
	// Pause is how long the shop stays down after the restore has begun.
	Pause time.Duration
}

// Draw returns the story of a seed.
func Draw(seed uint64) Story {
	random := rand.New(rand.NewPCG(seed, 0))
	orders := func(name string, most int) (all []Order) {
		for i := range random.IntN(most + 1) {
			one := Order{ID: fmt.Sprint(name, i), Way: []Way{ByMessage, ByDelay, ByEndpoint, ByGuard, BySaga, BySaga, ByPurchase}[random.IntN(7)]}
			one.Delay, one.Refused = time.Duration(random.IntN(3))*700*time.Millisecond, one.Way == BySaga && random.IntN(3) == 0
			all = append(all, one)
		}
		return all
	}
	moment := func() time.Duration {
		return []time.Duration{-1, 0, time.Duration(random.IntN(100)) * time.Millisecond, time.Duration(random.IntN(1000)) * time.Millisecond}[random.IntN(4)]
	}
	s := Story{OnNATS: random.IntN(2) == 0, Job: random.IntN(3) == 0, Late: random.IntN(3) > 0, BackupAfter: moment(), DisasterAfter: moment()}
	s.DepotApart, s.Pause = s.OnNATS && random.IntN(2) == 0, time.Duration(random.IntN(2)*random.IntN(4000))*time.Millisecond
	s.Before, s.Lost, s.Down, s.During = orders("before", 5), orders("lost", 6), orders("down", 2), orders("during", 2)
	return s
}
