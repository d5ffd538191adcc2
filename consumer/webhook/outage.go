package webhook

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
)

const (
	// probeEvery is how often an unavailable database is probed. The consumer's own backoff grows to more than a
	// second, which is half the timeout of some senders.
	probeEvery = 100 * time.Millisecond
	// probeTimeout abandons a connection to a silent server, so that the next can be tried.
	probeTimeout = time.Second
	// lastTry is how long before its deadline a request tries for the last time: enough to
	// connect and to commit.
	lastTry = 200 * time.Millisecond
)

// outage holds requests while the database is unavailable. One request at a time probes it.
type outage struct {
	store Store
	away  atomic.Bool
	turn  chan struct{} // full while a request probes
}

func newOutage(st Store) *outage { return &outage{store: st, turn: make(chan struct{}, 1)} }

// bridge calls try again after each failure of the database, until the deadline of ctx is near:
// some senders never retry.
func (o *outage) bridge(ctx context.Context, try func() error) error {
	deadline, _ := ctx.Deadline()
	waiting, cancel := context.WithDeadline(ctx, deadline.Add(-lastTry))
	defer cancel()
	var before error
	for {
		o.wait(waiting)
		err := try()
		switch {
		case err == nil:
			o.away.Store(false)
			return nil
		case before != nil && ctx.Err() != nil:
			return before // the cause of the timeout
		case waiting.Err() != nil, o.store.Classify(err) != dedup.ClassInfrastructure:
			return err
		}
		before = err
		o.away.Store(true)
	}
}

// wait returns when the database answers, or ctx ends.
func (o *outage) wait(ctx context.Context) {
	if !o.away.Load() {
		return
	}
	select {
	case o.turn <- struct{}{}:
		defer func() { <-o.turn }()
	case <-ctx.Done():
		return
	}
	for o.away.Load() {
		select {
		case <-time.After(probeEvery):
			o.probe(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (o *outage) probe(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	if _, err := o.store.Now(ctx); err == nil {
		o.away.Store(false)
	}
}
