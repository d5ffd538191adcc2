package lifecycle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// The verbs in the audit trail.
const (
	VerbPause  = "pause"
	VerbResume = "resume"
)

// Order is an operator's request to pause or resume a consumer.
type Order struct {
	Consumer, Who, Why string
	// Now is the store's time.
	Now time.Time
	// Dry changes nothing.
	Dry bool
}

// The refusals of [Pause]. None has the consumer's name, since an unknown one may be a key.
var (
	ErrNoRole = errors.New("this store can't pause a consumer (store.Lifecycle): on Redis and DynamoDB, the claims that its backlog needs " +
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
func Pause(ctx context.Context, st *roles.Store, order Order) (changed bool, err error) {
	in := st.Lifecycle
	if in == nil {
		return false, ErrNoRole
	}
	own, err := ContractOf(ctx, in, order.Consumer)
	if err == nil {
		err = MayPause(own, order.Now)
	}
	if errors.Is(err, ErrNotInService) && own.Last() == nil { // it may have been added after the backup
		if restore, _ := whole.Load(ctx, st); restore.Open {
			err = nil
		}
	}
	if err != nil {
		return false, err
	}
	err = order.carryOut(ctx, in, VerbPause, func(s State) {
		if changed = s.Paused[order.Consumer].IsZero(); changed {
			s.Paused[order.Consumer] = order.Now.UTC()
		}
	})
	return changed, err
}

// Resume ends a pause, and records that in the audit trail. changed is false if there was none. The consumer's claims are kept for as long
// again as it was paused, and at least for an hour: messages without a timestamp don't show how far it is behind.
func Resume(ctx context.Context, st *roles.Store, order Order) (changed bool, err error) {
	in := st.Lifecycle
	if in == nil {
		return false, ErrNoRole
	}
	err = order.carryOut(ctx, in, VerbResume, func(s State) {
		var since time.Time
		if since, changed = s.Paused[order.Consumer]; changed {
			delete(s.Paused, order.Consumer)
			s.Spare(order.Consumer, order.Now.Add(max(order.Now.Sub(since), time.Hour)))
		}
	})
	return changed, err
}

func (o Order) carryOut(ctx context.Context, in store.Lifecycle, verb string, edit func(State)) error {
	_, err := Change(ctx, in, edit, func(ctx context.Context, record store.Contract) error {
		if o.Dry {
			return nil
		}
		return in.SaveAudited(ctx, record, store.TrailEntry{Consumer: o.Consumer, Verb: verb, Who: o.Who, Why: o.Why})
	})
	return err
}
