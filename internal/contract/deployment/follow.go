package deployment

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/mistake"
	"github.com/oncebox/oncebox/store"
)

// A running process follows the pauses and rebuilds of its consumers.

// Follow passes each change on to the consumers, until ctx ends.
func (r *Deployment) Follow(ctx context.Context) {
	for r.follows && servicestate.AwaitLifecycle(ctx, r.Store.Lifecycle, r.obeyed) {
		r.FollowOnce(ctx)
	}
}

// FollowOnce passes the present state on. If the store does not answer, the consumers stay as they are.
func (r *Deployment) FollowOnce(ctx context.Context) {
	if !r.follows || r.followOn(ctx, r.Apart) == nil {
		return
	}
	// The server may have had no connection left to give. The consumers report an outage.
	if err := r.followOn(ctx, r.Store); errors.Is(err, store.ErrNoRights) {
		r.faults.Log(ctx, r.Logger, slog.LevelError, "", "service can't see whether its consumers are paused", "error", err)
	}
}

func (r *Deployment) followOn(ctx context.Context, st *roles.Store) error {
	reading, cancel := context.WithTimeout(ctx, servicestate.ObeyedWithin)
	defer cancel()
	state, err := servicestate.ReadLifecycle(reading, st)
	if err == nil {
		err = r.readAllDrops(reading, st, state)
	}
	if err == nil {
		r.obey(ctx, state)
	}
	return err
}

func (r *Deployment) obey(ctx context.Context, state servicestate.Lifecycle) {
	r.obeyed = state.Revision
	for _, one := range r.Consumers {
		if !one.Observes {
			one.Lineage.Store(one.lineageIn(state))
		}
		since, paused := state.Paused[one.Name]
		if !one.Gate.Set(paused) {
			continue
		}
		if r.positions.lookWith(reading{}); paused {
			one.Logger.WarnContext(ctx, "consumer is paused: its messages wait", "consumer", one.Name, "since", since, "next", repair.Name(repair.ResumeConsumer{}))
		} else {
			one.Logger.InfoContext(ctx, "consumer is resumed", "consumer", one.Name)
		}
	}
}

// refusePaused is for a process that would handle the messages of a paused consumer.
func (r *Deployment) refusePaused(state servicestate.Lifecycle) (err error) {
	for _, one := range r.Consumers {
		if _, paused := state.Paused[one.Name]; paused {
			err = errors.Join(err, fmt.Errorf("%s: is paused, which neither a function nor this broker can obey: first run %s",
				mistake.Consumer(one.Name), repair.Mention(repair.ResumeConsumer{})))
		}
	}
	return err
}
