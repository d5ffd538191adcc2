package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
)

// message returns an order as its producer sends it.
func (p plan) message(o order) *message.Message {
	key, kind, amount := "o"+strconv.Itoa(o.number), "placed", o.number
	if o.has(capital) {
		key = strings.ToUpper(key)
	}
	if o.has(otherKind) {
		kind = "paid"
	}
	if o.has(reuses) {
		amount += 1000
	}
	owner := "first"
	if o.has(foreign) {
		owner = "second"
	}
	msg := message.NewMessage(o.id(), fmt.Appendf(nil, `{"amount":%d}`, amount))
	if p.whole != nil {
		msg.Payload = fmt.Appendf(nil, `{"amount":%d,"order_id":%q,"owner":%q,"number":%d}`, amount, key, owner, o.number)
	}
	msg.Metadata = message.Metadata{
		"order_id": key, "owner": owner, "marks": o.marks, "number": strconv.Itoa(o.number),
		"tenant": []string{"zeta", "acme"}[o.number%2], "correlation_id": o.id(),
	}
	if p.typed {
		msg.Metadata.Set("name", kind)
	}
	if p.command != nil {
		p.command(p.wiring, msg)
	}
	return msg
}

// plan is a program with its wiring, and with all of its messages.
type plan struct {
	*wiring
	lines  []line
	orders []order
}

func (p program) plan() plan {
	made := plan{wiring: p.wiring(), lines: p.lines}
	for i := range made.warmUp {
		made.orders = append(made.orders, order{number: 101 + i})
	}
	made.orders = append(made.orders, p.orders...)
	return made
}

func (p plan) newMemories() map[string]*memory {
	memories := map[string]*memory{}
	for _, one := range p.routes {
		memories[one.book] = &memory{stumbled: map[string]bool{}}
	}
	return memories
}

// delivery is a message for a consumer.
type delivery struct{ consumer, id string }

func (d delivery) String() string { return d.consumer + " " + d.id }

// arrival is a message as it reaches a route.
type arrival struct {
	route
	order order
	first *arrival // the earlier one with its key; nil if there is none
	// conflicts means that it can be told from the first, and so is not a duplicate.
	conflicts bool
}

func (a arrival) delivery() delivery { return delivery{a.consumer, a.order.id()} }

// deliver passes an order through the program's own decorator and middleware.
func (p plan) deliver(one order, handle func(msg *message.Message)) {
	msg := p.message(one)
	if p.decorate != nil {
		p.decorate(msg)
	}
	_, _ = within(p.own, func(msg *message.Message) ([]*message.Message, error) { handle(msg); return nil, nil })(msg)
}

// arrivals finds out which messages are distinct.
func (p plan) arrivals() (all []*arrival) {
	firsts := map[[4]string]*arrival{}
	for _, one := range p.orders {
		p.deliver(one, func(msg *message.Message) {
			for _, to := range p.routes {
				if msg.Metadata.Get(to.name) != to.value {
					continue
				}
				key := [4]string{to.consumer, msg.Metadata.Get("order_id")}
				if p.kinds == kindsAreIntents {
					key[2] = msg.Metadata.Get("name")
				}
				if p.owners {
					key[3] = msg.Metadata.Get("owner")
				}
				next := &arrival{route: to, order: one, first: firsts[key]}
				if next.first == nil {
					firsts[key] = next
				} else {
					differs := func(mark string) bool { return one.has(mark) != next.first.order.has(mark) }
					next.conflicts = p.comparesAmounts() && differs(reuses) || p.kinds == kindsConflict && differs(otherKind)
				}
				all = append(all, next)
			}
		})
	}
	return all
}

// firsts returns the distinct messages.
func (p plan) firsts() (all []delivery) {
	for _, one := range p.arrivals() {
		if one.first == nil {
			all = append(all, one.delivery())
		}
	}
	return all
}

// reference runs a program on one connection, without oncebox.
type reference struct {
	plan
	conn     *pgx.Conn
	role     string
	memories map[string]*memory
	// turnedAway are the messages that oncebox has kept as dead letters because it refuses the wiring.
	turnedAway []delivery
	// applied has the highest version of each consumer and entity.
	applied map[[2]string]int64
}

// run handles all messages, and returns those that have failed. The trial's failures, before a redrive and at the
// end, decide only for a message that may either fail or take effect.
func (r *reference) run(ctx context.Context, failedFirst, failedLast []delivery) (failed []delivery, err error) {
	if r.onConnect != nil {
		if err := r.onConnect(ctx, r.conn); err != nil {
			return nil, err
		}
	}
	if !r.redrives {
		failedFirst = failedLast
	}
	r.applied = map[[2]string]int64{}
	arrivals, fails := r.arrivals(), map[*arrival]bool{}
	for _, one := range arrivals {
		if one.first != nil {
			fails[one] = one.conflicts || fails[one.first]
		} else if fails[one], err = r.fails(ctx, one, failedFirst); err != nil {
			return nil, err
		}
	}
	for _, one := range r.memories {
		one.mended = true
	}
	for _, one := range arrivals {
		switch {
		case r.redrives && one.first == nil && fails[one]:
			if fails[one], err = r.fails(ctx, one, failedLast); err != nil {
				return nil, err
			}
		case one.first != nil && one.first.delivery() == one.delivery():
			fails[one] = fails[one.first]
		}
		if fails[one] {
			failed = append(failed, one.delivery())
		}
	}
	return append(failed, r.turnedAway...), nil
}

// fails handles a message, a second time after a passing error. An error means that the connection is lost.
func (r *reference) fails(ctx context.Context, one *arrival, failedInTrial []delivery) (failed bool, err error) {
	if slices.Contains(r.turnedAway, one.delivery()) {
		return true, nil
	}
	for again := true; again && err == nil; {
		r.deliver(one.order, func(msg *message.Message) {
			stumbled := r.memories[one.book].stumbled
			before := stumbled[msg.UUID]
			failed = r.unlessStale(one.consumer, msg, func() error {
				return r.attempt(msg, one.book, slices.Contains(failedInTrial, one.delivery()))
			}) != nil
			again = failed && stumbled[msg.UUID] != before && !r.ackedEarly(msg)
		})
		_, err = r.conn.Exec(ctx, `RESET ROLE`)
	}
	return failed, err
}

// ackedEarly reports whether the handler has acked a message at its broker.
func (r *reference) ackedEarly(msg *message.Message) bool { return closed(msg.Acked()) && !r.takesAcks }

// unlessStale runs a message, unless a higher version of its entity has succeeded.
func (r *reference) unlessStale(consumer string, msg *message.Message, run func() error) error {
	if r.disordered == nil {
		return run()
	}
	entity, version, err := r.disordered(msg)
	key := [2]string{consumer, entity}
	if highest, has := r.applied[key]; err != nil || has && version < highest {
		return err
	}
	if err = run(); err == nil {
		r.applied[key] = version
	}
	return err
}

var errFailed = errors.New("the handler has panicked, answered the broker itself, or may fail")

// attempt runs the handler in a transaction of its own.
func (r *reference) attempt(msg *message.Message, book string, failedInTrial bool) (err error) {
	ctx := msg.Context()
	if r.onAcquire != nil {
		if err := r.onAcquire(ctx, r.conn); err != nil {
			return err
		}
	}
	t := &turn{memory: r.memories[book], book: book, msg: msg, role: r.role, mode: []any{r.mode}, mayFail: r.mayFail, joined: r.joined}
	t.enqueue = func(ctx context.Context, sql string, args ...any) error {
		t.byStore++
		return t.execBare(ctx, sql, args...)
	}
	t.takeBack = func(ctx context.Context) (int, error) {
		t.byStore++
		return 1, ctx.Err()
	}
	t.start = func(ctx context.Context, key string) (bool, error) {
		t.byStore++
		added, err := t.value(ctx, `WITH added AS (INSERT INTO public.started VALUES ($1) ON CONFLICT DO NOTHING RETURNING 1) SELECT count(*)::text FROM added`, key)
		return added == "0", err
	}
	t.send = func(ctx context.Context, event *message.Message) error {
		return t.enqueue(ctx, `INSERT INTO public.event VALUES ($1, $2, $3)`, event.Metadata.Get("key"), event.Metadata.Get("cause"), []byte(event.Payload))
	}
	lines := slices.Clone(r.lines)
	for i, one := range lines {
		if one.step.erratic {
			lines[i].step = &step{run: func(context.Context, *turn) error { t.mayFail = true; return nil }}
		}
	}
	return pgx.BeginFunc(ctx, r.conn, func(tx pgx.Tx) (err error) {
		defer func() {
			if recover() != nil {
				err = errFailed
			}
		}()
		t.pgx = tx
		if err := t.handle(ctx, lines); err != nil {
			return err
		}
		if r.ackedEarly(msg) || closed(msg.Nacked()) || t.mayFail && failedInTrial {
			return errFailed
		}
		if r.command != nil { // its answer is a write too, which a handler can prevent
			if err := t.exec(ctx, `INSERT INTO public.event SELECT '', '', '' WHERE false`); err != nil {
				return err
			}
		}
		return t.sendReturned(ctx)
	})
}

// comparesAmounts reports whether a message is told from another with its key and another amount. A payload has only the amount, except
// in a service, whose types opt out unless the program has a fingerprint.
func (w *wiring) comparesAmounts() bool {
	return w.consumer.Fingerprint != nil || w.whole == nil && !w.consumer.NoFingerprint
}
