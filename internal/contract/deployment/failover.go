package deployment

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
)

// After a failover, each consumer is rewound as for a restore, and reads again what it had acked. If all of that has its claims, nothing
// else happens. A message without one proves a loss, and begins a restore.

const (
	// serverEvery is how often a process asks which server it has. spreadWithin lets all processes learn what one has found.
	serverEvery, spreadWithin = 4 * time.Second, 7 * time.Second
	// stopWithin lets the process's own subscriptions stop. One that missed the rewind would read on from its old position.
	stopWithin = time.Second
	// checkWithin is how long consumers get to prove a loss, before jobs, delayed messages, timeouts and retries go on.
	checkWithin = 20 * time.Second
	// watchfulFor is how long after a failover a process looks that often for a restore.
	watchfulFor = time.Hour
)

// server is what a process knows of its store's server.
type server struct {
	home    atomic.Pointer[string] // nil unless the store has timelines
	checked time.Time              // when the last failover was noticed that this process has dealt with
	state   servicestate.Restore   // the last that it has seen
}

// errMoved keeps a look from saving a place that is past lost messages.
var errMoved = errors.New("the store has another server, which is still to be checked")

// NoteServer is for the start. Call it before anything else is saved.
func (r *Deployment) NoteServer(ctx context.Context) error {
	if home := servicestate.HomeOf(ctx, r.Store); servicestate.HasTimeline(home) {
		r.server.home.Store(&home)
		for _, one := range r.Consumers {
			one.watchedBy = r
		}
		return servicestate.NoteFailover(ctx, r.Store, false)
	}
	return nil
}

// HasMoved reports whether the store may have failed over, and this process has not dealt with that.
func (c *Consumer) HasMoved(ctx context.Context) bool {
	return c.watchedBy != nil && c.watchedBy.hasMoved(ctx, cmp.Or(c.watchedBy.Apart, c.watchedBy.Store))
}

func (r *Deployment) hasMoved(ctx context.Context, st *roles.Store) bool {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	home := r.server.home.Load()
	return r.Broker.Positioned != nil && home != nil && *home != servicestate.HomeOf(ctx, st)
}

// WatchServer deals with each change of the store's server, until ctx ends. notice looks for the signs of a restore.
func (r *Deployment) WatchServer(ctx context.Context, notice func(context.Context)) {
	st := cmp.Or(r.Apart, r.Store)
	for r.server.home.Load() != nil && deadline.Sleep(ctx, serverEvery) {
		home, err := r.followServer(ctx, st, notice)
		if err != nil || home == *r.server.home.Load() && r.StoreNow().Sub(r.server.checked) > watchfulFor { // the consumers report an outage
			continue
		}
		asking, cancel := context.WithTimeout(ctx, askTimeout)
		all, _, err := r.readAt(asking, st, false)
		if cancel(); err != nil {
			continue
		}
		if state, _ := servicestate.FindRestore(all.records); state != r.server.state {
			r.server.state = state
			servicestate.OutdateWatches()
		}
		if r.checkFailover(ctx, all) == nil {
			r.server.home.Store(&home)
		}
	}
}

// followServer returns the store's home, and stores what a change of it means.
func (r *Deployment) followServer(ctx context.Context, st *roles.Store, notice func(context.Context)) (home string, err error) {
	ctx, cancel := context.WithTimeout(ctx, lookTimeout)
	defer cancel()
	if home = servicestate.HomeOf(ctx, st); !servicestate.HasTimeline(home) {
		return "", errMoved
	} else if home == *r.server.home.Load() {
		return home, nil
	}
	if err := servicestate.NoteFailover(ctx, st, true); err != nil {
		return "", err
	}
	isSame, err := servicestate.FollowHome(ctx, st, home)
	if err == nil && !isSame {
		notice(ctx)
	}
	return home, err
}

// checkFailover rewinds the consumers for the last failover, unless that has been done.
func (r *Deployment) checkFailover(ctx context.Context, all contracts) error {
	noted, _, err := servicestate.BackupRecord.Find(all.records)
	if err != nil || noted.Timeline == "" || noted.For.Equal(r.server.checked) || r.StoreNow().Sub(noted.For) > rewindWithin {
		return err
	}
	log := r.Broker.Log
	var able []*Consumer
	for _, one := range r.Consumers {
		place, isKnown := noted.Places[one.Name]
		switch otherKeys := all.of(one.Name).OtherKeysUntil(one.Terms, noted.For); {
		case !isKnown:
			err = errors.Join(err, r.checkNewcomer(ctx, log, one, noted.For))
		case place.Topic != "" && place.Topic != one.Terms.Topic:
		case place.Rewound:
			r.expectAcked(one, noted.For, place)
		case log == nil, r.Broker.Positioned == nil, place.To.Offsets == nil, one.Observes, one.SharesGroup, !otherKeys.IsZero() && !otherKeys.Before(place.To.Time):
			err = errors.Join(err, r.leaveUnchecked(ctx, one, noted.For, errors.New("its broker or its settings don't let it read its last messages again")))
		default:
			able = append(able, one)
			one.Rewinding.Set(true)
			defer one.Rewinding.Set(false)
			one.sighted.Store(nil)
		}
	}
	if len(able) > 0 { // the replica may not know all processes
		err = errors.Join(err, servicestate.CheckFailover(ctx, r.Store, spreadWithin+checkWithin))
		deadline.Sleep(ctx, min(max(spreadWithin-r.StoreNow().Sub(noted.For), stopWithin), spreadWithin))
	}
	for _, one := range able {
		place, failed := r.rewind(ctx, log, one, replay{until: noted.For, isCheck: true})
		if failed != nil && ctx.Err() == nil {
			failed = r.leaveUnchecked(ctx, one, noted.For, failed)
		}
		r.expectAcked(one, noted.For, place)
		err = errors.Join(err, failed)
	}
	if err == nil {
		r.server.checked = noted.For
		r.LookSoon()
	}
	return err
}

// checkNewcomer is for a consumer that the replica does not know. If its group has read before, its first start may have been lost.
func (r *Deployment) checkNewcomer(ctx context.Context, log horizon.Log, c *Consumer, noticed time.Time) error {
	if log == nil {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if _, err := log.Position(asking, c.Terms.Group, c.Terms.Topic, time.Time{}); errors.Is(err, horizon.ErrHasPosition) {
		return r.leaveUnchecked(ctx, c, noticed, errors.New("its group has a position, and the database does not know it"))
	}
	return r.changePlace(ctx, c, noticed, func(place *servicestate.Place) { place.Rewound = true })
}

// leaveUnchecked tells operators that a consumer can't know what a failover has lost.
func (r *Deployment) leaveUnchecked(ctx context.Context, c *Consumer, noticed time.Time, why error) error {
	c.Logger.WarnContext(ctx, "the database has failed over, and this consumer can't check whether acked messages were lost", "consumer", c.Name, "why", why.Error(),
		"next", "if the replica was asynchronous, stop the services, and run "+repair.Mention(repair.BeginRestore{}))
	return r.changePlace(ctx, c, noticed, func(place *servicestate.Place) { place.Rewound, place.Unchecked = true, true })
}

// noteAcked stores how far a group has come, before a rewind hides that.
func (r *Deployment) noteAcked(ctx context.Context, log horizon.Log, c *Consumer, noticed time.Time) error {
	found, err := log.Standing(ctx, c.Terms.Group, c.Terms.Topic, horizon.Mark{})
	if err != nil || found.Unread == nil {
		return err
	}
	return r.changePlace(ctx, c, noticed, func(place *servicestate.Place) {
		for partition, next := range place.Acked { // an earlier try may have rewound it
			found.Mark.Next[partition] = max(found.Mark.Next[partition], next)
		}
		place.Acked = found.Mark.Next
	})
}

// expectAcked lets the engine of a consumer recognise the messages that it reads again.
func (r *Deployment) expectAcked(c *Consumer, noticed time.Time, place servicestate.Place) {
	c.Recheck.Store(&feedback.Recheck{Acked: place.Acked, Noticed: noticed, Spread: spreadWithin, Lose: func(ctx context.Context) error {
		isNews, err := servicestate.BeginAfterFailover(ctx, r.Apart, noticed)
		if servicestate.OutdateWatches(); isNews {
			c.Logger.ErrorContext(ctx, "the failover has lost writes: acked messages are handled again, and payments are held as after a restore",
				"consumer", c.Name, "next", repair.Name(repair.DryRun{Of: repair.EndRestore{}}))
		}
		return err
	}})
}
