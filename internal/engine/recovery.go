//go:build ignore

package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/failpoint"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/internal/operations"
	"github.com/oncebox/oncebox/internal/parked"
	"github.com/oncebox/oncebox/store"
)

// Recovery decides what happens to an intent whose outcome is unknown: its process died, its lease was
// lost, or its handler returned an error marked by neither [dedup.Permanent] nor [dedup.NoEffect]. No
// Recovery retries blindly. The zero Recovery is invalid.
type Recovery struct {
	path   dedup.Recovery
	window time.Duration
	ask    Reconciler
}

// SafeToRepeat is for effects that the provider deduplicates by key for window after the first try. Within
// the window the handler is rerun. After the window, or a message's last attempt, the intent is parked.
// Calls through package dedup/provider are also limited by their provider's own window.
//
// If a rerun fails, the outcome of the first run stays unknown, unless the rerun fails permanently, calls
// were made through package dedup/provider, and it repeated every call that may have had an effect.
func SafeToRepeat(window time.Duration) Recovery {
	return Recovery{path: dedup.SafeToRepeat, window: window}
}

// Reconcile calls ask to determine the outcome before anything is repeated. The intent is parked if the
// outcome is still unknown after a message's last attempt.
func Reconcile(ask Reconciler) Recovery { return Recovery{path: dedup.Reconcile, ask: ask} }

// Manual parks the intent for an operator: its record is FAILED as indeterminate, and a message is dead-lettered.
func Manual() Recovery { return Recovery{path: dedup.Manual} }

// Abandon drops the intent: its record is FAILED as indeterminate, and a message is acked.
func Abandon() Recovery { return Recovery{path: dedup.Abandon} }

// follow takes the recovery path of a record whose last run has an unknown outcome.
func (l *Leased) follow(ctx context.Context, e *effort, o *owned) error {
	event := e.event(EventFailed)
	event.Attempts = o.lease.Attempts
	if e.to.heldByOther {
		return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, errOtherHandler, nil)
	}
	left := math.MaxInt // only messages have an attempt limit
	if e.letter != nil {
		left = l.config.MaxAttempts - o.lease.Attempts
	}
	forgotten, err := l.mayHaveRun(ctx, e, o) // the last owner may have died before this check
	if err != nil {
		released := l.release(ctx, o, store.Release{Reason: cmp.Or(e.unbooked, "could not tell whether it is new")})
		return l.unavailable(ctx, e, l.classOf(err), errors.Join(err, released))
	}
	switch l.config.Recovery.path {
	case dedup.SafeToRepeat:
		if e.superseded || e.restored != "" {
			break
		}
		if forgotten {
			return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, ErrExpired, nil)
		}
		if o.lease.Age+l.config.HandlerTimeout <= l.config.Recovery.window && left > 0 {
			return l.run(ctx, e, o, false)
		}
		if left > 0 {
			e.fault = FaultWindowOver
		}
	case dedup.Reconcile:
		if left >= 0 { // below zero, the last reconciler call crashed or panicked
			return l.reconcile(ctx, e, o, event, left == 0)
		}
	case dedup.Abandon:
		return l.abandon(ctx, e, o, event)
	}
	return l.park(ctx, e, o)
}

// park leaves an intent to an operator without running it, and says what is known of it.
func (l *Leased) park(ctx context.Context, e *effort, o *owned) error {
	event, reason := e.event(EventFailed), cmp.Or(e.unbooked, e.restored)
	event.Attempts = o.lease.Attempts
	if e.superseded {
		reason = parked.Superseded
	}
	return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, unresolved(reason), nil)
}

// skipStale ends a superseded effort that is known to have had no effect.
func (l *Leased) skipStale(ctx context.Context, e *effort, o *owned) error {
	made, err := l.callsToEnd(ctx, o)
	if err != nil || mayHaveEffect(made, o.lease.Generation) { // a finding leaves the calls that have succeeded
		return l.park(ctx, e, o)
	}
	if err := l.release(ctx, o, store.Release{Repeatable: true, Reason: "stale, and without effect"}); err != nil {
		return l.unavailable(ctx, e, l.classOf(err), err)
	}
	e.takeTurn(store.Turn{Stale: true})
	l.tell(ctx, e.delivery, e.replayed())
	return nil
}

// abandon records that the outcome is unknown, and acks a message.
func (l *Leased) abandon(ctx context.Context, e *effort, o *owned, event Event) error {
	ending := store.Ending{Class: dedup.ClassIndeterminate, Reason: unresolved(e.unbooked).Error(), Entity: e.claim.Entity, Version: e.claim.Version}
	if err := l.settle(ctx, o, ending, nil); err != nil {
		return l.unavailable(ctx, e, l.classOf(err), err)
	}
	event.Kind, event.Class = EventAbandoned, dedup.ClassIndeterminate
	l.tell(ctx, e.delivery, event)
	if e.letter == nil {
		e.failed = new(event)
		return ErrUnresolved
	}
	l.logAbandoned(ctx, e.delivery, event)
	return nil
}

// reconcile calls the reconciler and applies its finding. If last is set and the outcome stays unknown, the
// message is dead-lettered.
func (l *Leased) reconcile(ctx context.Context, e *effort, o *owned, event Event, last bool) error {
	found, write, err := l.askReconciler(ctx, e, o)
	if err != nil {
		event.Class = l.unlessSelfCancelled(ctx, e.delivery, l.classOf(err))
		err = e.stillUnbooked(err)
		counted := event.Class != dedup.ClassInfrastructure && event.Class != dedup.ClassCanceled
		if counted && last {
			return l.bury(ctx, e, o, event, dedup.ClassIndeterminate, err, nil)
		}
		if event.Class == dedup.ClassInfrastructure {
			event.Kind = EventUnavailable
		}
		released := l.release(ctx, o, store.Release{Counted: counted, Reason: err.Error() + e.cleared})
		return l.nack(ctx, e.delivery, event, errors.Join(ErrUnresolved, err, released))
	}
	switch {
	case e.superseded && write != nil, l.distrustsFinding(e, found):
		return l.park(ctx, e, o)
	case e.superseded && found.verb == store.ResolveReopened:
		return l.skipStale(ctx, e, o)
	case found.verb == store.ResolveReopened:
		return l.run(ctx, e, o, true)
	}
	e.answer, e.found = found.answer, found
	if found.verb == store.ResolveFailed {
		return l.bury(ctx, e, o, event, dedup.ClassPermanent, fmt.Errorf("%w: %s", ErrFailedBefore, found.why), write)
	}
	if write == nil && ctx.Value(parked.Books{}) == l.config.Name {
		l.config.Logger.ErrorContext(ctx, "a reconciler has found an effect and booked nothing; the handler's book does not run for it",
			"consumer", l.config.Name, "claim", e.claim.ID.String(), "next", "book this effect by hand, and let the reconciler call consumer.Settle")
	}
	e.verdict = dedup.Replay
	return l.settleSuccess(ctx, e, o, found.why, write)
}

// askReconciler calls the reconciler under the lease, and returns its finding and its writes.
func (l *Leased) askReconciler(ctx context.Context, e *effort, o *owned) (found Finding, write func(ctx context.Context) error, err error) {
	asking, cancel := l.handlerContext(ctx)
	defer cancel(nil)
	made, err := l.store.Calls(asking, e.claim.ID)
	if err != nil {
		return found, nil, err
	}
	l.whileBeating(asking, o, cancel, func() {
		found, write, err = l.find(asking, l.config.Recovery.ask, Pending{ClaimID: e.claim.ID, Key: e.key, Generation: o.lease.Generation, Calls: made}, o.lease.Namespace, false)
	})
	if err == nil && found.verb == store.ResolveReopened && !l.distrustsFinding(e, found) {
		err = l.store.DismissCalls(asking, o.lease, reconciler, found.why)
	}
	if err != nil {
		err = l.blame(asking, e.delivery, err, nil)
	}
	return found, write, err
}

// find calls a reconciler and collects its writes. The intent has no ledger: references can be derived from
// it, but calls with an effect are refused. withheld means that pending.Key holds digests.
func (l *Leased) find(ctx context.Context, ask Reconciler, pending Pending, namespace string, withheld bool) (found Finding, write func(ctx context.Context) error, err error) {
	writes := settlement{of: l.core}
	ctx = context.WithValue(ctx, settlementKey{}, &writes)
	if withheld {
		// Invariant: no reference is derived from digests. It would match no payment, and so allow a second one.
		ctx = provider.WithReferences(ctx, pending.references())
	} else {
		ctx = provider.WithIntent(ctx, provider.Intent{Consumer: l.config.Name, Key: pending.Key, Generation: pending.Generation, Namespace: namespace})
	}
	found, err = ask.Reconcile(ctx, pending)
	write = writes.close()
	switch {
	case err == nil && found.verb == "":
		err = errStillUnknown
	case err == nil && found.verb == store.ResolveReopened && pending.hasMismatch():
		err = errKeyKnown
	case found.verb == store.ResolveReopened:
		write = nil // there is no effect to record
	}
	return found, write, err
}

func (r Recovery) check(handlerTimeout time.Duration) error {
	switch {
	case r.path == dedup.SafeToRepeat && r.window <= handlerTimeout:
		return fmt.Errorf("Recovery: SafeToRepeat: window %v does not exceed HandlerTimeout %v", r.window, handlerTimeout)
	case r.path == dedup.Reconcile && r.ask == nil:
		return errors.New("Recovery: Reconcile: missing Reconciler")
	}
	return nil
}

// Reconciler determines an unknown outcome by querying the external system.
type Reconciler interface {
	// Reconcile determines the outcome of one intent. After an error the outcome stays unknown, and Reconcile is
	// called again later. ctx ends after the HandlerTimeout. As in the handler, use [Settle] for database writes that
	// belong to the effect. provider.Reference returns the same value as in the handler. In a [Reconciliation] with
	// WithholdKeys, it fails with provider.ErrNoReference for a step without a stored reference.
	Reconcile(ctx context.Context, pending Pending) (Finding, error)
}

// ReconcilerFunc adapts a function to a [Reconciler].
type ReconcilerFunc func(ctx context.Context, pending Pending) (Finding, error)

// Reconcile calls f.
func (f ReconcilerFunc) Reconcile(ctx context.Context, pending Pending) (Finding, error) {
	return f(ctx, pending)
}

// Pending is an intent whose outcome is unknown.
type Pending struct {
	// ClaimID identifies the intent's record.
	ClaimID dedup.ClaimID
	// Key is the intent's key. With WithholdKeys, a [Reconciliation] passes digests instead.
	Key dedup.Key
	// Generation counts the permitted executions, from 1.
	Generation int
	// Calls are the provider calls made for the intent, with their provider keys.
	Calls []store.MadeCall
}

// references returns the stored references of the current generation, by step.
func (p Pending) references() map[string]string {
	byStep := make(map[string]string)
	for _, call := range p.Calls {
		if call.Generation == p.Generation && call.Reference != "" {
			byStep[call.Step] = call.Reference
		}
	}
	return byStep
}

// Finding is the result of a [Reconciler]. The zero Finding means that the outcome is still unknown.
type Finding struct {
	verb   store.Verb
	answer store.Answer
	why    string
}

// TookEffect returns the finding that the intent took effect; later duplicates get answer. why is stored
// for operators and must be 1 to 255 bytes of UTF-8.
func TookEffect(answer store.Answer, why string) Finding {
	return finding(store.ResolveCompleted, answer, why)
}

// FailedPermanently returns the finding that the intent failed permanently; later duplicates get answer.
func FailedPermanently(answer store.Answer, why string) Finding {
	return finding(store.ResolveFailed, answer, why)
}

// NothingHappened returns the finding that there is no effect and none in flight, so the handler may run again. Calls that
// are recorded as succeeded stay on record, and are not repeated after their window. For one that the provider has declined in
// a successful answer, return [FailedPermanently].
func NothingHappened(why string) Finding {
	return finding(store.ResolveReopened, store.Answer{}, why)
}

// finding replaces an invalid reason, so that the finding can always be recorded.
func finding(verb store.Verb, answer store.Answer, why string) Finding {
	if (store.Order{Who: "reconciler", Why: why}).Validate() != nil {
		why = fmt.Sprintf("the reconciler's reason can't be kept: %d bytes", len(why))
	}
	return Finding{verb, answer, why}
}

// errStillUnknown is the error for a zero Finding.
var errStillUnknown = errors.New("reconciler does not know yet what happened")

// FailedForGood is the former name of [FailedPermanently].
//
// Deprecated: use FailedPermanently.
func FailedForGood(answer store.Answer, why string) Finding { return FailedPermanently(answer, why) }

// calls records a leased handler's provider calls in the store.
type calls struct {
	of    *Leased
	store store.ProviderCalls
	lease store.RecordLease
}

// Open records a call before it is made; see [provider.Ledger].
func (c calls) Open(ctx context.Context, call provider.Call) (key string, err error) {
	if err := c.checkProvider(ctx, call); err != nil {
		return "", err
	}
	if c.lease.LockVersion > 1 && ctx.Value(operations.ForeignToken{}) != nil {
		c.of.logFault(ctx, slog.LevelWarn, "retry carries a token of an unknown account: under another account it would charge again",
			"claim", c.lease.ClaimID.String(), "next", "fetch tokens through the transport, or name the account in TransportConfig.Parameters")
	}
	key, err = c.store.OpenCall(ctx, c.lease, call)
	failpoint.Hit(failpoint.ProviderKeyKept)
	return key, err
}

var errOtherProvider = fmt.Errorf("an earlier run has called another provider, and this run has not repeated that: %w", provider.ErrParametersDiffer)

// checkProvider refuses a new call that may stand for an earlier run's call to another provider, as when two handlers share an
// intent. No key protects from that.
func (c calls) checkProvider(ctx context.Context, call provider.Call) error {
	if c.lease.LockVersion == 1 {
		return nil
	}
	all, err := c.store.Calls(ctx, c.lease.ClaimID)
	if err != nil {
		return err
	}
	made := callsOf(all, c.lease.Generation)
	own := slices.IndexFunc(made, func(one store.MadeCall) bool {
		return one.Provider == call.Provider && one.Step == call.Step && one.Operation == call.Operation
	})
	var leftOut, inDoubt bool
	for i, one := range made {
		switch {
		case one.Step != call.Step, one.Fate().Harmless():
		case i == own:
			return nil
		case one.Fate().Settled() && own >= 0 && made[own].FirstAt.After(one.FirstAt): // one run has made both
		case operations.NatureOf("", one.Operation).Purpose == operations.Prepares: // by its name, not for lack of one on a list
		case one.Provider != call.Provider && !provider.Called(ctx, one.Provider, one.Step, one.Operation):
			leftOut, inDoubt = true, inDoubt || !one.Fate().Settled()
		}
	}
	if !leftOut {
		return nil
	}
	if !inDoubt {
		if waived, err := c.Waives(ctx, operations.SameCalls); waived || err != nil {
			return err
		}
	}
	return errOtherProvider
}

// Waives exempts a consumer that has run under release a31056e4 from a later rule; see [operations.Waiver].
func (c calls) Waives(ctx context.Context, rule operations.Rule) (bool, error) {
	is, err := c.of.isLenient(ctx)
	switch {
	case !is:
	case rule == operations.SameCalls:
		c.of.logFault(ctx, slog.LevelWarn, "retry leaves out a call that has succeeded, and makes another: if one stands for the other, it takes effect twice",
			"claim", c.lease.ClaimID.String(), "next", "if they are different calls, give the second its own provider.WithStep once no retry is open")
	case !c.of.warnedOfCredentials.Swap(true):
		c.of.config.Logger.WarnContext(ctx, "consumer has run under an earlier release, so its retries may use other credentials", "consumer", c.of.config.Name,
			"risk", "a retry under another account charges again", "next", "list the account's API key in provider.TransportConfig.SameAccount")
	}
	return is, err
}

// isLenient reports whether the consumer keeps the rules of release a31056e4 for its calls.
func (l *Leased) isLenient(ctx context.Context) (bool, error) {
	return l.lenient.Read(ctx, l.store, l.config.Name)
}

// Close records the outcome of a call; see [provider.Ledger].
func (c calls) Close(ctx context.Context, call provider.Call, outcome provider.Outcome) error {
	failpoint.Hit(failpoint.ProviderAnswered)
	err := c.store.CloseCall(ctx, c.lease, call, outcome)
	if err == nil && c.lease.LockVersion == 1 && (outcome == provider.Replayed || outcome == provider.Mismatch) {
		c.warnOfKnownKey(ctx, call)
	}
	return err
}

// warnOfKnownKey is for a call whose key the provider knew. If that was its first try, the key has come from elsewhere.
func (c calls) warnOfKnownKey(ctx context.Context, call provider.Call) {
	made, _ := c.store.Calls(ctx, c.lease.ClaimID) // it only serves the warning
	if slices.ContainsFunc(made, func(one store.MadeCall) bool {
		return one.Provider == call.Provider && one.Step == call.Step && one.Operation == call.Operation && one.Times == 1
	}) {
		c.of.logFault(ctx, slog.LevelWarn, "provider knows the key of a first call: if another database has sent it, this payment was not made",
			"claim", c.lease.ClaimID.String(), "next", "nothing after a restore or a broken connection; otherwise see Namespaces in docs/scale.md")
	}
}

// Entry returns the stored entry of a call; see [provider.History].
func (c calls) Entry(ctx context.Context, call provider.Call) (provider.Entry, error) {
	all, err := c.store.Calls(ctx, c.lease.ClaimID)
	for _, one := range callsOf(all, c.lease.Generation) {
		if one.Provider == call.Provider && one.Step == call.Step && one.Operation == call.Operation {
			return one.Entry, err
		}
	}
	return provider.Entry{}, err
}

// Entries returns the stored entries of a step's calls; see [provider.Inventory].
func (c calls) Entries(ctx context.Context, name, step string) (map[string]provider.Entry, error) {
	if c.lease.LockVersion == 1 { // the first run knows its own calls
		return nil, nil
	}
	all, err := c.store.Calls(ctx, c.lease.ClaimID)
	entries := make(map[string]provider.Entry)
	for _, one := range callsOf(all, c.lease.Generation) {
		if one.Provider == name && one.Step == step {
			entries[one.Operation] = one.Entry
		}
	}
	return entries, err
}

// evidence is what a failed run knows about effects outside the database.
type evidence struct {
	// fresh means that no earlier run of this generation can have had an effect.
	fresh bool
	// unsettled means that the run may have had one itself, although its error denies it.
	unsettled bool
	// asked reports whether the run repeated a call, and so knows its outcome.
	asked func(made store.MadeCall) bool
}

// evidenceOf returns the evidence of the run that received ctx.
func evidenceOf(ctx context.Context, fresh bool) evidence {
	return evidence{fresh: fresh, unsettled: provider.Unsettled(ctx), asked: func(made store.MadeCall) bool {
		return provider.Called(ctx, made.Provider, made.Step, made.Operation)
	}}
}

// knowsAll reports whether the outcome of every effect in all runs of this generation is known.
//
// Invariant: a run resolves an earlier run's call only by repeating it. It may have failed before that call.
func (l *Leased) knowsAll(ctx context.Context, o *owned, seen evidence) bool {
	if seen.unsettled {
		return false
	}
	all, err := l.callsToEnd(ctx, o)
	if err != nil {
		return false
	}
	made := callsOf(all, o.lease.Generation)
	for _, one := range made {
		fate := one.Fate()
		if !fate.Settled() || !seen.fresh && !fate.Harmless() && !seen.asked(one) {
			return false
		}
	}
	return seen.fresh || len(made) > 0
}

// callsToEnd reads the calls that decide whether a record is parked. It is as patient with the store as the ending itself.
func (l *Leased) callsToEnd(ctx context.Context, o *owned) (all []store.MadeCall, err error) {
	err = l.persist(ctx, o, math.MaxInt, func(ctx context.Context) (err error) {
		all, err = l.store.Calls(ctx, o.lease.ClaimID)
		return err
	}, func(context.Context) bool { return false })
	return all, err
}

// mayHaveEffect reports whether a call of the generation may have had an effect.
func mayHaveEffect(made []store.MadeCall, generation int) bool {
	return slices.ContainsFunc(callsOf(made, generation), func(one store.MadeCall) bool { return !one.Fate().Harmless() })
}

// callsOf are the calls of one generation.
func callsOf(made []store.MadeCall, generation int) (of []store.MadeCall) {
	for _, one := range made {
		if one.Generation == generation {
			of = append(of, one)
		}
	}
	return of
}

// Defaults of [ReconciliationConfig].
const (
	// DefaultReconcileEvery finds an outcome before most people ask for it.
	DefaultReconcileEvery = time.Minute
	// DefaultReconcileGrace gives callers time to retry by themselves first.
	DefaultReconcileGrace = 5 * time.Minute
	// DefaultReconcilePage lets a page of records and their answers fit in memory.
	DefaultReconcilePage = 100
)

// maxReconcilePage is the largest page that stores return.
const maxReconcilePage = 1000

// ReconciliationConfig is the configuration of a [Reconciliation].
type ReconciliationConfig struct {
	// Ask determines the outcome of an intent. Required.
	Ask Reconciler
	// Who is recorded as the author of each change, 1 to 255 bytes. Defaults to "reconciliation".
	Who string
	// Every is the pause between two passes. Defaults to a minute.
	Every time.Duration
	// Grace is how long after its lease expires a record is left alone. Defaults to 5 min.
	Grace time.Duration
	// Page is how many records are read at a time, from 1 to 1000. Defaults to 100.
	Page int
}

// Reconciliation resolves a leased consumer's unknown outcomes that are never retried, because the client
// is gone or the message was parked. Several may run concurrently; the first finding for a record wins.
//
// If the consumer has a [Config].Version, a message's record that is still in progress is left to that message. One that was
// parked as stale, or whose writes would follow a later version, is left to an operator.
type Reconciliation struct {
	leased *Leased
	store  store.Resolver
	config ReconciliationConfig
}

// NewReconciliation returns a reconciliation of l's records. The store of l must implement
// [store.Resolver], as all oncebox stores do.
func NewReconciliation(l *Leased, config ReconciliationConfig) (*Reconciliation, error) {
	if l == nil {
		return nil, errors.New("new reconciliation: leased consumer: missing")
	}
	var wrong []error
	if l.roles.resolver == nil {
		wrong = append(wrong, errors.New("store: can't resolve records: it lacks store.Resolver, which a wrapper must pass on"))
	}
	if config.Ask == nil {
		wrong = append(wrong, errors.New("Ask: missing"))
	}
	if config.Every < 0 || config.Grace < 0 {
		wrong = append(wrong, fmt.Errorf("Every, Grace: %v, %v: one is negative", config.Every, config.Grace))
	}
	if config.Page < 0 || config.Page > maxReconcilePage {
		wrong = append(wrong, fmt.Errorf("Page: %d is not from 1 to %d", config.Page, maxReconcilePage))
	}
	if len(config.Who) > store.MaxMessageTextBytes {
		wrong = append(wrong, fmt.Errorf("Who: %d bytes, want 1 to %d", len(config.Who), store.MaxMessageTextBytes))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, fmt.Errorf("new reconciliation: %w", err)
	}
	config.Who = cmp.Or(config.Who, "reconciliation")
	config.Every = cmp.Or(config.Every, DefaultReconcileEvery)
	config.Grace = cmp.Or(config.Grace, DefaultReconcileGrace)
	config.Page = cmp.Or(config.Page, DefaultReconcilePage)
	return &Reconciliation{l, l.roles.resolver, config}, nil
}

// Run polls for unresolved records until ctx is done, then returns nil. Failures are logged and retried in
// the next pass.
func (r *Reconciliation) Run(ctx context.Context) error {
	var outage logs.Outage
	logger := r.leased.config.Logger.With("consumer", r.leased.config.Name)
	for ctx.Err() == nil {
		_, err := r.Once(ctx)
		if ctx.Err() != nil {
			break
		}
		outage.Log(ctx, logger, err, "reconciliation fails, and goes on", "reconciliation works again")
		deadline.Sleep(ctx, r.config.Every)
	}
	return nil //nolint:nilerr // the end of ctx is how it stops
}

// Once makes one pass over the unresolved records and returns how many it resolved. An error for one record
// does not stop the pass.
func (r *Reconciliation) Once(ctx context.Context) (resolved int, err error) {
	var failed []error
	for skip := 0; ; {
		pending, err := r.store.Unresolved(ctx, r.leased.config.Name, r.config.Grace, skip, r.config.Page)
		if err != nil {
			return resolved, errors.Join(append(failed, err)...)
		}
		for _, one := range pending {
			done, err := r.resolve(ctx, one)
			if err != nil && !errors.Is(err, errStillUnknown) {
				failed = append(failed, fmt.Errorf("claim %s: %w", one.ClaimID, err))
			}
			if done {
				resolved++
			} else {
				skip++ // it stays in the list
			}
		}
		if len(pending) < r.config.Page {
			return resolved, errors.Join(failed...)
		}
	}
}

// resolve returns false if the outcome is still unknown or another process resolved it first. It converts a
// panic to an error, or one record could crash the process on every start.
func (r *Reconciliation) resolve(ctx context.Context, one store.Unresolved) (resolved bool, err error) {
	defer func() {
		if fault := recover(); fault != nil {
			resolved, err = false, panicked(fault)
		}
	}()
	if r.leased.mayHaveVersion(one.HeldRecord) && one.Record.Status == dedup.Processing || parked.IsSuperseded(one.Reason) {
		return false, nil
	}
	asking, cancel := context.WithTimeout(ctx, r.leased.config.HandlerTimeout)
	defer cancel()
	found, write, err := r.leased.find(asking, r.config.Ask,
		Pending{ClaimID: one.ClaimID, Key: one.Key, Generation: one.Record.Generation, Calls: one.Calls}, one.Namespace, one.Withheld())
	if err != nil || parked.IsRestored(one.Reason) && found.verb != store.ResolveCompleted { // see distrustsFinding
		return false, err
	}
	err = r.store.Resolve(ctx, store.Resolution{
		ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation,
		Verb: found.verb, Answer: r.leased.kept(ctx, found.answer, one.ClaimID),
		Retention: r.leased.config.Retention, Who: r.config.Who, Why: found.why,
	}, r.leased.unlessStale(ctx, one.HeldRecord, write))
	if errors.Is(err, dedup.ErrLeaseLost) {
		return false, nil
	}
	return err == nil, err
}
