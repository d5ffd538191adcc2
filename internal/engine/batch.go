package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/bell"
	"github.com/oncebox/oncebox/internal/conflict"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/restore"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// Messages share a transaction only where that is known to change no row, event or dead letter, or where the program
// has promised it. The entrance must know that nothing before it needs to see each message. The engine must know that no
// handler leaves anything in the transaction for the next.

// Batch is messages, or calls, that may share a transaction.
type Batch struct {
	// Inputs are in their order. Either all are calls, or each has a Message with an Arrival.
	Inputs []Input
	// RunAll handles all new messages in one call, in place of the Run of each. It may be nil.
	RunAll func(ctx context.Context, fresh []Member) error
	// Ending is closed when no further handler is to begin. It may be nil.
	Ending <-chan struct{}
}

// Member is a new message of a batch, as RunAll gets it.
type Member struct {
	// Index is its place in [Batch].Inputs.
	Index int
	// Context has the transaction, and the message's own trace.
	Context context.Context //nolint:containedctx // one call has a context for each message
}

// HandleBatch returns the outcome of each message. Those that ack come first, and the others are to be redelivered. alone
// is the index of the message that has stopped the batch, or -1. It must come again by itself, which counts as an attempt.
func (c *Transactional) HandleBatch(ctx context.Context, in Batch) (outcomes []Outcome, alone int) {
	b := &batch{all: make([]*delivery, 0, len(in.Inputs)), ending: in.Ending}
	if in.RunAll != nil {
		b.handleAll = func(ctx context.Context, tx store.Batch, fresh []*delivery) error {
			ctx = c.withOldestOrigin(ctx, fresh)
			return in.RunAll(ctx, c.membersOf(ctx, tx, fresh))
		}
	}
	unwanted := c.admitBatch(ctx, b, in.Inputs)
	later := c.ignoreUpTo(ctx, unwanted, 0)
	through := c.handleBatch(ctx, b)
	for _, one := range c.ignoreUpTo(ctx, later, through) {
		one.endForRedelivery()
	}
	outcomes = make([]Outcome, len(in.Inputs))
	for _, d := range b.all {
		outcomes[d.index] = d.outcome
	}
	for _, d := range unwanted {
		outcomes[d.index] = d.outcome
	}
	if b.suspect == nil {
		return outcomes, -1
	}
	return outcomes, b.suspect.index
}

// membersOf gives each new delivery its own context. ctx is in the trace of the first, and has the age of the oldest.
func (c *Core) membersOf(ctx context.Context, tx store.Batch, fresh []*delivery) []Member {
	members, aged := make([]Member, len(fresh)), !restore.Origin(ctx).IsZero()
	for i, d := range fresh {
		own := ctx
		if i > 0 && d.span != nil {
			own = trace.ContextWithSpan(ctx, d.span)
		}
		if aged {
			own = c.withOrigin(restore.WithOrigin(own, time.Time{}), d)
		}
		members[i] = Member{d.index, tx.Context(own, d.number)}
	}
	return members
}

// unwantedDelivery is a message of a batch that is not for this consumer. behind is how many wanted ones come before it.
type unwantedDelivery struct {
	*delivery
	behind int
}

// ignoreUpTo ends the unwanted deliveries that follow no more than done others, and returns the rest. A subscriber delivers
// the rest again even if they are acked, so they would be counted twice.
func (c *Transactional) ignoreUpTo(ctx context.Context, all []unwantedDelivery, done int) []unwantedDelivery {
	for ; len(all) > 0 && all[0].behind <= done; all = all[1:] {
		all[0].outcome = c.ignore(ctx, all[0].delivery, done == 0)
	}
	return all
}

// sharing decides how many messages of a consumer share a transaction.
type sharing struct {
	size    atOnce
	resting rest         // there are no batches while it lasts
	saved   atomic.Int64 // messages that have shared a transaction since a batch has last given way
	failed  atomic.Int32 // batches since a message has last failed alone
	said    sync.Map     // the advice that was logged
	inspect sync.Once    // sets hidden; see hidesLeftovers
	hidden  bool
}

// handleBatch runs several deliveries in one transaction and returns how many leading ones have an outcome.
// The rest are redelivered; the one that stopped the batch, if any, is redelivered alone.
func (c *Transactional) handleBatch(ctx context.Context, b *batch) (done int) {
	defer func() {
		if fault := recover(); fault != nil { // reported when the message panics again, alone
			c.failedBatch(ctx, b, Panicked(fault))
		}
		for _, d := range b.all[done:] {
			d.endForRedelivery()
		}
	}()
	if len(b.all) == 0 || bell.Closed(b.ending) || ctx.Err() != nil {
		return 0
	}
	c.report(ctx, b.all[0])
	defer c.recordRunEnd(ctx, b.all...)
	through, held, err := c.attemptBatch(ctx, b)
	for held != nil && held.batch != nil {
		done, ended := held.batch(c, ctx, b)
		if ended {
			return done
		}
		through, held, err = c.attemptBatch(ctx, b)
	}
	switch {
	case held != nil:
		return 0
	case err != nil:
		c.failedBatch(ctx, b, err)
		return 0
	case through == len(b.all) && b.holdsUp:
		c.sharing.size.failed(through)
	case through == len(b.all):
		c.sharing.size.worked(through)
	case b.all[through].verdict != dedup.Proceed && b.all[through].verdict != dedup.Replay:
		b.suspect = b.all[through]
	default: // the batch ended early
		c.sharing.size.failed(2 * through)
	}
	c.sharing.saved.Add(int64(through))
	for _, d := range b.all[:through] {
		d.outcome = c.ackDone(ctx, d)
	}
	return through
}

// attemptBatch makes a second attempt if the answer to COMMIT is lost. The claims then show whether the first has committed.
func (c *Transactional) attemptBatch(ctx context.Context, b *batch) (done int, held *stage, err error) {
	done, held, err = c.attempt(ctx, b)
	if errors.Is(err, store.ErrUnknownOutcome) {
		return c.attempt(ctx, b)
	}
	return done, held, err
}

// limitSharing returns how many of b.all[:through] may share the transaction, judging before any handler has run.
func (c *Transactional) limitSharing(ctx context.Context, b *batch, through int, tx store.Batch) (int, error) {
	if len(b.all) == 1 {
		return through, nil
	}
	may := false
	err := c.ask(ctx, func(ctx context.Context) (err error) {
		may, err = c.mayShare(ctx, tx)
		return err
	})
	if may || err != nil {
		return through, err
	}
	c.sharing.rest()
	return min(through, 1+slices.IndexFunc(b.all, func(d *delivery) bool { return d.isNew })), nil
}

// endsBatch reports whether the handler that has just returned must be the last. last is what the store has said.
func (c *Transactional) endsBatch(ctx context.Context, tx store.Batch, last bool) bool {
	may, _ := c.mayShare(ctx, tx)          // only the first call can fail
	if may && last && c.lineage() == nil { // or it is the lineage's claim
		c.ExplainSingles(ctx, "the handler leaves a lock, a named savepoint, a setting or a saga in its transaction", adviseEnds)
	}
	return last || !may
}

// handleAtOnce calls handleAll with the new deliveries, and records the same duration for each.
func (c *Transactional) handleAtOnce(ctx context.Context, b *batch, through []*delivery, tx store.Batch) error {
	fresh := slices.DeleteFunc(slices.Clone(through), func(d *delivery) bool { return d.verdict != dedup.Proceed })
	if len(fresh) == 0 {
		return nil
	}
	handling, end := c.contextFor(ctx, b)
	defer end(nil)
	err := c.within(ctx, handling, fresh[0], tx, c.inLineage(b, tx, fresh, func(ctx context.Context, _ store.Tracking) (store.Answer, error) {
		return store.Answer{}, b.handleAll(ctx, tx, fresh)
	}))
	for _, d := range fresh[1:] {
		d.spent[running] = fresh[0].spent[running]
	}
	if err != nil || len(fresh) == 1 {
		return err
	}
	if may, _ := c.mayShare(ctx, tx); !may { // only the first call can fail
		c.sharing.rest()
		_ = tx.Rollback(ctx)
		return errNotShared
	}
	return c.lookForWaiting(ctx, b, tx)
}

// failedBatch identifies the delivery that failed a batch. The error is logged, since it may not recur when the
// messages come alone.
func (c *Transactional) failedBatch(ctx context.Context, b *batch, err error) {
	if errors.Is(err, errCallTimeout) { // the call has no time for smaller ones, and the next would try the same batch
		c.sharing.size.failed(1)
	}
	if cause, is := errors.AsType[*conflict.SinglesError](err); is {
		c.sharing.rest()
		c.ExplainSingles(ctx, cause.Why, cause.Advice)
		return
	}
	if ctx.Err() != nil || errors.Is(err, errNotShared) { // neither is a message's fault
		return
	}
	if fault, ok := errors.AsType[*store.ClaimError](err); ok {
		b.suspect = b.claimed(fault.Claim)
	}
	if !endedItself(err) && (errors.Is(err, store.ErrConflict) || b.yielding != nil && b.yielding.GaveWay(err)) {
		c.giveWay(ctx, b)
		return
	}
	if endedItself(err) {
		c.LogFault(ctx, slog.LevelError, "a handler has ended the transaction of its batch", "messages", len(b.all), "claim", b.all[0].claim.ID.String(),
			"risk", "their writes may be missing or doubled", "next", "check their writes, and remove COMMIT and ROLLBACK from the handler")
	}
	if b.handleAll != nil && (endedItself(err) || errors.Is(err, store.ErrAborted) && dedup.ClassOf(err) == dedup.ClassPermanent) {
		c.sharing.rest() // as after a write that the store could not stop, which each smaller batch would repeat
	}
	c.sharing.size.failed(len(b.all))
	facts := []any{"messages", len(b.all), "class", c.classOf(err), "cause", mask.Pattern(err.Error())}
	c.LogFault(ctx, slog.LevelInfo, "batch is rolled back: its messages are redelivered, in smaller ones or alone", facts...)
	if !errors.Is(err, store.ErrUnavailable) && c.sharing.failed.Add(1)%unexplained == 0 {
		c.LogFault(ctx, slog.LevelWarn, "batches keep failing, and no message fails alone", append(facts,
			"next", "a batch can hold one entity several times: sum its messages first")...)
	}
}

// unexplained is more failed batches than it takes to find one bad message among a thousand.
const unexplained = 12

// claimed returns the delivery with the given claim number.
func (b *batch) claimed(number int) *delivery {
	i := slices.IndexFunc(b.all, func(d *delivery) bool { return d.number == number })
	if i < 0 {
		return nil
	}
	return b.all[i]
}

// batchRest is how long a consumer makes no batches after it has found that none can succeed.
const batchRest = time.Minute

// What a program can change to get batches.
const (
	adviseState = "if no message can affect the next one that way, set Config.HandlerLeavesNoState"
	adviseEnds  = "set Batch to 1, unless only few messages do that"
)

// ExplainSingles logs why messages come one by one, once for each advice.
func (c *Transactional) ExplainSingles(ctx context.Context, why, advice string) {
	if _, said := c.sharing.said.LoadOrStore(advice, true); !said {
		c.config.Logger.WarnContext(ctx, "messages are handled one by one, since a batch could change their effects",
			"consumer", c.config.Name, "why", why, "next", advice)
	}
}

// Room returns the size limit of the next batch, or 0 if batches are unsupported.
func (c *Transactional) Room() int {
	switch {
	case c.batches == nil:
		return 0
	case c.sharing.resting.lasts():
		return 1
	}
	return c.sharing.size.limit(c.batches.MaxBatch())
}

// rest suspends batches.
func (s *sharing) rest() { s.resting.until.Store(time.Now().Add(batchRest).UnixNano()) }

// mayShare reports whether a further message may use the transaction, after what its handlers have done so far.
func (c *Transactional) mayShare(ctx context.Context, tx store.Batch) (bool, error) {
	if c.config.HandlerLeavesNoState {
		return true, nil
	}
	watched, can := tx.(store.Leftovers)
	if !can {
		return !c.hidesLeftovers(ctx, tx), nil
	}
	left, err := watched.Leftover(ctx)
	if left != "" {
		c.ExplainSingles(ctx, left, adviseState)
	}
	return left == "" && err == nil, err
}

// errNoBatches fails a batch for which the consumer has offered no room.
var errNoBatches = errors.New("consumer takes no batches")

// errNotShared rolls back a call of a batch handler whose messages may have affected each other.
var errNotShared = errors.New("messages may have affected each other")

// atOnce is the adaptive batch size. It halves after a failure and grows by an eighth after each full
// batch, so that batches stay small while they keep failing.
type atOnce struct{ eighths atomic.Int32 } // 0: any number

func (a *atOnce) limit(room int) int {
	if most := int(a.eighths.Load() / 8); most > 0 {
		return min(most, room)
	}
	return room
}

func (a *atOnce) failed(size int) { a.eighths.Store(int32(8 * max(size/2, 1))) }

func (a *atOnce) worked(size int) {
	most := a.eighths.Load()
	switch {
	case most == 0 || int32(size) < most/8:
	case most > 1<<16:
		a.eighths.Store(0)
	default:
		a.eighths.CompareAndSwap(most, most+most/8)
	}
}

// Some messages of a batch may be behind deferred ones of their keys. The batch then gives its claims back, stores those
// messages together, and starts again with the others.

// split sorts the leading deliveries into those to defer and the others. It stops at one that must come alone: a later
// message of its key would pass it.
func split(all []*delivery) (behind, others []*delivery) {
	if len(all) < 2 || !slices.ContainsFunc(all, func(d *delivery) bool { return d.turn.Behind }) {
		return nil, all
	}
	room, running := all[0].deferral.retrier.Room(), make(map[[16]byte]bool)
	for _, d := range all {
		twinWaits := d.twin != nil && d.twin.turn.Behind
		switch waits := d.turn.Behind || twinWaits && d.lane == d.twin.lane; {
		case waits && len(behind) < room && !running[d.lane]:
			behind = append(behind, d)
		case twinWaits, d.verdict != dedup.Proceed && d.verdict != dedup.Replay:
			return behind, others
		default:
			others = append(others, d)
			running[d.lane] = running[d.lane] || d.isNew || d.twin != nil
		}
	}
	return behind, others
}

// deferAndGoOn ends such a batch. A message that is stored but not acked is redelivered, which changes nothing.
func (c *Transactional) deferAndGoOn(ctx context.Context, b *batch) (done int, ended bool) {
	behind, others := split(b.all)
	if len(behind) == 0 { // the limit was reached meanwhile
		return 0, true
	}
	if c.putAllAside(ctx, behind) != nil { // it is reported when the message comes alone
		b.suspect = behind[0]
		return 0, true
	}
	for _, d := range others {
		d.number = 0
	}
	rest := &batch{all: others, handleAll: b.handleAll, ending: b.ending}
	done = len(behind) + len(others)
	if through := c.handleBatch(ctx, rest); through < len(others) {
		done = slices.Index(b.all, others[through])
	} else {
		c.sharing.size.worked(done)
	}
	if rest.suspect != nil {
		b.suspect = rest.suspect
	}
	for _, d := range b.all[:done] {
		if len(behind) > 0 && d == behind[0] {
			behind = behind[1:]
			d.outcome = c.ack(ctx, d, ackDeferred, d.event(EventDeferred))
		}
	}
	return done, true
}

// putAllAside stores messages of a batch at the ends of their lanes.
func (c *Core) putAllAside(ctx context.Context, all []*delivery) error {
	messages := make([]store.Deferred, len(all))
	for i, d := range all {
		messages[i] = c.deferredAs(d, feedback.Envelope{ID: d.message.ID, Metadata: d.message.StoredMetadata(), Payload: d.message.Payload})
		c.keepAge(d, &messages[i])
	}
	recording, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleTimeout)
	defer cancel()
	return all[0].deferral.retrier.DeferAll(recording, messages)
}
