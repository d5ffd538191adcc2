package servicestate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// The verbs in the audit trail.
const (
	VerbPause  = "pause"
	VerbResume = "resume"
)

// PauseOrder is an operator's request to pause or resume a consumer.
type PauseOrder struct {
	Consumer, Who, Why string
	// Now is the store's time.
	Now time.Time
	// Dry changes nothing.
	Dry bool
}

// The refusals of [Pause]. None has the consumer's name, since an unknown one may be a key.
var (
	ErrNoPauses = errors.New("this store can't pause a consumer (store.Lifecycle): on Redis and DynamoDB, the claims that its backlog needs " +
		"would expire; stop its processes instead")
	ErrNotInService = errors.New("no service subscribes for a consumer of this name: jobs, endpoints, observers, processors of cqrs " +
		"and consumers on a router of your own can't be paused")
	ErrRetired = errors.New("the consumer is retired, so there is nothing to pause")
	ErrDeaf    = errors.New("the consumer's processes would not obey: that takes a release with pauses, and Kafka, NATS, RabbitMQ, SQS or " +
		"Postgres as the broker, or package loop, not package pubsub; on Lambda, disable the event source mapping instead")
)

// MayPause returns nil, [ErrNotInService], [ErrRetired] or [ErrDeaf].
func MayPause(c *contract.Contract, now time.Time) error {
	last := c.Last()
	switch {
	case last == nil, last.Topic == "", last.Reported:
		return ErrNotInService
	case !c.Retired.IsZero():
		return ErrRetired
	case !last.Pauses, slices.ContainsFunc(c.Deployments, func(d contract.Deployment) bool { return !d.Pauses && d.IsUp(now) }):
		return ErrDeaf
	}
	return nil
}

// ContractOf returns an empty contract for a name that has none.
func ContractOf(ctx context.Context, in store.Lifecycle, consumer string) (*contract.Contract, error) {
	found := new(contract.Contract)
	stored, err := in.Contract(ctx, consumer)
	if err == nil && stored.Revision > 0 {
		if err = json.Unmarshal(stored.Terms, found); err != nil {
			err = fmt.Errorf("the consumer's stored contract is damaged: %w", err)
		}
	}
	return found, err
}

// Pause stops a consumer in all its processes, and records that in the audit trail. changed is false if it was paused already.
func Pause(ctx context.Context, st *roles.Store, order PauseOrder) (changed bool, err error) {
	if st.Lifecycle == nil {
		return false, ErrNoPauses
	}
	own, err := ContractOf(ctx, st.Lifecycle, order.Consumer)
	if err == nil {
		err = MayPause(own, order.Now)
	}
	if errors.Is(err, ErrNotInService) && own.Last() == nil { // it may have been added after the backup
		if restore, _ := LoadRestore(ctx, st); restore.Open {
			err = nil
		}
	}
	if err != nil {
		return false, err
	}
	err = order.carryOut(ctx, st, VerbPause, func(s Lifecycle) {
		if changed = s.Paused[order.Consumer].IsZero(); changed {
			s.Paused[order.Consumer] = order.Now.UTC()
		}
	})
	return changed, err
}

// Resume ends a pause, and records that in the audit trail. changed is false if there was none. The consumer's claims are kept for as long
// again as it was paused, and at least for an hour: messages without a timestamp don't show how far it is behind.
func Resume(ctx context.Context, st *roles.Store, order PauseOrder) (changed bool, err error) {
	if st.Lifecycle == nil {
		return false, ErrNoPauses
	}
	err = order.carryOut(ctx, st, VerbResume, func(s Lifecycle) {
		var since time.Time
		if since, changed = s.Paused[order.Consumer]; changed {
			delete(s.Paused, order.Consumer)
			s.Spare(order.Consumer, order.Now.Add(max(order.Now.Sub(since), time.Hour)))
		}
	})
	return changed, err
}

func (o PauseOrder) carryOut(ctx context.Context, st *roles.Store, verb string, edit func(Lifecycle)) error {
	save := audited(st, store.TrailEntry{Consumer: o.Consumer, Verb: verb, Who: o.Who, Why: o.Why})
	if o.Dry {
		save = func(context.Context, store.Contract) error { return nil }
	}
	_, err := changeLifecycle(ctx, st, edit, save)
	return err
}
