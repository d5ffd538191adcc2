package engine_test

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/engine"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// message says what a message is, what its handler does, and how it must end. Its payload is its ID.
type message struct {
	// key defaults to id. Messages with equal keys and contents have the same effect.
	id, key, content string
	// scope and at are those of its key.
	scope string
	at    time.Time
	// lane is its ordering key, and version that of the only entity. A negative one can't be read.
	lane    string
	version int64
	// kind is its type in a group of handlers.
	kind    string
	typed   engine.Typed
	headers map[string]string
	age     time.Duration
	place   uint64
	// again and last are as in feedback.Note.
	undated, again, last bool
	// unread is the error of reading it.
	unread error
	// deadly is how many of its first readings kill the process.
	deadly int
	// acked means that a middleware has acked it already.
	acked bool

	// fails is how many of its first runs return err, which defaults to errFlaky. They have made their writes, and no charge.
	fails int
	err   error
	// doubts is how many of the next runs get no answer from the bank, which has charged unless unheard is set.
	doubts  int
	unheard bool
	// dies is how many of its first runs kill the process, after the charge.
	dies  int
	takes time.Duration
	// first is called at the start of each run, which fails with its error.
	first func(ctx context.Context, p *process) error

	ends fate
	// muted means that another consumer has sent its event.
	muted bool
}

const always = math.MaxInt32

var (
	errFlaky    = errors.New("it may work next time")
	errDeclined = dedup.Permanent(errors.New("it will never work"))
	errNoAnswer = errors.New("the bank has not answered")
	errNoKey    = errors.New("it has no key")
	errPanics   = errors.New("the handler panics")

	bank = provider.StripeV1()
)

func (m message) intent() dedup.Key {
	return dedup.Key{Scope: cmp.Or(m.scope, dedup.Global), ID: m.key, At: m.at}
}

func (m message) effect() string { return m.key + m.kind + m.content }

func (b *bed) message(id string) message {
	b.mu.Lock()
	defer b.mu.Unlock()
	return *b.messages[id]
}

func (b *bed) runsOf(id string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.runs[id]
}

// handle is the handler of all consumers. Its answer is the ID of the message whose run has given it.
func (p *process) handle(ctx context.Context, id string) (store.Answer, error) {
	p.mu.Lock()
	p.runs[id]++
	m, run := *p.messages[id], p.runs[id]
	p.mu.Unlock()
	answer := store.Answer{Code: 201, Body: []byte(id)}
	if m.first != nil {
		if err := m.first(ctx, p); err != nil {
			return answer, err
		}
	}
	if m.takes > 0 && !deadline.Sleep(ctx, m.takes) {
		return answer, dedup.NoEffect(context.Cause(ctx))
	}
	book := func(ctx context.Context) error { return p.book(ctx, m) }
	var err error
	switch {
	case p.way&leasing == 0:
		err = book(ctx)
	case run <= m.fails:
		err = engine.Settle(ctx, book)
	default:
		err = cmp.Or(p.charge(ctx, m, run-m.fails <= m.doubts), engine.Settle(ctx, book))
	}
	switch {
	case run <= m.dies:
		p.failures.Add(1)
		p.kill()
		return answer, context.Canceled
	case err != nil || run > m.fails:
		return answer, err
	}
	if p.failures.Add(1); errors.Is(m.err, errPanics) {
		panic(errPanics)
	}
	return answer, dedup.NoEffect(cmp.Or(m.err, errFlaky))
}

// book writes a message's effect into the books, and publishes it.
func (b *bed) book(ctx context.Context, m message) error {
	tx, err := memory.TxFrom(ctx)
	if err != nil {
		return err
	}
	return errors.Join(tx.Append("books", m.effect()+" "), b.store.Append(ctx, store.Message{Topic: "booked", Payload: []byte(m.effect())}))
}

// charge calls the bank, which charges once for each provider key.
func (p *process) charge(ctx context.Context, m message, unanswered bool) error {
	attempt, err := provider.Begin(ctx, bank, provider.AttemptConfig{Operation: "charge", Parameters: map[string]dedup.Value{"cents": dedup.Int(100)}})
	if err != nil {
		return provider.Mark(ctx, err)
	}
	if id, _ := dedup.NewClaimID(p.config.Name, m.intent()); m.kind == "" && m.scope == "" && p.config.Mode != dedup.Observe {
		if made, _ := p.store.Calls(ctx, id); !slices.ContainsFunc(made, func(one store.MadeCall) bool { return one.Key == attempt.Key() }) {
			p.wrong("%s is charged under a key that is not on record", m.id)
		}
	}
	p.mu.Lock()
	if keys := p.charges[m.effect()]; !slices.Contains(keys, attempt.Key()) && !p.killed.Load() && (!unanswered || !m.unheard) {
		p.charges[m.effect()] = append(keys, attempt.Key())
	}
	p.mu.Unlock()
	if unanswered {
		p.failures.Add(1)
		_ = attempt.End(ctx, provider.Unknown)
		return errNoAnswer
	}
	_ = attempt.End(ctx, provider.Completed) // the transport ignores this error too
	return nil
}

// reconcile asks the bank, and books what it finds.
func (b *bed) reconcile(ctx context.Context, pending engine.Pending) (engine.Finding, error) {
	m := b.message(pending.Key.ID)
	if b.chargesOf(m) == 0 {
		return engine.NewFinding(store.ResolveReopened, store.Answer{}, "the bank has none"), nil
	}
	found := engine.NewFinding(store.ResolveCompleted, store.Answer{Code: 201, Body: []byte(m.id)}, "the bank has it")
	return found, engine.Settle(ctx, func(ctx context.Context) error { return b.book(ctx, m) })
}

func (b *bed) chargesOf(m message) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.charges[m.effect()])
}

// refusing returns the error of a command whose refusal is written like an effect.
func refusing(id string) error {
	return &engine.RefusalError{Err: errDeclined, Answer: func(ctx context.Context) error {
		tx, err := memory.TxFrom(ctx)
		if err != nil {
			return err
		}
		return tx.Append("refusals", id+" ")
	}}
}
