package engine_test

import (
	"context"
	"errors"
	"math/bits"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/engine/retrier"
	"github.com/oncebox/oncebox/store"
)

// way is a set of the ways by which a message can reach the engine.
type way int

const (
	single     way = 1 << iota
	ahead          // each is claimed with the commit of the one before
	batch          // with a run for each
	wholeBatch     // with one run for all
	leased
	direct // as by Do
	leasedCall
	endpoint
	ownLoop // the middleware, to which a client redelivers
	leasedLoop
	serviceLoop // package loop

	batches       = batch | wholeBatch
	transactional = single | batch
	subscribed    = transactional | leased
	calling       = direct | leasedCall | endpoint
	loops         = ownLoop | leasedLoop | serviceLoop
	leasing       = leased | leasedCall | leasedLoop
	shortcuts     = ahead | wholeBatch
	anyWay        = subscribed | shortcuts | calling | loops
)

func (w way) String() string {
	return strings.Fields("single ahead batch wholeBatch leased direct leasedCall endpoint ownLoop leasedLoop serviceLoop")[bits.TrailingZeros(uint(w))]
}

func (w way) each() (all []way) {
	for one := single; one <= w; one <<= 1 {
		if w&one != 0 {
			all = append(all, one)
		}
	}
	return all
}

// open builds the engine of a process, and its entrance.
func (p *process) open() {
	switch {
	case p.way&loops != 0:
		p.openLoop()
		return
	case p.way&(leasing|endpoint) != 0:
		p.leased = engine.NewLeased(p.faulty, p.config)
		p.core = p.leased.Core
	default:
		p.transactional = engine.NewTransactional(p.faulty, p.config.Config)
		p.core = p.transactional.Core
	}
	p.core.JoinService(p.service)
	if p.deliver = p.deliverNext; p.way&calling != 0 {
		p.deliver = p.callNext
	}
	if p.way == endpoint {
		var err error
		p.endpoint, err = engine.NewEndpoint(p.leased, engine.EndpointConfig{BusyHold: engine.DefaultBusyHold, StoreTimeout: 5 * time.Second})
		require.NoError(p.t, err)
	}
	if p.deferral != nil {
		config := *p.deferral
		config.Deliver = p.retry
		p.deferring = p.core.NewDeferral(p.life, config)
		p.others.Go(func() { p.deferring.Run(p.life) })
	}
}

// reader is the [engine.Reader] of a delivery.
type reader struct {
	message
	by    *process
	stamp time.Time
	next  func() *engine.Message
}

func (r *reader) Identify(_ context.Context, id *engine.Identity) error {
	if r.deadly > 0 && !r.by.killed.Load() {
		r.by.messages[r.id].deadly--
		r.by.kill()
	}
	if errors.Is(r.unread, errPanics) {
		panic(errPanics)
	}
	if id.Typed = r.typed; r.unread != nil {
		return r.unread
	}
	if id.Fingerprint = fingerprintOf(r.content); r.kind != "" {
		id.Type, id.Hook = r.kind, r.by.hook
	}
	if r.version > 0 {
		id.SetVersion("price", r.version, nil)
	} else if r.version < 0 {
		id.SetVersion("", 0, errNoKey)
	}
	return id.SetKey(r.intent(), nil)
}

func (r *reader) Stamp() time.Time                  { return r.stamp }
func (r *reader) StoredMetadata() map[string]string { return r.headers }
func (r *reader) IsAcked(context.Context) bool      { return r.acked }
func (r *reader) Buried()                           {}

func (r *reader) Next() *engine.Message {
	if r.next == nil {
		return nil
	}
	return r.next()
}

func fingerprintOf(content string) dedup.Fingerprint {
	made, _ := dedup.FingerprintFrom([]byte("\x01" + content + strings.Repeat(".", 32-len(content)))) // it has the right length
	return made
}

// input describes a message as a subscriber does. due is nil unless it is a retry.
func (p *process) input(one *sent, due *store.Due) engine.Input {
	m, arrival := p.message(one.ID), one.arrival
	if arrival == nil {
		arrival = new(engine.Arrival)
	}
	one.arrival, m.headers = nil, one.Metadata
	arrival.Again, arrival.Last, arrival.Place = one.again, m.last && due == nil, one.place
	arrival.Stamp, arrival.Broker, arrival.Delay = one.stamp, "kafka", new(engine.Delay)
	described := &engine.Message{Envelope: one.Envelope, Reader: &reader{message: m, by: p, stamp: one.stamp}, Topic: topic, Arrival: arrival, Recipient: p.recipient}
	if p.deferring != nil {
		described.OrderingKey = func() string { return m.lane }
		if p.deferring.Attach(arrival, due); due == nil {
			arrival.Raw = &one.Envelope
		}
	}
	in := engine.Input{Message: described, Run: p.runOf(m.id)}
	if p.describe != nil {
		p.describe(&in)
	}
	return in
}

func (p *process) runOf(id string) engine.Run {
	return func(ctx context.Context, _ store.Tracking) (store.Answer, error) { return p.handle(ctx, id) }
}

// pass hands one input to the engine. It recovers a panic, as a router does.
func (p *process) pass(in engine.Input) (result engine.Result, outcome engine.Outcome) {
	defer func() {
		if fault := recover(); fault != nil && fault != any(errPanics) {
			panic(fault)
		}
		p.reasons.Store(outcome.Reason(), true)
	}()
	switch {
	case p.endpoint != nil:
		return p.endpoint.Handle(p.life, engine.Request{Input: in})
	case p.leased != nil:
		return p.leased.Handle(p.life, in)
	}
	return p.transactional.Handle(p.life, in)
}

func (p *process) deliverNext(queue []*sent) int {
	if p.way&batches != 0 && !queue[0].alone {
		if size := min(len(queue), p.transactional.Room()); size > 1 {
			return p.deliverBatch(queue[:size])
		}
	}
	in := p.input(queue[0], nil)
	if p.way == ahead && len(queue) > 1 {
		in.Message.Reader.(*reader).next = func() *engine.Message {
			next := p.input(queue[1], nil).Message
			queue[1].arrival = next.Arrival
			return next
		}
	}
	_, outcome := p.pass(in)
	in.Message.Arrival.GiveBack()
	if outcome.Acks() {
		return 1
	}
	queue[0].again = true
	time.Sleep(in.Message.Arrival.Delay.Or(0))
	return 0
}

func (p *process) batchOf(all []*sent) (in engine.Batch) {
	for _, one := range all {
		member := p.input(one, nil)
		member.Message.Arrival.Raw = nil
		in.Inputs = append(in.Inputs, member)
	}
	if in.Ending = p.ending; p.way == wholeBatch {
		in.RunAll = func(_ context.Context, fresh []engine.Member) (err error) {
			for i := 0; i < len(fresh) && err == nil; i++ {
				_, err = p.handle(fresh[i].Context, all[fresh[i].Index].ID)
			}
			return err
		}
	}
	return in
}

func (p *process) deliverBatch(all []*sent) (acked int) {
	outcomes, alone := p.transactional.HandleBatch(p.life, p.batchOf(all))
	for i, one := range all {
		one.again, one.alone = one.again || p.killed.Load(), one.alone || i == alone
		switch {
		case !outcomes[i].Acks():
		case i == acked:
			acked++
		default:
			p.wrong("%s is acked behind a message that is not", one.ID)
		}
	}
	return acked
}

// retry delivers a deferred message.
func (p *process) retry(due store.Due) retrier.Answer {
	one := &sent{Envelope: feedback.Envelope{ID: due.MessageID, Metadata: due.Metadata, Payload: due.Payload}, again: due.Again}
	if copy(one.place[:], due.Place); string(due.Payload) != due.MessageID || due.Metadata["id"] != due.MessageID {
		p.wrong("the deferred copy of %s is not that message", due.MessageID)
	}
	in := p.input(one, &due)
	_, outcome := p.pass(in)
	return retrier.Answer{Acked: outcome.Acks(), Delay: in.Message.Arrival.Delay.Or(p.deferring.NackDelay()), Outcome: in.Message.Arrival.Outcome()}
}

func (p *process) callOf(one *sent) engine.Input {
	m := p.message(one.ID)
	in := engine.Input{Run: p.runOf(m.id), Fingerprint: fingerprintOf(m.content), Sent: one.stamp, Key: m.intent()}
	if m.unread != nil {
		in.Key.ID = ""
	}
	return in
}

// callNext is a client, which calls again until it has an answer or a final error.
func (p *process) callNext(queue []*sent) int {
	m := p.message(queue[0].ID)
	result, outcome := p.pass(p.callOf(queue[0]))
	switch err := outcome.Err(); {
	case p.killed.Load(), err != nil && classOfFinal(err) == "":
		return 0
	case err != nil:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.told[m.id] = err
	case p.way != direct && p.config.Mode != dedup.Observe && p.message(string(result.Answer.Body)).effect() != m.effect():
		p.wrong("%s has the answer of %s", m.id, result.Answer.Body)
	}
	return 1
}

// classOfFinal returns the class of an error after which a client gives up, or "".
func classOfFinal(err error) dedup.Class {
	switch {
	case errors.Is(err, store.ErrUnavailable), errors.Is(err, errRefusal), errors.Is(err, context.Canceled):
		return ""
	case errors.Is(err, engine.ErrKeyReused):
		return dedup.ClassKeyReused
	case errors.Is(err, engine.ErrExpired):
		return dedup.ClassExpired
	case errors.Is(err, engine.ErrUnresolved):
		return dedup.ClassIndeterminate
	case errors.Is(err, dedup.ErrInvalidKey):
		return dedup.ClassInvalidKey
	case errors.Is(err, engine.ErrFailedBefore), dedup.ClassOf(err) == dedup.ClassPermanent:
		return dedup.ClassPermanent
	}
	return ""
}
