package engine_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// fault is a way in which a call of the store goes wrong.
type fault struct {
	name string
	// err is what the call returns. With late, it has taken effect first.
	err  error
	late bool
	// lasts means that later calls fail too, for faultLasts: all of them in an outage, and those of that method after a refusal.
	lasts bool
	// stops ends the contexts of the process. With kills, nothing that it does afterwards reaches the store, the bank or the broker.
	stops, kills bool
}

// faultLasts outlasts a lease, and the patience of any write.
const faultLasts = 12 * time.Second

var errRefusal = errors.New("the store refuses this")

var (
	outage         = fault{name: "an outage", err: store.ErrUnavailable}
	longOutage     = fault{name: "a long outage", err: store.ErrUnavailable, lasts: true}
	refusal        = fault{name: "a refusal", err: errRefusal}
	longRefusal    = fault{name: "repeated refusals", err: errRefusal, lasts: true}
	lostAnswer     = fault{name: "a lost answer", err: store.ErrUnavailable, late: true}
	cancelBefore   = fault{name: "a cancellation before", err: context.Canceled, stops: true}
	lostCommit     = fault{name: "a commit that is lost on its way", err: store.ErrUnknownOutcome}
	faultsOfReads  = []fault{outage, refusal, cancelBefore}
	faultsOfWrites = []fault{
		outage, refusal, lostAnswer, cancelBefore, longOutage, longRefusal,
		{name: "a lost answer and a long outage", err: store.ErrUnavailable, late: true, lasts: true},
		{name: "a cancellation after", err: context.Canceled, late: true, stops: true},
		{name: "a cancellation that it does not notice", late: true, stops: true},
		{name: "a kill before", err: store.ErrUnavailable, stops: true, kills: true},
		{name: "a kill after", err: store.ErrUnavailable, late: true, stops: true, kills: true},
	}
)

func (f fault) refuses() bool { return errors.Is(f.err, errRefusal) }

// call names one call of the store by its method and its number among those of that method, which no schedule of goroutines changes.
type call struct {
	method string
	number int
	kind   callKind
}

type callKind int

const (
	routine callKind = iota // nearly every scenario has it, and its result means little
	reads
	writes
	commits // its lost answer is an unknown outcome
)

func (c call) String() string { return fmt.Sprintf("call %d of %s", c.number, c.method) }

// faultAt notes a call, and returns what befalls it.
func (p *process) faultAt(method string, kind callKind) fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.killed.Load():
		return outage
	case p.starting.Load():
		return fault{}
	}
	p.counts[method]++
	this := call{method, p.counts[method], kind}
	p.calls = append(p.calls, this)
	switch {
	case method == p.failing.method && this.number == p.failing.number:
		if p.struck = true; p.fault.lasts {
			p.faultEnds = time.Now().Add(faultLasts)
		}
		return p.fault
	case time.Now().Before(p.faultEnds) && (method == p.failing.method || !p.fault.refuses()):
		return fault{err: p.fault.err}
	}
	return fault{}
}

// endsUnit matches the calls that a store bounds itself.
var endsUnit = regexp.MustCompile(`\.(Rollback|Commit|CommitAndBegin|Settle)$`)

// send runs a call unless a fault prevents that.
func (p *process) send(ctx context.Context, method string, kind callKind, run func() error) (err error) {
	if _, has := ctx.Deadline(); !has && !p.starting.Load() && !endsUnit.MatchString(method) {
		p.wrong("%s has no deadline, so a silent connection would hold it up for ever", method)
	}
	p.mu.Lock()
	happen := p.hooks[method]
	delete(p.hooks, method)
	p.mu.Unlock()
	if happen != nil {
		happen()
	}
	f := p.faultAt(method, kind)
	if f.err == nil || f.late {
		err = run()
	}
	if f.kills {
		p.killed.Store(true)
	}
	if f.stops {
		p.cancel()
	}
	switch {
	case f.err == nil:
		return err
	case f.late && kind == commits:
		return fmt.Errorf("%w: %w", store.ErrUnknownOutcome, f.err)
	}
	return f.err
}

// ask is send for a call with a result, which is lost with its answer.
func ask[A any](ctx context.Context, p *process, method string, kind callKind, run func() (A, error)) (a A, _ error) {
	var none A
	if err := p.send(ctx, method, kind, func() (err error) { a, err = run(); return err }); err != nil {
		return none, err
	}
	return a, nil
}

// askTwo is ask for two results.
func askTwo[A, B any](ctx context.Context, p *process, method string, kind callKind, run func() (A, B, error)) (A, B, error) {
	var b, none B
	a, err := ask(ctx, p, method, kind, func() (a A, err error) { a, b, err = run(); return a, err })
	if err != nil {
		return a, none, err
	}
	return a, b, nil
}

type transaction interface{ Rollback(context.Context) error }

// open is askTwo for a call that begins a transaction, which ends with a lost answer as with a lost connection.
func open[T transaction, B any](ctx context.Context, p *process, method string, run func() (T, B, error)) (T, B, error) {
	var opened transaction
	tx, b, err := askTwo(ctx, p, method, writes, func() (tx T, b B, err error) { tx, b, err = run(); opened = tx; return tx, b, err })
	if err != nil && opened != nil {
		_ = opened.Rollback(ctx)
	}
	return tx, b, err
}

// end is send for a call that ends a transaction in any case.
func (p *process) end(ctx context.Context, tx transaction, method string, kind callKind, run func() error) error {
	defer tx.Rollback(ctx)
	return p.send(ctx, method, kind, run)
}

// faultyStore is the store as one process sees it. It intercepts all that the engine calls.
type faultyStore struct {
	memory.Backend
	p *process
}

func (s faultyStore) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	tx, held, err := open(ctx, s.p, "Inbox.Begin", func() (store.Unit, *store.Held, error) { return s.Store.Begin(ctx, claim) })
	if tx != nil && s.p.hidesTurns {
		tx = struct{ store.Unit }{tx}
	} else if tx != nil {
		tx = faultyUnit{tx, tx.(store.Turns), tx.(store.Tracking), s.p}
	}
	return tx, held, err
}

type faultyUnit struct {
	store.Unit
	store.Turns
	store.Tracking
	p *process
}

func (u faultyUnit) Commit(ctx context.Context) error {
	return u.p.end(ctx, u.Unit, "Unit.Commit", commits, func() error { return u.Unit.Commit(ctx) })
}

func (u faultyUnit) Rollback(ctx context.Context) error {
	return u.p.end(ctx, u.Unit, "Unit.Rollback", routine, func() error { return nil })
}

func (u faultyUnit) CommitAndBegin(ctx context.Context, claim store.Claim) (next store.Unit, _ error) {
	err := u.p.end(ctx, u.Unit, "Onward.CommitAndBegin", commits, func() (err error) {
		next, err = u.Unit.(store.Onward).CommitAndBegin(ctx, claim)
		return err
	})
	switch {
	case next == nil:
		return nil, err
	case err != nil:
		return nil, errors.Join(err, next.Rollback(ctx))
	}
	return faultyUnit{next, next.(store.Turns), next.(store.Tracking), u.p}, nil
}

func (s faultyStore) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	tx, held, err := open(ctx, s.p, "Batches.BeginBatch", func() (store.Batch, []*store.Held, error) { return s.Store.BeginBatch(ctx, claims) })
	if tx != nil {
		tx = faultyBatch{tx, tx.(store.Turns), s.p}
	}
	return tx, held, err
}

type faultyBatch struct {
	store.Batch
	store.Turns
	p *process
}

func (b faultyBatch) Leftover(context.Context) (string, error) { return b.p.leftover, nil }
func (b faultyBatch) HoldsUp(context.Context) (bool, error)    { return b.p.holdsUp, nil }
func (b faultyBatch) GaveWay(error) bool                       { return false }

func (b faultyBatch) Commit(ctx context.Context) error {
	return b.p.end(ctx, b.Batch, "Batch.Commit", commits, func() error { return b.Batch.Commit(ctx) })
}

func (b faultyBatch) Rollback(ctx context.Context) error {
	return b.p.end(ctx, b.Batch, "Batch.Rollback", routine, func() error { return nil })
}

func (s faultyStore) BeginRecord(ctx context.Context, claim store.RecordClaim, over *dedup.Record) (store.RecordUnit, *store.HeldRecord, error) {
	tx, held, err := open(ctx, s.p, "Answering.BeginRecord", func() (store.RecordUnit, *store.HeldRecord, error) { return s.Store.BeginRecord(ctx, claim, over) })
	if tx != nil {
		tx = faultyRecordUnit{tx, s.p}
	}
	return tx, held, err
}

type faultyRecordUnit struct {
	store.RecordUnit
	p *process
}

func (u faultyRecordUnit) Settle(ctx context.Context, ending store.Ending) error {
	return u.p.end(ctx, u.RecordUnit, "RecordUnit.Settle", commits, func() error { return u.RecordUnit.Settle(ctx, ending) })
}

func (u faultyRecordUnit) Rollback(ctx context.Context) error {
	return u.p.end(ctx, u.RecordUnit, "RecordUnit.Rollback", routine, func() error { return nil })
}

func (s faultyStore) ClaimAlso(ctx context.Context, claim store.Claim) (*store.Held, error) {
	return ask(ctx, s.p, "Inbox.ClaimAlso", writes, func() (*store.Held, error) { return s.Store.ClaimAlso(ctx, claim) })
}

func (s faultyStore) Fail(ctx context.Context, failure store.Failure) (store.Settlement, error) {
	return ask(ctx, s.p, "Inbox.Fail", writes, func() (store.Settlement, error) {
		s.p.counted.Add(1)
		return s.Store.Fail(ctx, failure)
	})
}

func (s faultyStore) Quarantine(ctx context.Context, letter store.DeadLetter) error {
	return s.p.send(ctx, "Inbox.Quarantine", writes, func() error { return s.Store.Quarantine(ctx, letter) })
}

func (s faultyStore) Now(ctx context.Context) (time.Time, error) {
	return ask(ctx, s.p, "Inbox.Now", reads, func() (time.Time, error) { return s.Store.Now(ctx) })
}

func (s faultyStore) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	return askTwo(ctx, s.p, "Records.Take", writes, func() (store.RecordLease, *store.HeldRecord, error) { return s.Store.Take(ctx, claim) })
}

func (s faultyStore) Reclaim(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return ask(ctx, s.p, "Records.Reclaim", writes, func() (store.RecordLease, error) { return s.Store.Reclaim(ctx, claim, seen) })
}

func (s faultyStore) Renew(ctx context.Context, claim store.RecordClaim, seen int64) (store.RecordLease, error) {
	return ask(ctx, s.p, "Records.Renew", writes, func() (store.RecordLease, error) { return s.Store.Renew(ctx, claim, seen) })
}

func (s faultyStore) Extend(ctx context.Context, lease store.RecordLease, length time.Duration) error {
	return s.p.send(ctx, "Records.Extend", writes, func() error { return s.Store.Extend(ctx, lease, length) })
}

func (s faultyStore) ReleaseRecord(ctx context.Context, lease store.RecordLease, ended store.Release) error {
	return s.p.send(ctx, "Records.ReleaseRecord", writes, func() error {
		err := s.Store.ReleaseRecord(ctx, lease, ended)
		if err == nil && ended.Counted {
			s.p.counted.Add(1)
		}
		return err
	})
}

func (s faultyStore) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(context.Context) error) error {
	err := s.p.send(ctx, "Records.SettleRecord", commits, func() error { return s.Store.SettleRecord(ctx, lease, ending, write) })
	if err != nil && ending.Class != "" { // an intent that can't be buried has failed all the same
		s.p.failures.Add(1)
	}
	return err
}

func (s faultyStore) Find(ctx context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	return ask(ctx, s.p, "Records.Find", reads, func() (*store.HeldRecord, error) { return s.Store.Find(ctx, id, scope) })
}

func (s faultyStore) OpenCall(ctx context.Context, lease store.RecordLease, made provider.Call) (string, error) {
	return ask(ctx, s.p, "ProviderCalls.OpenCall", writes, func() (string, error) { return s.Store.OpenCall(ctx, lease, made) })
}

func (s faultyStore) CloseCall(ctx context.Context, lease store.RecordLease, made provider.Call, outcome provider.Outcome) error {
	return s.p.send(ctx, "ProviderCalls.CloseCall", writes, func() error { return s.Store.CloseCall(ctx, lease, made, outcome) })
}

func (s faultyStore) DismissCalls(ctx context.Context, lease store.RecordLease, who, why string) error {
	return s.p.send(ctx, "ProviderCalls.DismissCalls", writes, func() error { return s.Store.DismissCalls(ctx, lease, who, why) })
}

func (s faultyStore) Calls(ctx context.Context, id dedup.ClaimID) ([]store.MadeCall, error) {
	return ask(ctx, s.p, "ProviderCalls.Calls", reads, func() ([]store.MadeCall, error) { return s.Store.Calls(ctx, id) })
}

func (s faultyStore) Resolve(ctx context.Context, asked store.Resolution, write func(context.Context) error) error {
	return s.p.send(ctx, "Resolver.Resolve", commits, func() error { return s.Store.Resolve(ctx, asked, write) })
}

func (s faultyStore) Defer(ctx context.Context, message store.Deferred, delay time.Duration) (bool, error) {
	return ask(ctx, s.p, "Deferring.Defer", writes, func() (bool, error) {
		s.p.noteDeferred(message)
		return s.Store.Defer(ctx, message, delay)
	})
}

func (s faultyStore) DeferAll(ctx context.Context, messages []store.Deferred) (bool, error) {
	return ask(ctx, s.p, "BatchDeferring.DeferAll", writes, func() (bool, error) {
		s.p.noteDeferred(messages...)
		return s.Store.DeferAll(ctx, messages)
	})
}

func (s faultyStore) TakeDeferred(ctx context.Context, of store.Retrier, limit int, lease time.Duration) ([]store.Due, time.Duration, error) {
	return askTwo(ctx, s.p, "Deferring.TakeDeferred", writes, func() ([]store.Due, time.Duration, error) { return s.Store.TakeDeferred(ctx, of, limit, lease) })
}

func (s faultyStore) ReturnDeferred(ctx context.Context, message store.Due, delay time.Duration) error {
	return s.p.send(ctx, "Deferring.ReturnDeferred", writes, func() error { return s.Store.ReturnDeferred(ctx, message, delay) })
}

func (s faultyStore) FinishDeferred(ctx context.Context, message store.Due) error {
	return s.p.send(ctx, "Deferring.FinishDeferred", writes, func() error {
		s.p.deferred.Delete(message.ID)
		s.p.judgeAck(message.MessageID) // this is the ack of a retry
		return s.Store.FinishDeferred(ctx, message)
	})
}

func (s faultyStore) TendDeferred(ctx context.Context, of store.Retrier, every time.Duration, most int) (int, error) {
	return ask(ctx, s.p, "Deferring.TendDeferred", routine, func() (int, error) { return s.Store.TendDeferred(ctx, of, every, most) })
}

func (s faultyStore) BeginRuns(ctx context.Context, consumer store.Consumer, claims []dedup.ClaimID, alone bool) ([]int, error) {
	return ask(ctx, s.p, "Marking.BeginRuns", writes, func() ([]int, error) { return s.Store.BeginRuns(ctx, consumer, claims, alone) })
}

func (s faultyStore) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	return s.p.send(ctx, "Marking.EndRuns", writes, func() error { return s.Store.EndRuns(ctx, claims) })
}

func (s faultyStore) AppliedVersion(ctx context.Context, entity [16]byte) (int64, bool, error) {
	return askTwo(ctx, s.p, "Versioned.AppliedVersion", reads, func() (int64, bool, error) { return s.Store.AppliedVersion(ctx, entity) })
}

func (s faultyStore) SwapCaller(ctx context.Context, claim store.Claim, former, next string) (string, store.Turn, error) {
	if s.p.overlaps {
		return next, store.Turn{}, nil
	}
	return askTwo(ctx, s.p, "Versioned.SwapCaller", writes, func() (string, store.Turn, error) { return s.Store.SwapCaller(ctx, claim, former, next) })
}

func (s faultyStore) NoteStale(ctx context.Context, claim store.Claim) error {
	return s.p.send(ctx, "Staleness.NoteStale", writes, func() error { return s.Store.NoteStale(ctx, claim) })
}

func (s faultyStore) Forgotten(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	return ask(ctx, s.p, "Forgetting.Forgotten", reads, func() (time.Time, error) { return s.Store.Forgotten(ctx, consumer) })
}

func (s faultyStore) Distrusted(ctx context.Context, consumer store.Consumer) (time.Time, error) {
	return ask(ctx, s.p, "Distrusting.Distrusted", reads, func() (time.Time, error) { return s.Store.Distrusted(ctx, consumer) })
}

func (s faultyStore) Dropped(ctx context.Context, letter [16]byte) (time.Time, error) {
	return ask(ctx, s.p, "Drops.Dropped", reads, func() (time.Time, error) { return s.Store.Dropped(ctx, letter) })
}

func (s faultyStore) PeekClaim(ctx context.Context, claim store.Claim) (*store.Held, time.Time, error) {
	return askTwo(ctx, s.p, "Lifecycle.PeekClaim", reads, func() (*store.Held, time.Time, error) { return s.Store.PeekClaim(ctx, claim) })
}

func (s faultyStore) Contracts(ctx context.Context) ([]store.Contract, error) {
	return ask(ctx, s.p, "Contracts.Contracts", routine, func() ([]store.Contract, error) { return s.Store.Contracts(ctx) })
}

func (s faultyStore) Contract(ctx context.Context, name string) (store.Contract, error) {
	return ask(ctx, s.p, "Lifecycle.Contract", routine, func() (store.Contract, error) { return s.Store.Contract(ctx, name) })
}

func (s faultyStore) Overview(ctx context.Context) (store.Overview, error) {
	return ask(ctx, s.p, "Watched.Overview", reads, func() (store.Overview, error) { return s.Store.Overview(ctx) })
}

func (s faultyStore) FindReports(ctx context.Context, consumer string, which store.ReportSet) ([]store.Reported, error) {
	return ask(ctx, s.p, "ReportFinder.FindReports", routine, func() ([]store.Reported, error) { return s.Store.FindReports(ctx, consumer, which) })
}
