//go:build ignore

package engine

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/deathwatch"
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
	// solo is its value of soloUntil, or 0.
	solo int64
}

// soloUntil is when the suspect that is running loses its turn, in Unix nanoseconds; 0 if there is none. It belongs to the
// process, as a death does.
var soloUntil atomic.Int64

// goSolo reports whether no other suspect is running, and then keeps the others out until endSolo.
func (c *core) goSolo(d *delivery) bool {
	now, held := time.Now(), soloUntil.Load()
	until := now.Add(2 * c.config.HandlerTimeout).UnixNano() // its handler may hang
	if d.solo == 0 && held < now.UnixNano() && soloUntil.CompareAndSwap(held, until) {
		d.solo = until
	}
	return d.solo != 0
}

func (d *delivery) endSolo() {
	if d.solo != 0 {
		soloUntil.CompareAndSwap(d.solo, 0)
		d.solo = 0
	}
}

// isOutermost reports whether ctx is not that of another consumer's handler, which is watched instead.
func isOutermost(ctx context.Context) bool { return ctx.Value(witnessKey{}) == nil }

// mayHaveKilled reports whether a message must be marked.
func (c *core) mayHaveKilled(ctx context.Context, d *delivery) bool {
	return d.origin != nil && d.origin.MayHaveKilled() && c.watches(ctx)
}

// watches reports whether the consumer marks anything.
func (c *core) watches(ctx context.Context) bool {
	return c.roles.runs != nil && !c.identity.Shadow && isOutermost(ctx) && time.Now().UnixNano() >= c.unwatched.Load()
}

// mostDeaths is how many make a dead letter. A message is alone from its third.
func (c *core) mostDeaths() int { return max(c.config.MaxAttempts, 3) }

// errUnmarked rolls back claims that are new and must be marked first. The runs of duplicates are thus not marked.
var errUnmarked = errors.New("a redelivered message is marked before it runs")

func needsMark(d *delivery) bool { return d.doubted && d.isNew && d.verdict == dedup.Proceed }

// mark marks the runs of deliveries, and returns their deaths. A store that is not set up for that finds none.
func (c *core) mark(ctx context.Context, alone bool, all ...*delivery) (deaths []int, err error) {
	claims := make([]dedup.ClaimID, len(all))
	for i, d := range all {
		claims[i] = d.claim.ID
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	if err = c.endRuns(bounded, nil); err == nil {
		deaths, err = c.roles.runs.BeginRuns(bounded, c.identity, claims, alone)
		if errors.Is(err, store.ErrUnavailable) { // only its answer may be lost
			c.leftovers.add(claims)
		}
	}
	unready := errors.Is(err, store.ErrNoTables) || errors.Is(err, store.ErrNoRights)
	if unready {
		c.unwatched.Store(time.Now().Add(time.Hour).UnixNano())
		c.logFault(ctx, slog.LevelInfo, "a message that kills the process would not be found", "error", err)
		deaths, err = make([]int, len(all)), nil
	}
	for i, d := range all {
		d.doubted = err != nil
		d.marked = err == nil && !unready && (alone || deaths[i] == 0)
	}
	return deaths, err
}

// unmark is deferred by every delivery.
func (c *core) unmark(ctx context.Context, all ...*delivery) {
	var claims []dedup.ClaimID
	for _, d := range all {
		if d.endSolo(); d.marked {
			claims, d.marked = append(claims, d.claim.ID), false
		}
	}
	if len(claims) > 0 || c.leftovers.some.Load() {
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
		defer cancel()
		_ = c.endRuns(bounded, claims)
	}
}

// endRuns removes the marks of claims, and the leftovers.
func (c *core) endRuns(ctx context.Context, claims []dedup.ClaimID) (err error) {
	if claims = append(claims, c.leftovers.take()...); len(claims) > 0 {
		if err = c.roles.runs.EndRuns(ctx, claims); errors.Is(err, store.ErrUnavailable) {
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

// watchForDeath marks the run of a single message. If ended is set, it must not run, and outcome is its result.
func (c *Consumer) watchForDeath(ctx context.Context, d *delivery, busy *busyWait) (ended bool, outcome error) {
	found, err := c.mark(ctx, false, d)
	if err != nil {
		return true, c.ackOrNack(ctx, d, dedup.ClassInfrastructure, err)
	}
	switch deaths := found[0] + 1; { // the first was not marked
	case deaths == 1:
		return false, nil
	case deaths >= c.mostDeaths():
		d.marked = true
		event := d.event(EventFailed)
		event.Class = dedup.ClassExhausted
		return true, c.recordFailure(ctx, d, event, fmt.Errorf("the process has died %d times while this message ran: look for a lack of memory, or a panic in another goroutine", deaths))
	}
	c.logSuspect(ctx, d)
	for !c.goSolo(d) {
		if !c.awaitClaim(ctx, d, busy) {
			return true, c.nack(ctx, d, d.event(EventBusy), ErrBusy)
		}
	}
	if _, err := c.mark(ctx, true, d); err != nil {
		return true, c.ackOrNack(ctx, d, dedup.ClassInfrastructure, err)
	}
	return false, nil
}

func (c *core) logSuspect(ctx context.Context, d *delivery) {
	c.logFault(ctx, slog.LevelWarn, "a process has died while a message ran: such messages run one at a time", "claim", d.claim.ID.String())
}

// watchBatch marks the runs of a batch, and reports whether it may run. A suspect comes alone.
func (c *Consumer) watchBatch(ctx context.Context, b *batch) bool {
	var fresh []*delivery
	for _, d := range b.all {
		if needsMark(d) {
			fresh = append(fresh, d)
		}
	}
	deaths, err := c.mark(ctx, false, fresh...)
	for i := 0; err == nil && i < len(fresh) && b.suspect == nil; i++ {
		if deaths[i] > 0 {
			b.suspect = fresh[i]
		}
	}
	if err != nil || b.suspect != nil {
		c.sharing.size.failed(len(b.all))
		return false
	}
	return true
}

// awaitsSolo reports whether the recovery of a record has to wait for another suspect. After one death, which is rarely a
// message's fault, all recover at once, unless one more would park them.
func (l *Leased) awaitsSolo(ctx context.Context, e *effort, held *store.HeldRecord) bool {
	runs := l.config.Recovery.path == dedup.SafeToRepeat || l.config.Recovery.path == dedup.Reconcile
	if !held.Silent || !runs || e.letter == nil || !isOutermost(ctx) || held.Attempts == 0 && l.config.MaxAttempts > 2 {
		return false
	}
	l.logSuspect(ctx, e.delivery)
	return !l.goSolo(e.delivery)
}

// A message can also kill its process before it has a claim, while the program reads its key, its fingerprint or its
// ordering key. The steps are those of deaths.go, with a mark that is named after the message itself.

// What a message is read for. Each has its own mark, or the reading that it survives would erase the deaths of the other.
const (
	forClaim = "oncebox reading 1"
	forLane  = "oncebox lane reading 1"
)

const (
	// soloPoll is how often a suspect asks for its turn.
	soloPoll = 10 * time.Millisecond
	// twinsEnd is ample for other deliveries of an equal message to end their reading. Until then, each looks like a death.
	twinsEnd = time.Second
)

// errUnread means that the context has ended while a suspect waited.
var errUnread = fmt.Errorf("message was not read: %w", context.Canceled)

// errSuspect stops a batch at a message that must be read alone.
var errSuspect = errors.New("a process has died while this message was read")

func init() {
	deathwatch.For = func(consumer any) deathwatch.Reading {
		if own, is := consumer.(interface{ laneWatch() deathwatch.Reading }); is {
			return own.laneWatch()
		}
		return nil
	}
}

func (c *core) laneWatch() deathwatch.Reading {
	return func(ctx context.Context, all []*message.Message, read func(int)) []error {
		return c.readWatched(ctx, forLane, all, read)
	}
}

// identifyWatched derives the claim of a single message, unless that keeps killing the process.
func (c *core) identifyWatched(ctx context.Context, d *delivery, msg *message.Message) error {
	switch {
	case d.origin != nil && d.origin.Deadly != nil:
		return d.origin.Deadly
	case !d.doubted:
		return c.identifyCountingPanics(d, msg)
	}
	var err error
	if unread := c.readWatched(ctx, forClaim, []*message.Message{msg}, func(int) { err = c.identifyCountingPanics(d, msg) }); unread[0] != nil {
		return unread[0]
	}
	return err
}

// watchEnlisting marks the redeliveries of a batch until end is called.
func (c *core) watchEnlisting(ctx context.Context, batch []*arrival) (suspects map[*message.Message]int, end func()) {
	var doubted []*message.Message
	for _, said := range batch {
		if said.MayHaveKilled() {
			doubted = append(doubted, said.of)
		}
	}
	return c.markReadings(ctx, forClaim, doubted)
}

// readWatched is a [deathwatch.Reading].
func (c *core) readWatched(ctx context.Context, purpose string, all []*message.Message, read func(int)) (unread []error) {
	suspects, end := c.markReadings(ctx, purpose, all)
	func() {
		defer end()
		for i, msg := range all {
			if suspects[msg] == 0 {
				read(i)
			}
		}
	}()
	unread = make([]error, len(all))
	for i, msg := range all {
		if deaths := suspects[msg]; deaths > 0 {
			unread[i] = c.readSuspect(ctx, c.readingOf(purpose, msg), deaths, func() { read(i) })
		}
	}
	return unread
}

// readingOf returns what is marked in place of a message's delivery. A redrive has a new mark.
func (c *core) readingOf(purpose string, msg *message.Message) *delivery {
	payload, d := sha256.Sum256(msg.Payload), new(delivery)
	d.claim.ID = digest(purpose, c.config.Name, msg.UUID, msg.Metadata[headers.Redrive], string(payload[:]))
	return d
}

// markReadings marks messages until end is called, except for the suspects, which it returns with their marked deaths. In an
// outage it marks nothing: the claims that follow deal with that.
func (c *core) markReadings(ctx context.Context, purpose string, all []*message.Message) (suspects map[*message.Message]int, end func()) {
	if len(all) == 0 || !c.watches(ctx) || c.pause.pending() {
		return nil, func() {}
	}
	var readings []*delivery
	equals := make(map[dedup.ClaimID][]*message.Message, len(all))
	for _, msg := range all {
		d := c.readingOf(purpose, msg)
		if equals[d.claim.ID] == nil {
			readings = append(readings, d)
		}
		equals[d.claim.ID] = append(equals[d.claim.ID], msg)
	}
	deaths, err := c.mark(ctx, false, readings...)
	if err != nil {
		return nil, func() {}
	}
	suspects = make(map[*message.Message]int)
	for i, d := range readings {
		for _, msg := range equals[d.claim.ID] {
			suspects[msg] = deaths[i]
		}
	}
	return suspects, func() { c.unmark(ctx, readings...) }
}

// readSuspect calls read while no other suspect runs, or returns why it does not. After the last death the mark stays until
// it is swept, since lanes may read the message again.
func (c *core) readSuspect(ctx context.Context, d *delivery, deaths int, read func()) error {
	defer c.unmark(ctx, d)
	if deaths+1 >= c.mostDeaths() { // the first was not marked
		if !deadline.Sleep(ctx, twinsEnd) {
			return errUnread
		}
		if found, err := c.mark(ctx, false, d); err == nil && found[0] >= deaths {
			return fmt.Errorf("the process has died %d times while this message was decoded: look for a lack of memory, or an endless recursion", deaths+1)
		}
		c.unmark(ctx, d)
	}
	c.logFault(ctx, slog.LevelInfo, "a process may have died while a message was decoded: such messages are decoded one at a time")
	for !c.goSolo(d) {
		if !deadline.Sleep(ctx, soloPoll) {
			return errUnread
		}
	}
	_, _ = c.mark(ctx, true, d) // after a failure, one death may go unnoticed
	read()
	return nil
}
