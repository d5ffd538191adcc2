package deployment

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	mathrand "math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/horizon"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/store"
)

// A process asks its broker where its consumers stand: before it subscribes, while it runs, and when it has stopped.

const (
	// lookTimeout bounds the look at one consumer.
	lookTimeout = 10 * time.Second
	// mostConflicts bounds its repeats. Where more processes look at once, they find what this one would.
	mostConflicts = 3
	// deployedWithin is the longest pause of a consumer that passes for a deployment.
	deployedWithin = time.Hour
)

// positions is what a process needs to keep the facts of its consumers.
type positions struct {
	consumers []*Consumer // those that read through the broker

	broker  horizon.Watched // nil if it can't tell, or the store keeps no facts
	process servicestate.Reader
	began   sync.Once     // sets that time of process
	due     chan reading  // has a value if a look is due at once
	wanted  chan struct{} // has a value if a timeout waits for a look at a consumer
	looked  *bell.Bell    // rings after such a look
	asking  chan struct{} // has a value while a timeout asks about a station
	told    logs.Tally
	warned  sync.Map // the consumers whose risks were logged
}

// reading is the contracts at a time of the store's. The zero value means that they are still to be read.
type reading struct {
	all contracts
	at  time.Time
}

// occasion is why a process looks.
type occasion int

const (
	starting occasion = iota // it has not subscribed yet, so the broker still shows what was deleted meanwhile
	running
	forTimeout // of a saga
	forCheck   // of a new incarnation
	atGap      // its subscriber is about to pass deleted messages
	stopped
)

// beginLooking takes the first look. Its failure stops no start: the subscribers wait for their broker.
func (r *Deployment) beginLooking(ctx context.Context) {
	p := &r.positions
	if p.consumers = atBroker(r.Consumers); len(p.consumers) > 0 {
		p.broker = r.Broker.Watched
	}
	p.process.ID, p.due = rand.Text()[:8], make(chan reading, 1)
	p.wanted, p.looked = make(chan struct{}, 1), bell.New()
	p.asking = make(chan struct{}, 1)
	p.process.Host, _ = os.Hostname() // it is only shown
	if r.Broker.Log != nil {
		r.look(ctx, r.Store, starting, reading{}, p.consumers...)
	}
	for _, one := range r.Consumers {
		if role := one.links.known; p.broker != nil && r.Broker.Log == nil && (role.Answers || role.Events) {
			one.Intake = new(feedback.Intake)
		}
	}
}

// lookWith has [Deployment.KeepPositions] look at once.
func (p *positions) lookWith(read reading) {
	select {
	case p.due <- read:
	default:
	}
}

// KeepPositions keeps the facts current until ctx ends. It also logs the progress of each rebuild, until that has caught up.
// While all consumers are idle and have no other process, it looks only after each sign of life, which has read the contracts anyway.
func (r *Deployment) KeepPositions(ctx context.Context) {
	caughtUp, replayed, busy := make(map[*Consumer]bool), make(map[*Consumer]bool), time.Second
	for again := time.After(busy); r.positions.broker != nil; {
		var read reading
		select {
		case <-ctx.Done():
			return
		case <-again:
		case read = <-r.positions.due:
		case <-r.positions.wanted:
			r.lookForTimeouts(ctx)
			deadline.Sleep(ctx, lookGap)
			continue
		}
		facts := r.look(ctx, r.Apart, running, read, r.positions.consumers...)
		busy, again = min(2*busy, servicestate.BusyEvery), nil
		for _, one := range r.positions.consumers {
			fact := facts[one.Name]
			if !fact.IsIdle() || len(fact.Readers) > 1 || busy <= 4*time.Second { // others may have started with this one
				again = time.After(busy)
			}
			if one.Outset.Rebuilds != "" && !caughtUp[one] {
				caughtUp[one] = one.tellProgress(ctx, fact)
			}
			if r.replay.isOpen && !r.replay.until.IsZero() && !replayed[one] {
				replayed[one] = r.tellReplayed(ctx, one, fact)
			}
		}
	}
}

func (c *Consumer) tellProgress(ctx context.Context, fact servicestate.Standing) (caughtUp bool) {
	if fact.Loss.Exists() {
		c.Logger.WarnContext(ctx, "rebuild has lost messages, so its read model is incomplete", "consumer", c.Name, "next", "see "+repair.Mention(repair.ListConsumers{}))
		return false
	}
	if fact.HasCaughtUp() {
		c.Logger.InfoContext(ctx, "rebuild has caught up", "consumer", c.Name, "next", "see "+repair.Mention(repair.ListConsumers{})+" for its dead letters and deferred messages")
	} else if fact.Unread != nil {
		c.Logger.InfoContext(ctx, "rebuild is reading", "consumer", c.Name, "unread", *fact.Unread)
	}
	return fact.HasCaughtUp()
}

// LookAtGap is for a subscriber that is about to pass deleted messages. It reports whether the loss is on record.
func (r *Deployment) LookAtGap(ctx context.Context, c *Consumer) bool {
	_, looked := r.look(ctx, r.Apart, atGap, reading{}, c)[c.Name]
	return looked
}

// look updates the facts of consumers, and returns those for which that has worked. The consumers report an outage.
func (r *Deployment) look(ctx context.Context, st *roles.Store, why occasion, read reading, consumers ...*Consumer) servicestate.Standings {
	facts := make(servicestate.Standings)
	if r.positions.broker == nil {
		return facts
	}
	for conflicts, isRead := 0, !read.at.IsZero(); len(consumers) > 0; {
		one := consumers[0]
		asking, cancel := context.WithTimeout(ctx, lookTimeout)
		asked := time.Now()
		var err error
		if !isRead {
			read.all, read.at, err = r.readAt(asking, st, false)
		}
		if isRead = err == nil; isRead {
			err = r.lookAt(asking, st, why, one, read.all, read.at, facts)
		}
		if risks := facts[one.Name].Risks; len(risks) > 0 {
			if _, told := r.positions.warned.LoadOrStore(one.Name, true); !told {
				one.Logger.WarnContext(ctx, "the broker can lose messages of this consumer", "consumer", one.Name, "why", strings.Join(risks, "; "), "next", "see line 9 of docs/checklist.md")
			}
		}
		isLate := asking.Err() != nil
		cancel()
		if errors.Is(err, store.ErrConflict) && conflicts < mostConflicts { // another process has looked, or an operator has answered
			if conflicts, isRead = conflicts+1, false; why == running && conflicts > 1 { // one that never wins would pass for silent
				deadline.Sleep(ctx, mathrand.N(lookGap<<conflicts))
			}
			continue
		}
		if one.sight(facts, asked, why); err != nil {
			one.Logger.DebugContext(ctx, "service can't find out where a consumer stands", "consumer", one.Name, "error", err)
		}
		if !isRead || isLate && why != running { // the others would fare no better
			break
		}
		consumers, conflicts = consumers[1:], 0
	}
	return facts
}

// noteFailure tells operators that the broker has not answered this process, which may have used up the time of ctx.
func (r *Deployment) noteFailure(ctx context.Context, st *roles.Store, c *Consumer, now time.Time) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	_, _, _ = servicestate.StandingOf(c.Name).Change(ctx, st, func(f *servicestate.Standing) error { f.Fail(r.positions.process, now); return nil }) // the next look tries again
}

// lookAt asks the broker about one consumer, stores its fact, and adds that to facts. all were read at the time now.
func (r *Deployment) lookAt(ctx context.Context, st *roles.Store, why occasion, c *Consumer, all contracts, now time.Time, facts servicestate.Standings) error {
	fact, revision, err := servicestate.StandingOf(c.Name).Find(all.records)
	if err != nil {
		return err
	}
	on, recheck := c.checkedOn.Load(), c.Recheck.Load()
	if on != nil { // a position that is stored on another incarnation could lie beyond lost claims
		st = on.Pin(st)
	} else if r.Store.Fence.Admitted() != nil {
		return errUnchecked
	}
	r.positions.began.Do(func() { r.positions.process.Began = now })
	look, process := servicestate.Look{At: now, Paused: c.Gate.IsClosed()}, r.positions.process
	process.Beats = why == running && c == r.positions.consumers[0]
	seen, isSame := all.of(c.Name).Seen(), fact.Topic == c.Terms.Topic && fact.Group == c.Terms.Group
	switch {
	case !isSame, why == starting && fact.IsOutdatedBy(seen):
		fact = servicestate.Standing{Topic: c.Terms.Topic, Group: c.Terms.Group, Loss: fact.Loss, Sagas: fact.Sagas, Remade: fact.Remade && isSame, Unchecked: fact.Unchecked}
		look.KeptUp = now.Sub(seen) < deployedWithin
	case why == running && fact.Paused == look.Paused && !process.Beats && c.Intake == nil && fact.Serves(process, now):
		facts[c.Name] = fact
		return nil
	}
	fact.Mark.Paused, fact.Mark.Starting, fact.Mark.Unclean = fact.Paused && look.Paused, why == starting, why == starting && fact.IsCurrent(fact.At)
	fact.Mark.Swept = r.SweepsStreams
	if look.Standing, err = r.positions.broker.Standing(ctx, c.Terms.Group, c.Terms.Topic, fact.Mark); err != nil {
		if why == running {
			r.noteFailure(ctx, st, c, now)
		}
		return err
	}
	if why == starting && fact.At.IsZero() { // its group may be still to be placed
		look.Unread = nil
	}
	if c.Intake != nil && why != stopped {
		process.Finished = c.finishedShare(ctx, look)
	}
	if unsure := look.Gap.Unsure; unsure > 0 && !look.KeptUp && !fact.IsCurrent(now) {
		c.Logger.WarnContext(ctx, "the broker has deleted messages while no process ran, and can't tell whether any was for this consumer", "consumer", c.Name,
			"topic", c.Terms.Topic, "deleted", unsure, "next", "compare your books with the producer's; a stream for this subject alone would show a loss")
	}
	gap := fact.Enter(look)
	if on != nil {
		fact.Incarnation = on.ID()
	}
	fact.SetReader(process, why != starting && why != stopped)
	fact.Sagas = c.sagas(fact.Sagas, now)
	err = servicestate.StandingOf(c.Name).Save(ctx, st, fact, revision)
	if lost := (servicestate.Loss{Count: gap.Count, Remade: gap.Remade, Where: gap.Where}); lost.String() != "" && !errors.Is(err, store.ErrConflict) {
		r.positions.told.Log(ctx, c.Logger, slog.LevelError, c.Name, "messages are lost: the broker has deleted them before their ack", "consumer", c.Name,
			"topic", c.Terms.Topic, "what", lost.String(), "next", "have them sent again, and run "+repair.Mention(repair.AcknowledgeLoss{}))
	}
	if err == nil {
		facts[c.Name] = fact
		if c.firstFact.CompareAndSwap(nil, &fact); recheck != nil && len(fact.Beyond(recheck.Acked)) == 0 {
			c.Recheck.CompareAndSwap(recheck, nil)
		}
	}
	return servicestate.UnlessUnprepared(err)
}
