package items

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/repeats"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/internal/rules"
)

// Limits are those of a write to [Queues].
type Limits struct {
	// Items bounds its items, foreign ones included.
	Items int
	// MessageBytes bounds a message.
	MessageBytes int
}

// Transactions adds to a store the roles in which a handler's writes and messages commit with its claim. Nothing is open while
// a handler runs: a unit collects them for one write.
type Transactions struct {
	*base
	queues Queues
	limits Limits
	losses repeats.Counts[dedup.ClaimID]

	pages     rules.Pages[rowID]
	appended  *bell.Bell
	announcer announcer
	news      news
	parking   parking
	// works counts units and the claims of records.
	works atomic.Int64
	// undisturbed means that the leases, when they were last read, were as this process had left them.
	undisturbed atomic.Bool
}

// base keeps the field out of the API of a backend that embeds Transactions.
type base = Store

// NewTransactions returns a store on a table with queues. It does no I/O.
func NewTransactions(table Queues, config Config, limits Limits) *Transactions {
	return &Transactions{base: New(table, config), queues: table, limits: limits, appended: bell.New(), announcer: announcer{process: randomID()}}
}

// Unit collects what a handler writes and sends. It is safe for concurrent use.
type Unit struct {
	t      *Transactions
	holder [16]byte
	// claim is zero unless it is that of [Transactions.Begin].
	claim store.Claim
	// own is nil unless it has taken that claim.
	own *marked

	mu      sync.Mutex // guards the rest
	closed  bool
	doomed  error
	room    int // how many more items fit
	also    []marked
	foreign []any
	ids     store.MessageIDs
	sent    []pending
	keys    map[string]bool // of sent
}

type unitKey struct{}

// newUnit keeps room for so many items of its own.
func (t *Transactions) newUnit(ids dedup.ClaimID, own int) *Unit {
	t.works.Add(1)
	return &Unit{t: t, holder: randomID(), ids: store.MessageIDs{Claim: ids}, room: t.limits.Items - own, keys: make(map[string]bool)}
}

// Context returns parent with the unit in it; see [store.Unit].
func (u *Unit) Context(parent context.Context) context.Context {
	return context.WithValue(parent, unitKey{}, u)
}

// Outside returns a context without a unit.
func Outside(ctx context.Context) context.Context { return context.WithValue(ctx, unitKey{}, nil) }

// UnitFrom returns the unit of ctx. Errors: [store.ErrNoTx], and [store.ErrTxClosed] with the unit.
func UnitFrom(ctx context.Context) (*Unit, error) {
	u, has := ctx.Value(unitKey{}).(*Unit)
	if !has {
		return nil, errNoUnit
	}
	return u, u.use(0, nil)
}

// errNoUnit is [store.ErrNoTx] without its advice on other stores.
var errNoUnit error = noUnitError{}

type noUnitError struct{}

func (noUnitError) Unwrap() error { return store.ErrNoTx }
func (noUnitError) Error() string {
	return "no transaction in this context: use that of a transactional handler, of consumer.Settle, or of the store's Transact"
}

// UnitOf is [UnitFrom] for a unit of this store.
func UnitOf(ctx context.Context, t *Transactions) (*Unit, error) {
	u, err := UnitFrom(ctx)
	if u != nil && u.t != t {
		return nil, fmt.Errorf("%w; this one is of another store", errNoUnit)
	}
	return u, err
}

// use calls add, unless the unit has ended or has no room for so many more items.
func (u *Unit) use(items int, add func()) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.useLocked(items, add)
}

func (u *Unit) useLocked(items int, add func()) error {
	switch {
	case u.closed:
		return store.ErrTxClosed
	case items > u.room:
		u.doomed = cmp.Or(u.doomed, Aborted("it needs more than %d items: the claim, each message and each ordering key take one too", u.t.limits.Items))
		return u.doomed
	case add != nil:
		u.room -= items
		add()
	}
	return nil
}

// Add makes items of the table's own type part of the unit's write. If they don't fit, the unit can't commit.
func (u *Unit) Add(items ...any) error {
	return u.use(len(items), func() { u.foreign = append(u.foreign, items...) })
}

// Doom makes the unit fail with err when it commits, and returns that. The handler might ignore it.
func (u *Unit) Doom(err error) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.doomed = cmp.Or(u.doomed, err)
	return err
}

// abortedError is a [store.ErrAborted] with a cause other than the one that its text names.
type abortedError struct{ error }

func (e abortedError) Unwrap() []error { return []error{e.error, store.ErrAborted} }

// Aborted returns a [store.ErrAborted] with its cause.
func Aborted(format string, args ...any) error {
	return abortedError{fmt.Errorf("transaction is aborted: "+format, args...)}
}

// close reports whether the unit was open. After it, the fields don't change.
func (u *Unit) close() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	open := !u.closed
	u.closed = true
	return open
}

func (u *Unit) fate() error {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.doomed
}

// write sends all that a closed unit has, with the changes of own. That may find them made already, and then makes none.
func (u *Unit) write(ctx context.Context, doing string, own func(context.Context, *edit) error, guessed ...Item) error {
	ctx, cancel := toTheEnd(Outside(ctx))
	defer cancel()
	err := u.fate()
	if err == nil {
		err = u.t.change(ctx, doing, func(e *edit) error {
			if err := own(ctx, e); err != nil || len(e.write.Changes) == 0 {
				return err
			}
			for _, one := range u.also {
				if err := u.complete(ctx, e, one); err != nil {
					return err
				}
			}
			e.write.Foreign = u.foreign
			return u.t.enqueue(ctx, e, u.sent)
		}, guessed...)
	}
	if err == nil && len(u.sent) > 0 {
		u.t.ring(u.sent...)
	} else if errors.Is(err, store.ErrUnavailable) { // it may have been made
		u.t.news.stir(queuesOf(u.sent...))
	}
	return err
}

// Commit writes the claims with all that the handler has added; see [store.Unit].
func (u *Unit) Commit(ctx context.Context) error {
	if !u.close() {
		return store.ErrTxClosed
	}
	own, guessed := u.receipt, []Item{{Key: receiptKey(u.holder)}}
	if u.own != nil {
		own, guessed = func(ctx context.Context, e *edit) error { return u.complete(ctx, e, *u.own) }, []Item{u.own.item}
	}
	err := u.write(ctx, "commit", own, guessed...)
	if err != nil {
		err = u.outcome(ctx, err)
	}
	if counts := u.t.usageOf(u.claim.Consumer.Name); err == nil && !u.claim.ID.IsZero() {
		u.t.losses.Forget(u.claim.ID)
		if counts.units.Add(1); len(u.foreign)+len(u.sent) == 0 {
			counts.unused.Add(1)
		}
	}
	return err
}

// outcome ends a unit whose write has failed with cause. It returns nil if that was made after all: the client may have lost the
// answer to one attempt, and have had the next refused.
func (u *Unit) outcome(ctx context.Context, cause error) error {
	ctx, cancel := toTheEnd(Outside(ctx))
	defer cancel()
	committed, err := u.unmark(ctx) // a marker that stays runs out
	sent := u.fate() == nil && errors.Is(cause, store.ErrUnavailable)
	if sent && u.own == nil {
		var found *receiptDoc
		found, err = get[receiptDoc](ctx, u.t.base, receiptKey(u.holder))
		committed = found != nil
	}
	switch {
	case committed && len(u.sent) > 0:
		u.t.ring(u.sent...)
		return nil
	case committed:
		return nil
	case sent && err != nil && !errors.Is(cause, store.ErrUnknownOutcome):
		return fmt.Errorf("commit: %w: %w", store.ErrUnknownOutcome, err)
	case err == nil && u.own != nil:
		return u.blamed(cause)
	}
	return cause
}

// Rollback gives the unit's claims back; see [store.Unit].
func (u *Unit) Rollback(ctx context.Context) error {
	if !u.close() {
		return nil
	}
	_, err := u.unmark(ctx)
	return err
}

// Used reports whether the handler has added anything; see [store.Tracking].
func (u *Unit) Used() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.foreign)+len(u.sent)+len(u.also) > 0
}

// unusedUnits is after how many units without a write a consumer is reported.
const unusedUnits = 10

// Aside reports, once, a consumer whose first handlers have all added nothing; see [store.Watchful].
func (u *Unit) Aside() (seen, remedy string) {
	counts := u.t.usageOf(u.claim.Consumer.Name)
	if unused := counts.unused.Load(); unused < unusedUnits || unused < counts.units.Load() || counts.told.Swap(true) {
		return "", ""
	}
	return "it has added no item to its transaction", "what a handler writes through the client is not protected: give it to dynamodb.Add"
}

// receiptDoc shows that a unit without a claim has committed, so that it is not written twice.
type receiptDoc struct {
	stored
	Holder [16]byte
	At     time.Time
}

func receiptKey(holder [16]byte) Key { return Key{Name: "x" + hexOf(holder)} }

func (d *receiptDoc) key() Key         { return receiptKey(d.Holder) }
func (d *receiptDoc) until() time.Time { return d.At.Add(time.Hour) }

func (d *receiptDoc) fields(c *codec) {
	c.id(&d.Holder)
	c.times(&d.At)
}

func (u *Unit) receipt(ctx context.Context, e *edit) error {
	if len(u.foreign)+len(u.sent)+len(u.also) == 0 {
		return nil
	}
	found, err := load[receiptDoc](ctx, e, receiptKey(u.holder))
	if found == nil {
		e.put(&receiptDoc{Holder: u.holder, At: e.at})
	}
	return err
}

// run calls a function in the unit, and ends the unit if that fails or panics.
func (u *Unit) run(ctx context.Context, write func(ctx context.Context) error) (err error) {
	succeeded := false
	defer func() {
		if !succeeded {
			_ = u.Rollback(ctx) // a marker that stays runs out
		}
	}()
	inside, end := context.WithCancel(ctx)
	defer end()
	err = write(u.Context(inside))
	succeeded = err == nil
	return err
}

// Transact calls write in a unit that has no claim, and commits that. Its messages get random IDs.
func Transact(ctx context.Context, t *Transactions, write func(ctx context.Context) error) error {
	if u, _ := UnitFrom(ctx); u != nil {
		return u.Doom(Aborted("%w: a transaction within a handler's would commit again with each retry", store.ErrManagedTx))
	}
	if err := t.vet(ctx); err != nil {
		return failed("transact", err)
	}
	u := t.newUnit(dedup.ClaimID{}, 1)
	if err := u.run(ctx, write); err != nil {
		return err
	}
	return u.Commit(ctx)
}

// Take records a claim as PROCESSING; see [store.Records].
func (t *Transactions) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	t.works.Add(1)
	return t.base.Take(ctx, claim)
}

// SettleRecord makes a record terminal, together with what write adds; see [store.Records].
func (t *Transactions) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(ctx context.Context) error) error {
	if write == nil {
		return t.base.SettleRecord(ctx, lease, ending, nil)
	}
	settle, err := t.settling(ctx, lease, ending)
	if err != nil {
		return err
	}
	var was time.Time // the end of a lease that is prolonged meanwhile, so that it is not taken over
	err = t.changeWith(ctx, lease, settle, write, func(e *edit, d *intent) error {
		if d.Record.LockedUntil.After(e.at.Add(2 * t.config.Skew)) {
			return d.Record.CheckOwner(lease)
		}
		was = d.Record.LockedUntil
		err := d.Record.Prolong(lease, cmp.Or(lease.IdleTimeout, defaultIdle)+t.config.Skew, e.at)
		e.save(d)
		return err
	})
	if err != nil && !was.IsZero() {
		_ = t.changeRecord(ctx, "save record", lease.ClaimID, func(e *edit, d *intent) error { // or it ends later
			d.Record.LockedUntil = was
			e.save(d)
			return d.Record.CheckOwner(lease)
		})
	}
	return err
}

// Resolve changes a record whose outcome was unknown, together with what write adds; see [store.Resolver].
func (t *Transactions) Resolve(ctx context.Context, asked store.Resolution, write func(ctx context.Context) error) error {
	if write == nil {
		return t.base.Resolve(ctx, asked, nil)
	}
	decide, err := t.deciding(ctx, asked)
	if err != nil {
		return err
	}
	return t.changeWith(ctx, store.RecordLease{ClaimID: asked.ClaimID, Generation: asked.Generation}, decide, write, func(e *edit, d *intent) error {
		return d.Record.Decide(asked, e.at)
	})
}

// endingItems is the most that an ending writes: the record, its answer, an entry of the trail, and a letter with its parts.
const endingItems = 4 + partsAtOnce

// changeWith applies a rule to a record, in one write with what write adds. before says whether that can still succeed.
func (t *Transactions) changeWith(ctx context.Context, of store.RecordLease, rule func(*edit, *intent) error, write func(context.Context) error, before func(*edit, *intent) error) error {
	if err := t.changeRecord(ctx, "save record", of.ClaimID, before); err != nil {
		return err
	}
	u := t.newUnit(dedup.GenerationID(of.ClaimID, of.Generation), endingItems)
	if err := u.run(ctx, write); err != nil {
		return err
	}
	u.close()
	err := u.write(ctx, "save record", func(ctx context.Context, e *edit) error { return e.onRecord(ctx, of.ClaimID, rule) })
	if err != nil {
		_, _ = u.unmark(ctx) // a marker that stays runs out
	}
	return err
}
