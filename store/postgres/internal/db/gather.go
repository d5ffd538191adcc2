package db

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// tripsAtOnce is how many round trips of one [Gatherer] may be in flight, so that a few callers on a slow network
	// don't wait for each other.
	tripsAtOnce = 2

	// crowd is the size of a group after which the next one waits for all trips in flight, and no caller goes
	// alone. With many callers the processor is the limit, and larger groups spare it.
	crowd = 3

	// tripPatience is how long a round trip keeps later ones waiting. It may hang on a lock or a dead connection.
	tripPatience = 20 * time.Millisecond

	// maxGroup bounds the callers of one round trip, and so the time for which it holds their rows.
	maxGroup = 256
)

// Gatherer lets callers that arrive while round trips are in flight share the next one. Its zero value is ready.
type Gatherer[T any] struct {
	mu      sync.Mutex // guards the rest, the members of groups and the times of trips
	trips   [tripsAtOnce]*trip
	open    *group[T] // the group that new callers join; nil if there is none
	crowded bool      // the latest group was a crowd
}

type trip struct {
	began time.Time
	over  chan struct{}
}

// group is the callers of one transaction.
type group[T any] struct {
	trip
	members []*T               // those that still wait
	ahead   [tripsAtOnce]*trip // those in flight when it was opened; nil for a free place
	crowded bool               // it waits for all of them
	cancel  context.CancelFunc
	err     error // set before over is closed
}

// Errand is what a caller wants of the database.
type Errand[T any] struct {
	// Item is what the caller brings to a group, and where it finds its answer. If Do fails, the group may still use it.
	Item *T
	// Together returns the calls that serve a group, in one transaction. They must not wait long for a lock.
	Together func(items []*T) []Call
	// Served reports whether these calls have answered the item.
	Served func() bool
	// Alone serves the caller by itself.
	Alone func() error
}

// Do runs the errand at once and alone if few trips are in flight, and otherwise in a group. If the group leaves it
// unserved, or the server refuses the group, it runs alone afterwards, so no caller gets the error of another's value.
// If the connection is lost, all get that error, and the outcome is unknown.
func (g *Gatherer[T]) Do(ctx context.Context, d *DB, errand Errand[T]) error {
	if d.sharing == nil || ctx.Err() != nil {
		return errand.Alone()
	}
	joined, own := g.join(ctx, d, errand)
	if joined == nil {
		defer close(own.over)
		return errand.Alone()
	}
	select {
	case <-joined.over:
	case <-ctx.Done():
		if !joined.isOver() {
			g.leave(joined, errand.Item)
			return ctx.Err()
		}
	}
	if Refused(joined.err) || joined.err == nil && !errand.Served() {
		return errand.Alone()
	}
	return joined.err
}

// join returns a group, or else the caller's own trip.
func (g *Gatherer[T]) join(ctx context.Context, d *DB, errand Errand[T]) (*group[T], *trip) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open == nil || len(g.open.members) == maxGroup {
		next := trip{time.Now(), make(chan struct{})}
		ahead := g.trips
		for i, one := range ahead {
			if one.yields(next.began) {
				ahead[i] = nil
			}
		}
		if free := slices.Index(ahead[:], nil); free >= 0 && !g.crowded {
			g.trips[free] = &next
			return nil, &next
		}
		// The group outlives the caller that opens it, but not the last that waits for it: see leave.
		shared, cancel := context.WithCancel(context.WithoutCancel(ctx))
		g.open = &group[T]{trip: next, cancel: cancel, ahead: ahead, crowded: g.crowded}
		go g.run(shared, d, g.open, errand.Together)
	}
	g.open.members = append(g.open.members, errand.Item)
	return g.open, nil
}

// yields reports whether another trip may take the place of t, which may be nil.
func (t *trip) yields(now time.Time) bool {
	return t == nil || t.isOver() || now.Sub(t.began) >= tripPatience
}

func (t *trip) isOver() bool {
	select {
	case <-t.over:
		return true
	default:
		return false
	}
}

// leave takes a caller out of its group. The last one ends the group.
func (g *Gatherer[T]) leave(from *group[T], item *T) {
	g.mu.Lock()
	from.members = slices.DeleteFunc(from.members, func(member *T) bool { return member == item })
	last := len(from.members) == 0
	if last && g.open == from {
		g.open = nil
	}
	g.mu.Unlock()
	if last {
		from.cancel()
		<-from.over
	}
}

// run takes the place of one of the trips ahead, and serves the group.
//
// Invariant: the members are read only once there is a connection. Nothing may be written for a caller that has stopped
// waiting for one: a record without an owner looks as if its handler had run.
func (g *Gatherer[T]) run(ctx context.Context, d *DB, of *group[T], together func([]*T) []Call) {
	defer close(of.over)
	defer of.cancel()
	place := of.awaitPlace(ctx)
	of.err = d.Explain(d.sharing.pipelineOf(ctx, func() []Call {
		if members := g.depart(of, place); len(members) > 0 {
			return together(members)
		}
		return nil
	}))
	if of.err != nil {
		g.depart(of, place) // there may have been no connection
	}
}

// awaitPlace returns the index of the trip whose place the group takes.
func (g *group[T]) awaitPlace(ctx context.Context) (place int) {
	var over [tripsAtOnce]chan struct{}
	for i, one := range g.ahead {
		if one != nil {
			over[i] = one.over
		}
	}
	g.ahead = [tripsAtOnce]*trip{} // or each group would keep all earlier ones in memory
	patience := time.NewTimer(tripPatience)
	defer patience.Stop()
	for over[0] != nil || over[1] != nil {
		select {
		case <-over[0]:
			place = 0
		case <-over[1]:
			place = 1
		case <-patience.C:
			return place
		case <-ctx.Done():
			return place
		}
		if over[place] = nil; !g.crowded {
			break
		}
	}
	return place
}

// depart closes a group to new callers, and returns its members.
func (g *Gatherer[T]) depart(of *group[T], place int) []*T {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.open == of {
		g.open, g.crowded = nil, len(of.members) >= crowd
		of.began, g.trips[place] = time.Now(), &of.trip
	}
	return slices.Clone(of.members)
}
