package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/store/postgres"
)

// verbs are what a step can do. With the word "alone", start and restart first stop all that runs.
var verbs = map[string]func(*life, context.Context, step) error{
	"use":       (*life).use,     // leases, shards or shards-by-address, for the whole life
	"start":     (*life).start,   // a new deployment, with its traits
	"restart":   (*life).restart, // one that has run before
	"stop":      (*life).stop,    // one, unless it is the last
	"send":      (*life).send,    // a new intent
	"resend":    (*life).resend,  // an intent, as a new message
	"read":      (*life).read,    // the stream, by one deployment; by all if that does not run
	"days":      (*life).days,
	"fix":       (*life).fix,     // the intents that are broken by now
	"redrive":   (*life).redrive, // all letters, the oldest one, or the invalid ones
	"drop":      (*life).drop,    // the letter of a message
	"erase":     (*life).erase,   // what waits of an intent
	"forestall": (*life).forestall,
	"finish":    (*life).finish,
}

// life is a story that is being played in one database.
type life struct {
	*judge
	bed           *bed
	carrier       carrier // nil if consumers read the stream itself
	shard         string
	operator      *postgres.Store
	uses          words
	processes     map[*deployment]*process
	flaky, broken sync.Map // by the ids of intents
	log           transcript
}

// result is how a history has ended.
type result struct {
	fault   *fault // nil if it is right
	steps   int    // that were played
	refused bool
	warned  bool
	fates   map[fate]int
	log     string
	events  []string // the IDs of what its handlers have published
}

// play plays a story up to its first fault. With shards it does so for two databases.
func (b *bed) play(ctx context.Context, s story) (result, error) {
	eu, err := b.playIn(ctx, "eu", s)
	if err != nil || eu.fault != nil || len(eu.events) == 0 {
		return eu, err
	}
	us, err := b.playIn(ctx, "us", s)
	if us.fault == nil && words(us.events).HasAny(eu.events...) {
		us.fault = &fault{vanished, "events of two shards have one ID, so a broker drops the second", "in the outbox"}
	}
	return us, err
}

func (b *bed) playIn(ctx context.Context, shard string, s story) (found result, err error) {
	l := &life{bed: b, shard: shard, processes: map[*deployment]*process{}}
	l.judge = newJudge(l.log.String)
	if l.operator, err = postgres.New(b.pool, postgres.Config{Logger: silent}); err == nil {
		err = b.empty(ctx)
	}
	if err == nil && b.overSQS {
		if l.carrier, err = onSQS(ctx, b); err == nil {
			defer func() { err = errors.Join(err, l.carrier.remove(context.WithoutCancel(ctx))) }()
		}
	}
	for ; err == nil && found.steps < len(s); found.steps++ {
		fmt.Fprintln(&l.log, ">", s[found.steps])
		if one := s[found.steps]; len(l.running) > 0 || one.Verb == "use" || one.Verb == "start" {
			err = verbs[one.Verb](l, ctx, one)
		}
	}
	if errors.As(err, &found.fault) {
		err = ctx.Err()
	}
	if err = errors.Join(err, l.halt(l.running...)); err == nil && l.inShards() {
		found.events, err = b.takeEvents(ctx)
	}
	found.refused, found.warned, found.fates, found.log = l.refused, l.warned, l.count(), l.log.String()
	return found, err
}

var silent = slog.New(slog.DiscardHandler)

// patience is how often a fact is asked for. Counting, in place of a time limit, gives a slow machine more time.
const patience = 300

// await waits until a query says true. otherwise names the fault.
func (l *life) await(ctx context.Context, otherwise, query string, args ...any) error {
	return until(otherwise, func() (bool, error) { return l.bed.holds(ctx, query, args...) })
}

func until(otherwise string, holds func() (bool, error)) error {
	for asked := range patience {
		if is, err := holds(); is || err != nil {
			return err
		}
		time.Sleep(min(time.Duration(asked+1)*20*time.Millisecond, 100*time.Millisecond))
	}
	return &fault{stalled, otherwise, "for more than 30 s"}
}

// settle waits until nothing is being retried, and lets the judge look.
func (l *life) settle(ctx context.Context) error {
	if err := l.await(ctx, "deferred messages neither run nor wait for a letter", isAtRest); err != nil {
		return err
	}
	now, err := l.bed.state(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintln(&l.log, now)
	return l.look(now)
}

func (l *life) use(_ context.Context, s step) error {
	if len(l.started) == 0 {
		l.uses = l.uses.With(s.Name)
	}
	return nil
}

func (l *life) start(ctx context.Context, s step) error {
	return l.deploy(ctx, &deployment{s.Name, s.Without("alone")}, s.Has("alone"))
}

func (l *life) restart(ctx context.Context, s step) error {
	if d := named(l.started, s.Name); d != nil {
		return l.deploy(ctx, d, s.Has("alone"))
	}
	return nil
}

// deploy starts a deployment. If Run refuses it and nothing else runs, the one before it returns.
func (l *life) deploy(ctx context.Context, d *deployment, alone bool) error {
	before, stopping := slices.Clone(l.running), []*deployment{d}
	if alone {
		stopping = before
	}
	if err := l.halt(stopping...); err != nil {
		return err
	}
	p, refusal := l.launch(ctx, d)
	for refusal != nil {
		fmt.Fprintln(&l.log, refusal)
		if err := errors.Join(ctx.Err(), l.noteRefusal(d, refusal)); err != nil || len(l.running) > 0 || len(l.started) == 0 {
			return err
		}
		if len(before) == 0 {
			return &fault{stalled, "no deployment that was running can start again", refusal.Error()}
		}
		d, before = before[len(before)-1], before[:len(before)-1]
		p, refusal = l.launch(ctx, d)
	}
	l.processes[d] = p
	l.noteStart(d)
	return l.settle(ctx)
}

func (l *life) halt(some ...*deployment) (err error) {
	for _, d := range slices.Clone(some) {
		if i := slices.Index(l.running, d); i >= 0 {
			l.running, err = slices.Delete(l.running, i, i+1), errors.Join(err, l.processes[d].stop())
		}
	}
	return err
}

func (l *life) stop(_ context.Context, s step) error {
	if len(l.running) == 1 {
		return nil
	}
	return l.halt(named(l.running, s.Name))
}

func (l *life) latest() *process { return l.processes[l.running[len(l.running)-1]] }

func (l *life) send(ctx context.Context, s step) error {
	if s.Has("flaky") {
		l.flaky.Store(s.Name, true)
	}
	if s.Has("broken") {
		l.broken.Store(s.Name, true)
	}
	return l.bed.publish(ctx, l.noteSent(s).message())
}

func (l *life) resend(ctx context.Context, s step) error {
	if l.find(s.Name) == nil {
		return nil
	}
	return l.bed.publish(ctx, l.noteSent(s).message())
}

func (l *life) read(ctx context.Context, s step) error {
	readers := l.running
	if d := named(readers, s.Name); d != nil {
		readers = []*deployment{d}
	}
	if err := l.drain(ctx, readers); err != nil {
		return err
	}
	l.acked = len(l.messages)
	return l.settle(ctx)
}

func (l *life) drain(ctx context.Context, readers []*deployment) error {
	for _, d := range readers {
		done, err := l.bed.holds(ctx, isRead, d.consumer())
		if err == nil && l.carrier != nil {
			err = l.carrier.load(ctx, d.consumer())
		}
		if err != nil {
			return err
		}
		if !done {
			shut, err := l.processes[d].gate.open()
			if err != nil {
				return err
			}
			defer shut()
		}
	}
	for _, d := range readers {
		if err := until("the stream is not read to its end", func() (bool, error) { return l.hasRead(ctx, d.consumer()) }); err != nil {
			return err
		}
	}
	return nil
}

func (l *life) hasRead(ctx context.Context, group string) (bool, error) {
	if l.carrier != nil {
		if err := l.carrier.noteRead(ctx, group); err != nil {
			return false, err
		}
	}
	return l.bed.holds(ctx, isRead, group)
}

// days moves the store's clock by a little more than they last. With the word "swept", a sweeper then runs.
func (l *life) days(ctx context.Context, s step) error {
	days, err := strconv.Atoi(s.Name)
	if err == nil {
		err = l.bed.pass(ctx, time.Duration(days)*day+time.Hour)
	}
	if err != nil {
		return err
	}
	sweeper, err := consumer.NewSweeper(l.operator, consumer.SweeperConfig{Pause: -1, Logger: silent})
	if err == nil && s.Has("swept") {
		_, err = sweeper.Once(ctx)
	}
	if i := slices.IndexFunc(l.running, func(d *deployment) bool { return !d.Has("no-defer") }); err == nil && i >= 0 {
		err = l.await(ctx, "no process looks for deferred messages", isTended, l.running[i].consumer())
	}
	if err != nil {
		return err
	}
	return l.settle(ctx)
}

func (l *life) fix(context.Context, step) error {
	l.broken.Clear()
	return nil
}

// transcript has the steps of a history, the states after them, and what its services have logged.
type transcript struct {
	mu   sync.Mutex
	text strings.Builder
}

func (t *transcript) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.Write(line)
}

func (t *transcript) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
