package repair

import (
	"context"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Release lets the intents of dead letters run with their next delivery. It takes the place of [Redrive], under the same
// rule, on a store without an outbox, which needs the role Releasing. The letters stay, since each may be the only copy.
type Release struct {
	Order
	Letters
	// AsNew is as in [Redrive].
	AsNew bool
	// Sender, unless nil, also publishes the messages.
	Sender Sender
}

// Sender publishes the messages of letters without an outbox.
type Sender interface {
	// Prepare connects to the broker, and returns the function that publishes. now is the store's time.
	Prepare(ctx context.Context, letter store.StoredLetter, now time.Time) (send func() error, err error)
}

// Arguments implements [Action].
func (a Release) Arguments() []string {
	return a.addAsNewTo(commandLine{"dead", "release"}, a.AsNew).on("--send", a.Sender != nil)
}

// Do releases the letters. Refused ones are in the result; errors are those of the store and the sender.
func (a Release) Do(ctx context.Context, st *roles.Store) (LetterResult, error) {
	return changeLetters(ctx, st, a)
}

// Start implements [LetterAction].
func (a Release) Start(ctx context.Context, st *roles.Store, dry bool) (*LetterRun, error) {
	if err := needRole(st.Releasing); err != nil {
		return nil, err
	}
	run, err := a.start(ctx, st, a.Order, nil)
	if err != nil {
		return nil, err
	}
	run.change = func(ctx context.Context, i int) error {
		order := store.RedriveOrder{LetterOrder: run.orders[i], AsNew: a.AsNew, Dry: dry}
		if a.Sender == nil {
			return st.Releasing.ReleaseLetter(ctx, order)
		}
		return run.releaseAndSend(ctx, order, a.Sender)
	}
	return run, nil
}

// releaseAndSend releases nothing while the broker is out of reach. If it ends in between, it can be repeated.
func (r *LetterRun) releaseAndSend(ctx context.Context, order store.RedriveOrder, sender Sender) error {
	letter, err := r.store.Repairs.FindLetter(ctx, order.Letter)
	if err != nil {
		return err
	}
	if r.sentAsNew[letter.ClaimID] {
		return errSentAsNew
	}
	now, err := r.store.Clock.Now(ctx)
	if err != nil {
		return err
	}
	send, err := sender.Prepare(ctx, letter, now)
	if err != nil {
		return err
	}
	if err := r.store.Releasing.ReleaseLetter(ctx, order); err != nil {
		return err
	}
	if !order.Dry {
		if err := send(); err != nil {
			return fmt.Errorf("letter %s is released, but the broker has not confirmed its message: %w", dedup.ClaimID(order.Letter), err)
		}
	}
	if order.AsNew {
		r.sentAsNew.add(letter.ClaimID)
	}
	return nil
}

// runAgain returns the action that lets the intents of letters run again on a store: [Redrive] or [Release].
func runAgain(st *roles.Store, which Letters, asNew bool) LetterAction {
	if triage.Releases(st) {
		return Release{Letters: which, AsNew: asNew}
	}
	return Redrive{Letters: which, AsNew: asNew}
}
