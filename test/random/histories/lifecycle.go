package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/internal/lifecycle"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/random/rig/script"
)

// -against leaves the files lifecycle*.go out for a release that lacks what they call.
func init() {
	lifecycles = &genre{draw: drawLifecycle, play: playLifecycle, parse: func(text string) (story, error) { return script.Parse(text, cycleVerbs) }}
}

// cycleVerbs are what a step of a lifecycle can do. add and rebuild change the program, and so take effect at the next start.
var cycleVerbs = map[string]func(*cycle, context.Context, step) error{
	opening:   (*cycle).open,    // with hold, defer or no-defer, for the whole life
	"add":     (*cycle).add,     // a consumer that starts now, or at the message that is named
	"rebuild": (*cycle).rebuild, // the ledger under a new name: in-place, republish, or from the message that is named
	"start":   (*cycle).start,   // a process, in place of the one of its name: alone, lanes, batch, handle-all
	"kill":    (*cycle).kill,
	"pause":   (*cycle).pause,
	"resume":  (*cycle).resume,
	"send":    (*cycle).send, // an intent, perhaps again
	"read":    (*cycle).read, // until all that are not paused are at rest
	"days":    (*cycle).days, // and then a sweep
	"fix":     (*cycle).fix,
	"redrive": (*cycle).redrive,
	"finish":  (*cycle).finish,
}

// cycle is a lifecycle that is being played.
type cycle struct {
	model
	bed      *bed
	operator *postgres.Store
	deferral string
	ledger   *reader // the one that the next rebuild names
	replicas map[string]*replica
	ending   sync.WaitGroup // the replicas, also the killed ones
	broken   sync.Map       // by the ids of intents
	stumbled sync.Map       // the runs of flaky intents that have failed
	recent   int            // the first message since days have passed
	resting  bool           // nothing can have begun since the last read
	drawn    map[occasion]int
	log      transcript
}

const rewindStream = `SELECT setval(pg_get_serial_sequence('watermill_events', 'offset'), 1, false)`

func playLifecycle(ctx context.Context, b *bed, s story) (found result, err error) {
	c := &cycle{bed: b, ledger: &reader{name: "ledger", voice: "ledger"}, replicas: map[string]*replica{}, drawn: map[occasion]int{}}
	// Nothing is done to the witness, which shows that the rest of the service goes on.
	c.readers = []*reader{c.ledger, {name: "witness", voice: "witness"}}
	if c.operator, err = postgres.New(b.pool, postgres.Config{Logger: silent}); err == nil {
		err = errors.Join(b.empty(ctx), b.exec(ctx, rewindStream), b.pass(ctx, -1000*day)) // so that no message is from the future of a process
	}
	for ; err == nil && found.steps < len(s); found.steps++ {
		fmt.Fprintln(&c.log, ">", s[found.steps])
		err = cycleVerbs[s[found.steps].Verb](c, ctx, s[found.steps])
	}
	if errors.As(err, &found.fault) {
		err = ctx.Err()
	}
	err = errors.Join(err, c.halt(slices.Collect(maps.Keys(c.replicas))...))
	if c.ending.Wait(); err == nil {
		_, err = b.takeEvents(ctx)
	}
	found.drawn, found.log = c.drawn, c.log.String()
	return found, err
}

func (c *cycle) open(_ context.Context, s step) error {
	c.deferral, c.holds = s.Name, s.Name == "hold"
	return nil
}

const readStamp = `SELECT min(created_at) FROM watermill_events WHERE uuid = $1`

// join adds a consumer to the program. It starts at the message that the step names, if any.
func (c *cycle) join(ctx context.Context, r *reader, s step) error {
	c.readers = append(c.readers, r)
	i := slices.IndexFunc(c.stream, func(m *sent) bool { return s.Has(m.uuid) })
	if i < 0 {
		return nil
	}
	r.from = i
	c.drawn[startsAt]++
	return c.bed.pool.QueryRow(ctx, readStamp, c.stream[i].uuid).Scan(&r.startAt)
}

func (c *cycle) add(ctx context.Context, s step) error {
	if s.Has("now") {
		c.drawn[startsNow]++
	}
	return c.join(ctx, &reader{name: s.Name, voice: s.Name, startNow: s.Has("now")}, s)
}

func (c *cycle) rebuild(ctx context.Context, s step) error {
	earlier := c.ledger
	if !earlier.hasRun {
		return nil
	}
	r := &reader{name: s.Name, voice: earlier.voice, rebuilds: earlier.name, republish: s.Has("republish")}
	if r.republish {
		r.voice = r.name
		c.drawn[republishes]++
	} else {
		c.ledger = r
	}
	if s.Has("in-place") {
		earlier.replaced = true
		c.drawn[rebuildsInPlace]++
	} else {
		c.drawn[rebuildsBeside]++
	}
	return c.join(ctx, r, s)
}

func (c *cycle) start(ctx context.Context, s step) error {
	stopping := []string{s.Name}
	if s.Has("alone") {
		stopping = slices.Collect(maps.Keys(c.replicas))
	}
	if err := c.halt(stopping...); err != nil {
		return err
	}
	c.resting = false
	p := &replica{cycle: c, words: s.Words, readers: c.noteStart()}
	if err := p.launch(ctx, s.Name); err != nil {
		return err
	}
	c.replicas[s.Name] = p
	return nil
}

func (c *cycle) halt(names ...string) (err error) {
	for _, name := range names {
		if p := c.replicas[name]; p != nil {
			p.cancel()
			err = errors.Join(err, <-p.ended)
			delete(c.replicas, name)
		}
	}
	return err
}

func (c *cycle) kill(_ context.Context, s step) error {
	if p := c.replicas[s.Name]; p != nil {
		p.kill()
		delete(c.replicas, s.Name)
		c.drawn[kills]++
	}
	return nil
}

func (c *cycle) replicasOf(r *reader) []*replica {
	return slices.DeleteFunc(slices.Collect(maps.Values(c.replicas)), func(p *replica) bool { return !slices.Contains(p.readers, r) })
}

// active returns the consumers that have to make progress.
func (c *cycle) active() []*reader {
	return slices.DeleteFunc(slices.Clone(c.readers), func(r *reader) bool { return r.pause.Load() != nil || len(c.replicasOf(r)) == 0 })
}

func (c *cycle) pause(ctx context.Context, s step) error {
	r := c.reader(s.Name)
	if r == nil || !r.hasRun || r.pause.Load() != nil {
		return nil
	}
	if err := c.order(ctx, r, lifecycle.Pause, true); err != nil {
		return err
	}
	began := &pause{noticed: time.Now(), sent: len(c.stream)}
	if !c.resting {
		began.busy = c.replicasOf(r)
	}
	r.pause.Store(began)
	c.drawn[pauses]++
	return nil
}

func (c *cycle) resume(ctx context.Context, s step) error {
	r := c.reader(s.Name)
	if r == nil || r.pause.Swap(nil) == nil {
		return nil
	}
	c.resting = false
	return c.order(ctx, r, lifecycle.Resume, false)
}

// order returns when each process has logged the change.
func (c *cycle) order(ctx context.Context, r *reader, give func(context.Context, storeRoles, lifecycle.Order) (bool, error), paused bool) error {
	if _, err := give(ctx, rolesOf(c.operator), lifecycle.Order{Consumer: r.name, Who: who, Why: why, Now: c.now()}); err != nil {
		return &fault{stalled, "a pause or its end is refused", err.Error()}
	}
	return until("a process does not notice a pause or its end", func() (bool, error) {
		return !slices.ContainsFunc(c.replicasOf(r), func(p *replica) bool { return p.saysPaused(r) != paused }), ctx.Err()
	})
}

func (c *cycle) send(ctx context.Context, s step) error {
	number := len(c.stream) + 1
	m := &sent{intent: &intent{s.Name, number, s.Words}, uuid: s.Name}
	switch i := slices.IndexFunc(c.stream, func(first *sent) bool { return first.id == s.Name }); {
	case i >= c.recent:
		m.intent, m.uuid = c.stream[i].intent, fmt.Sprint(s.Name, ".", number)
	case i >= 0: // its claims may be swept, so it would rightly run again
		return nil
	case s.Has("broken"):
		c.broken.Store(s.Name, true)
	}
	c.stream, c.resting = append(c.stream, m), false
	c.byUUID.Store(m.uuid, m)
	return c.bed.publish(ctx, m.message())
}

// isThrough is isRead and isAtRest for one consumer.
const isThrough = `
WITH own AS (SELECT lane, n, letter, due FROM oncebox.inbox_deferred WHERE consumer IN (SELECT id FROM oncebox.consumer WHERE name = $1::text))` +
	isRead + ` AND NOT EXISTS (
  SELECT FROM (SELECT DISTINCT ON (lane) letter FROM own ORDER BY lane, n) AS first
  WHERE NOT EXISTS (SELECT FROM oncebox.dead_letter WHERE id = first.letter)
) AND NOT EXISTS (SELECT FROM own WHERE due IS NOT NULL)`

const readBooks = `
SELECT (SELECT json_agg(json_build_object('By', deployment, 'ID', id) ORDER BY n) FROM effect),
  (SELECT json_agg(convert_from(payload, 'UTF8')::json) FROM oncebox.outbox WHERE topic = 'booked'),
  (SELECT json_agg(json_build_object('By', name, 'ID', split_part(message_id, '.', 1)))
   FROM oncebox.dead_letter JOIN oncebox.consumer ON consumer.id = dead_letter.consumer)`

func (c *cycle) read(ctx context.Context, _ step) error {
	for _, r := range c.active() {
		asked := 0
		err := until("a consumer that is not paused does not come to rest", func() (bool, error) {
			if asked++; asked%20 == 0 && c.drawn[kills] > 0 { // a killed process may have the lease of a deferred message
				if err := c.pass(ctx, 2*time.Minute); err != nil {
					return false, err
				}
			}
			return c.bed.holds(ctx, isThrough, r.name)
		})
		if err != nil {
			return err
		}
	}
	if slices.ContainsFunc(c.readers, func(r *reader) bool { return r.pause.Load() != nil && len(c.replicasOf(r)) > 0 }) {
		time.Sleep(3 * pollEvery) // its chance to disobey: no fact shows that nothing happens
	}
	var now books
	if err := c.bed.pool.QueryRow(ctx, readBooks).Scan(&now.effects, &now.events, &now.letters); err != nil {
		return err
	}
	fmt.Fprintf(&c.log, "effects: %v\nevents: %v\nletters: %v\n", now.effects, now.events, now.letters)
	c.resting = true
	return c.look(now, c.active())
}

// keepRetriers saves the wait for the next sign of life of idle retriers.
const keepRetriers = `UPDATE oncebox.inbox_retrier SET at = oncebox.clock()`

func (c *cycle) pass(ctx context.Context, length time.Duration) error {
	return errors.Join(c.bed.pass(ctx, length), c.bed.exec(ctx, keepRetriers))
}

func (c *cycle) now() time.Time { return time.Now().Add(c.bed.ahead) }

// dateClaims is needed because a claim takes its time from the server, whose clock does not move.
const dateClaims = `UPDATE oncebox.inbox SET at = oncebox.clock() WHERE at > oncebox.clock()`

// days ends with the order that a sweeper would give, if its clock could be moved. Its Outage is short because no consumer has reported since.
func (c *cycle) days(ctx context.Context, s step) error {
	days, err := strconv.Atoi(s.Name)
	if err != nil || len(c.replicas) == 0 {
		return err
	}
	c.recent = len(c.stream)
	if err := cmp.Or(c.read(ctx, s), c.bed.exec(ctx, dateClaims), c.pass(ctx, time.Duration(days)*day)); err != nil {
		return err
	}
	held, err := lifecycle.Load(ctx, rolesOf(c.operator))
	order := store.SweepOrder{Part: store.SweepClaims, Rows: 50_000, Outage: day, Clock: c.now(), Spare: strings.Join(held.Spared(c.now()), "\n")}
	for swept := (store.Swept{}); err == nil && !swept.Done; {
		swept, err = c.operator.Sweep(ctx, order)
		fmt.Fprintln(&c.log, "swept claims:", swept.Removed)
	}
	return err
}

func (c *cycle) fix(context.Context, step) error {
	c.broken.Clear()
	return nil
}

func (c *cycle) redrive(ctx context.Context, _ step) error {
	letters, err := c.operator.ListLetters(ctx, store.LetterQuery{}, 1000)
	if err != nil {
		return err
	}
	c.resting = false
	for _, one := range slices.Backward(letters) {
		if c.reader(one.Consumer.Name).replaced {
			continue
		}
		_, err := c.operator.Redrive(ctx, store.RedriveOrder{LetterOrder: orderFor(one)})
		if errors.Is(err, store.ErrClaimTaken) { // the letter of a duplicate would run once that claim is swept
			err = c.operator.DropLetter(ctx, orderFor(one))
		}
		if err != nil && !errors.Is(err, store.ErrKeyTaken) && !errors.Is(err, store.ErrNoLetter) {
			return err
		}
		fmt.Fprintln(&c.log, "redrive of", one.MessageID, "for", one.Consumer.Name, "returns", err)
	}
	return c.bed.relay(ctx)
}

// finish shows that every consumer which runs gets all its messages in the end.
func (c *cycle) finish(ctx context.Context, s step) error {
	if err := cmp.Or(c.fix(ctx, s), c.read(ctx, s), c.redrive(ctx, s)); err != nil {
		return err
	}
	c.finished = true
	return c.read(ctx, s)
}
