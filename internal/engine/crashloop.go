package engine

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/headers"
	"github.com/oncebox/oncebox/store"
)

// A message can kill its process, by using up the memory or by a panic in another goroutine. No process is left to count
// that failure, so it is counted beforehand, in three steps:
//
//	first delivery   nothing is done
//	redelivery       its run is marked in the store, until the handler has returned
//	a mark is found  it is a suspect, as are its neighbours: suspects run one at a time, each marked again
//
// Only the message that keeps dying alone reaches MaxAttempts. A leased record is such a mark already.

// watching is what a delivery has done about that.
type watching struct {
	// doubted means that it must be marked before its handler runs, and marked that it is.
	doubted, marked bool
	// lockedUntil is its value of suspectLockedUntil while it has that lock, or 0.
	lockedUntil int64
	// seats is how much of [Core].markedRuns it holds. The first delivery of a batch holds them for all.
	seats int64
}

// allSeats is the size of [Core].markedRuns. A marked run takes one seat. A suspect whom one more death would make a dead letter
// takes all: the guilty message may have fewer marks than its neighbour, and be no suspect yet.
const allSeats = math.MaxInt32

// takeSeats waits for seats. After a handler's timeout it goes on without them, since their holder may hang.
func (c *Core) takeSeats(ctx context.Context, d *delivery, seats int64) {
	c.leaveSeats(d)
	ctx, cancel := context.WithTimeout(ctx, c.config.HandlerTimeout)
	defer cancel()
	if c.markedRuns.Acquire(ctx, seats) == nil {
		d.seats = seats
	}
}

func (c *Core) leaveSeats(d *delivery) {
	if d.seats > 0 {
		c.markedRuns.Release(d.seats)
		d.seats = 0
	}
}

// markSuspect marks the run of a suspect that has the lock. deaths is how many it has been part of.
func (c *Core) markSuspect(ctx context.Context, d *delivery, deaths int) error {
	if deaths+1 >= c.mostDeaths() {
		c.takeSeats(ctx, d, allSeats)
	}
	_, err := c.recordRunStart(ctx, true, d)
	return err
}

// suspectLockedUntil is when the suspect that is running loses its lock, in Unix nanoseconds; 0 if there is none. It belongs to the
// process, as a death does.
var suspectLockedUntil atomic.Int64

// tryLockSuspect takes the process-wide lock for messages that may have crashed a process. They run one at a time, so that the
// next crash shows which is guilty.
func (c *Core) tryLockSuspect(d *delivery) bool {
	now, held := time.Now(), suspectLockedUntil.Load()
	until := now.Add(2 * (c.config.HandlerTimeout + settleTimeout)).UnixNano() // for its seats, its handler and both writes of its mark
	if d.lockedUntil == 0 && held < now.UnixNano() && suspectLockedUntil.CompareAndSwap(held, until) {
		d.lockedUntil = until
	}
	return d.lockedUntil != 0
}

func (d *delivery) unlockSuspect() {
	if d.lockedUntil != 0 {
		suspectLockedUntil.CompareAndSwap(d.lockedUntil, 0)
		d.lockedUntil = 0
	}
}

// watches reports whether the consumer marks any runs.
func (c *Core) watches() bool {
	return c.roles.Marking != nil && !c.identity.Shadow && time.Now().UnixNano() >= c.unwatched.Load()
}

// mayHaveKilled reports whether a message must be marked. Inside the handler of another consumer, that one marks it.
func (c *Core) mayHaveKilled(message *Message) bool {
	return message.Arrival != nil && message.Arrival.MayHaveKilled() && !message.Nested && c.watches()
}

// mostDeaths is how many make a dead letter. A message is alone from its third.
func (c *Core) mostDeaths() int { return max(c.config.MaxAttempts, 3) }

func needsMark(d *delivery) bool { return d.doubted && d.isNew && d.verdict == dedup.Proceed }

// recordRunStart marks the runs of deliveries, and returns how often a process has died in each. A store that is not set up for that finds none.
func (c *Core) recordRunStart(ctx context.Context, alone bool, all ...*delivery) (deaths []int, err error) {
	claims := make([]dedup.ClaimID, len(all))
	for i, d := range all {
		claims[i] = d.claim.ID
	}
	if !alone {
		c.takeSeats(ctx, all[0], 1)
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	if err = c.endRuns(bounded, nil); err == nil {
		deaths, err = c.roles.Marking.BeginRuns(bounded, c.identity, claims, alone)
		if errors.Is(err, store.ErrUnavailable) { // only its answer may be lost
			c.leftovers.add(claims)
		}
	}
	unready := errors.Is(err, store.ErrNoTables) || errors.Is(err, store.ErrNoRights)
	if unready {
		c.unwatched.Store(time.Now().Add(time.Hour).UnixNano())
		c.LogFault(ctx, slog.LevelInfo, "a message that kills the process would not be found", "error", err)
		deaths, err = make([]int, len(all)), nil
	}
	for i, d := range all {
		d.doubted = err != nil
		d.marked = err == nil && !unready && (alone || deaths[i] == 0)
	}
	if !slices.ContainsFunc(all, func(d *delivery) bool { return d.marked }) {
		c.leaveSeats(all[0])
	}
	return deaths, err
}

// recordRunEnd removes the marks of deliveries, and unlocks. Every delivery defers it.
//
// Invariant: the marks go first. The next suspect may kill the process, and each mark that is left counts as a death.
func (c *Core) recordRunEnd(ctx context.Context, all ...*delivery) {
	var claims []dedup.ClaimID
	for _, d := range all {
		if d.marked {
			claims, d.marked = append(claims, d.claim.ID), false
		}
	}
	if len(claims) > 0 || c.leftovers.some.Load() {
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
		defer cancel()
		_ = c.endRuns(bounded, claims)
	}
	for _, d := range all {
		c.leaveSeats(d)
		d.unlockSuspect()
	}
}

// endRuns removes the marks of claims, and the leftovers.
func (c *Core) endRuns(ctx context.Context, claims []dedup.ClaimID) (err error) {
	if claims = append(claims, c.leftovers.take()...); len(claims) > 0 {
		if err = c.roles.Marking.EndRuns(ctx, claims); errors.Is(err, store.ErrUnavailable) {
			c.leftovers.add(claims)
		}
	}
	return err
}

// leftovers are the marks that an outage has left in the store. Each would count as a death.
type leftovers struct {
	some atomic.Bool

	mu     sync.Mutex
	claims map[dedup.ClaimID]bool
}

func (l *leftovers) add(claims []dedup.ClaimID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claims == nil {
		l.claims = make(map[dedup.ClaimID]bool)
	}
	for _, claim := range claims {
		l.claims[claim] = true
	}
	l.some.Store(true)
}

func (l *leftovers) take() []dedup.ClaimID {
	l.mu.Lock()
	defer l.mu.Unlock()
	claims := slices.Collect(maps.Keys(l.claims))
	l.claims = nil
	l.some.Store(false)
	return claims
}

// watchForDeath marks the run of a single message. It ends the delivery of one that must not run.
func (c *Transactional) watchForDeath(ctx context.Context, d *delivery) (_ Outcome, ended bool) {
	found, err := c.recordRunStart(ctx, false, d)
	if err != nil {
		return c.endFailed(ctx, d, dedup.ClassInfrastructure, err), true
	}
	deaths := found[0] + 1 // the first was not marked
	switch {
	case deaths == 1:
		return Outcome{}, false
	case deaths >= c.mostDeaths():
		d.marked = true
		event := d.event(EventFailed)
		event.Class = dedup.ClassExhausted
		return c.recordFailure(ctx, d, event, fmt.Errorf("the process has died %d times while this message ran: look for a lack of memory, or a panic in another goroutine", deaths)), true
	}
	c.logSuspect(ctx, d)
	for !c.tryLockSuspect(d) {
		if !c.awaitClaim(ctx, d, &d.busy) {
			return c.retryLater(ctx, d, d.event(EventBusy), ErrBusy), true
		}
	}
	if err := c.markSuspect(ctx, d, deaths); err != nil {
		return c.endFailed(ctx, d, dedup.ClassInfrastructure, err), true
	}
	return Outcome{}, false
}

func (c *Core) logSuspect(ctx context.Context, d *delivery) {
	c.LogFault(ctx, slog.LevelWarn, "a process has died while a message ran: such messages run one at a time", "claim", d.claim.ID.String())
}

// watchBatch marks the runs of a batch, or ends it if it has a suspect, which comes alone.
func (c *Transactional) watchBatch(ctx context.Context, b *batch) (done int, ended bool) {
	var fresh []*delivery
	for _, d := range b.all {
		if needsMark(d) {
			fresh = append(fresh, d)
		}
	}
	deaths, err := c.recordRunStart(ctx, false, fresh...)
	for i := 0; err == nil && i < len(fresh) && b.suspect == nil; i++ {
		if deaths[i] > 0 {
			b.suspect = fresh[i]
		}
	}
	if err != nil || b.suspect != nil {
		c.sharing.size.failed(len(b.all))
		return 0, true
	}
	return 0, false
}

// awaitsSuspectLock reports whether the recovery of a record has to wait for another suspect. After one death, which is rarely a
// message's fault, all recover at once, unless one more would park them.
func (l *Leased) awaitsSuspectLock(ctx context.Context, e *leasedDelivery, held *store.HeldRecord) bool {
	runs := l.config.Recovery.Path == dedup.SafeToRepeat || l.config.Recovery.Path == dedup.Reconcile
	if !held.Silent || !runs || e.isCall() || e.message.Nested || held.Attempts == 0 && l.config.MaxAttempts > 2 {
		return false
	}
	l.logSuspect(ctx, e.delivery)
	return !l.tryLockSuspect(e.delivery)
}

// A message can also kill its process before it has a claim, while the program reads its key, its fingerprint or its
// ordering key. The steps are the same, with a mark that is named after the message itself.

// What a message is read for. Each has its own mark, or the reading that it survives would erase the deaths of the other.
const (
	forClaim = "oncebox reading 1"
	forLane  = "oncebox lane reading 1"
)

const (
	// suspectPoll is how often a suspect asks for its turn.
	suspectPoll = 10 * time.Millisecond
	// twinsEnd is ample for other deliveries of an equal message to end their reading. Until then, each looks like a death.
	twinsEnd = time.Second
)

// errUnread means that the context has ended while a suspect waited.
var errUnread = fmt.Errorf("message was not read: %w", context.Canceled)

// WatchLanes is the [feedback.Watch] under which lanes read ordering keys.
func (c *Core) WatchLanes(ctx context.Context, all []feedback.Envelope, read func(int)) (unread []error) {
	return c.readWatched(ctx, forLane, all, read)
}

// identifyWatched derives the claim of a single message, unless that keeps killing the process.
func (c *Core) identifyWatched(ctx context.Context, d *delivery) error {
	switch {
	case d.origin != nil && d.origin.Deadly != nil:
		return d.origin.Deadly
	case !d.doubted:
		return c.identifyCountingPanics(ctx, d)
	}
	var err error
	if unread := c.readWatched(ctx, forClaim, []feedback.Envelope{d.message.Envelope}, func(int) { err = c.identifyCountingPanics(ctx, d) }); unread[0] != nil {
		return unread[0]
	}
	return err
}

// identifyCountingPanics is identify for a key or fingerprint function that may panic. Without a claim the
// store can't count such runs, so this process does: after MaxAttempts the panic becomes the error.
func (c *Core) identifyCountingPanics(ctx context.Context, d *delivery) (err error) {
	defer func() {
		if fault := recover(); fault != nil {
			if !c.identity.Shadow && c.keyPanics.Add(d.message.ID, 1) < c.config.MaxAttempts && !d.message.IsAcked(ctx) {
				panic(fault)
			}
			c.keyPanics.Forget(d.message.ID)
			err = c.deriveClaim(d, Panicked(fault))
		}
	}()
	return c.identify(ctx, d)
}

// watchBatchReading marks the redeliveries of a batch until end is called. suspects has the indexes of those in whose reading a
// process has died.
func (c *Core) watchBatchReading(ctx context.Context, inputs []Input) (suspects []int, end func()) {
	var doubted []feedback.Envelope
	var indexes []int
	for i, in := range inputs {
		if in.Message != nil && c.mayHaveKilled(in.Message) {
			doubted, indexes = append(doubted, in.Message.Envelope), append(indexes, i)
		}
	}
	deaths, end := c.markReadings(ctx, forClaim, doubted)
	for i, index := range indexes {
		if deaths[i] > 0 {
			suspects = append(suspects, index)
		}
	}
	return suspects, end
}

// readWatched is a [feedback.Watch] with a purpose.
func (c *Core) readWatched(ctx context.Context, purpose string, all []feedback.Envelope, read func(int)) (unread []error) {
	deaths, end := c.markReadings(ctx, purpose, all)
	func() {
		defer end()
		for i := range all {
			if deaths[i] == 0 {
				read(i)
			}
		}
	}()
	unread = make([]error, len(all))
	for i, message := range all {
		if deaths[i] > 0 {
			unread[i] = c.readSuspect(ctx, c.readingOf(purpose, message), deaths[i], func() { read(i) })
		}
	}
	return unread
}

// readingOf returns what is marked in place of a message's delivery. A redrive has a new mark.
func (c *Core) readingOf(purpose string, message feedback.Envelope) *delivery {
	payload, d := sha256.Sum256(message.Payload), new(delivery)
	d.claim.ID = digest(purpose, c.config.Name, message.ID, message.Metadata[headers.Redrive], string(payload[:]))
	return d
}

// markReadings marks messages until end is called, except for the suspects. deaths has the marked deaths of each message. In an
// outage it marks nothing: the claims that follow deal with that.
func (c *Core) markReadings(ctx context.Context, purpose string, all []feedback.Envelope) (deaths []int, end func()) {
	deaths = make([]int, len(all))
	if len(all) == 0 || !c.watches() || c.breaker.pending() {
		return deaths, func() {}
	}
	var readings []*delivery
	equals := make(map[dedup.ClaimID][]int, len(all))
	for i, message := range all {
		d := c.readingOf(purpose, message)
		if equals[d.claim.ID] == nil {
			readings = append(readings, d)
		}
		equals[d.claim.ID] = append(equals[d.claim.ID], i)
	}
	found, err := c.recordRunStart(ctx, false, readings...)
	if err != nil {
		return deaths, func() {}
	}
	for i, d := range readings {
		for _, index := range equals[d.claim.ID] {
			deaths[index] = found[i]
		}
	}
	return deaths, func() { c.recordRunEnd(ctx, readings...) }
}

// readSuspect calls read while no other suspect runs, or returns why it does not. After the last death the mark stays until
// it is swept, since lanes may read the message again.
func (c *Core) readSuspect(ctx context.Context, d *delivery, deaths int, read func()) error {
	defer c.recordRunEnd(ctx, d)
	if deaths+1 >= c.mostDeaths() { // the first was not marked
		if !deadline.Sleep(ctx, twinsEnd) {
			return errUnread
		}
		if found, err := c.recordRunStart(ctx, false, d); err == nil && found[0] >= deaths {
			return fmt.Errorf("the process has died %d times while this message was decoded: look for a lack of memory, or an endless recursion", deaths+1)
		}
		c.recordRunEnd(ctx, d)
	}
	c.LogFault(ctx, slog.LevelInfo, "a process may have died while a message was decoded: such messages are decoded one at a time")
	for !c.tryLockSuspect(d) {
		if !deadline.Sleep(ctx, suspectPoll) {
			return errUnread
		}
	}
	_ = c.markSuspect(ctx, d, deaths+1) // after a failure, one death may go unnoticed
	read()
	return nil
}
