package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/logs"
	"github.com/oncebox/oncebox/store"
)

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
		_ = hold(ctx, r.config.Every)
	}
	return nil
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
	asking, cancel := context.WithTimeout(ctx, r.leased.config.HandlerTimeout)
	defer cancel()
	found, write, err := r.leased.find(asking, r.config.Ask,
		Pending{ClaimID: one.ClaimID, Key: one.Key, Generation: one.Record.Generation, Calls: one.Calls}, one.Namespace, one.Withheld())
	if err != nil {
		return false, err
	}
	err = r.store.Resolve(ctx, store.Resolution{
		ClaimID: one.ClaimID, Seen: one.Record.LockVersion, Generation: one.Record.Generation,
		Verb: found.verb, Answer: r.leased.kept(ctx, found.answer, one.ClaimID),
		Retention: r.leased.config.Retention, Who: r.config.Who, Why: found.why,
	}, write)
	if errors.Is(err, dedup.ErrLeaseLost) {
		return false, nil
	}
	return err == nil, err
}
