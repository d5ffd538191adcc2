package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Redrive sends dead letters again. A letter may be redriven if all of this holds:
//
//  1. Its forecast allows that. Standing.Prospect, in store/forecast.go, makes the forecast from the intent's claim or record.
//     A letter is sent if its run can't repeat an effect ([store.Prospect.Sent]). If the intent has taken effect, or may have,
//     it is sent only with AsNew ([store.Prospect.OnlyAsNew]). Any other stays: its intent is running, unresolved or
//     compensated, its key is another intent's, or the outbox refuses its message.
//  2. It has not changed since the operator looked; see [Letters]. No handler is working on its intent, and it can be decrypted.
//  3. No other letter of its intent was sent as new in this run.
//  4. A relay is alive, unless the letter goes through the database, or Anyway is set.
//  5. If it goes through the database, its consumer is not in observe mode, unless Anyway is set.
//
// The store checks 1 and 2 in the transaction of the redrive, by MayRedrive in store/internal/rules. This file checks the rest.
// [Reconcile] sends the letters that it has released as with Anyway.
type Redrive struct {
	Order
	Letters
	// To is the topic to publish to, or empty for each letter's own.
	To string
	// AsNew repeats an effect that is there: a customer may be charged twice.
	AsNew bool
	// Anyway leaves the messages in the outbox until a relay starts, or deferred until their consumer enforces.
	Anyway bool
}

// Arguments implements [Action].
func (a Redrive) Arguments() []string {
	return a.addAsNewTo(commandLine{"dead", "redrive"}, a.AsNew).text("--to", a.To).on("--anyway", a.Anyway)
}

// Do redrives the letters. Refused ones are in the result. Errors: [NoRelayError], [ErrRelayUnknown], or the store's.
func (a Redrive) Do(ctx context.Context, st *roles.Store) (LetterResult, error) {
	return changeLetters(ctx, st, a)
}

// Start implements [LetterAction], with the errors of Do.
func (a Redrive) Start(ctx context.Context, st *roles.Store, dry bool) (*LetterRun, error) {
	run, err := a.start(ctx, st, a.Order, nil)
	if err != nil {
		return nil, err
	}
	run.change = func(ctx context.Context, i int) error {
		return run.redrive(ctx, i, store.RedriveOrder{LetterOrder: run.orders[i], Topic: a.To, AsNew: a.AsNew, Dry: dry})
	}
	if a.Anyway {
		return run, nil
	}
	if run.contracts, err = triage.ContractsOf(ctx, st); dry || err != nil {
		return run, err
	}
	return run, run.checkRelay(ctx, a.To)
}

// redrive sends letter i. [Book] and [Resend] send by it too.
func (r *LetterRun) redrive(ctx context.Context, i int, order store.RedriveOrder) error {
	one, err := r.forecast(ctx, i)
	if err != nil {
		return err
	}
	if r.sentAsNew[one.Letter.ClaimID] {
		return errSentAsNew
	}
	if !IsPublished(one, order.Topic) && r.contracts[one.Letter.Consumer.Name].OnlyObserves(time.Now()) {
		return errObserves
	}
	if err := r.prepareReaders(ctx); err != nil {
		return err
	}
	if one.Letter.Class == dedup.ClassInvalidKey && !order.Dry {
		if err := r.spareClaims(ctx, one.Letter.Consumer.Name); err != nil {
			return err
		}
	}
	order.KeptBefore = r.longestKept
	kept, err := r.store.Repairs.Redrive(ctx, order)
	if err != nil {
		return err
	}
	if order.AsNew {
		r.sentAsNew.add(one.Letter.ClaimID)
	}
	if kept > 0 {
		r.longestKept = max(r.longestKept, kept)
		r.Result.Kept++
	}
	if !IsPublished(one, order.Topic) {
		r.Result.Direct++
	} else if r.Result.Readers != nil {
		r.Result.Readers.add(ctx, one, order.Topic)
	}
	return nil
}

// spareClaims keeps a sweeper from a consumer until a message without a key has run. Its letter has kept the claims of which it may be a copy.
func (r *LetterRun) spareClaims(ctx context.Context, consumer string) error {
	const lasts = time.Hour
	if r.store.Lifecycle == nil || time.Until(r.spared[consumer]) > lasts/2 {
		return nil
	}
	r.spared[consumer] = time.Now().Add(lasts)
	_, err := servicestate.ChangeLifecycle(ctx, r.store, func(s servicestate.Lifecycle) { s.Spare(consumer, r.spared[consumer]) })
	return servicestate.UnlessUnprepared(err)
}

// An intent that has run as new soon looks as it did before, and would run once more for each of its letters.
var errSentAsNew = fmt.Errorf("%w: another of its letters is sent as new; drop this one", store.ErrClaimTaken)

var errObserves = errors.New("its consumer is in observe mode, which runs no redriven message: enforce again first")

type intentSet map[dedup.ClaimID]bool

// add ignores the zero ID: letters without a claim are not of one intent.
func (s intentSet) add(id dedup.ClaimID) {
	if !id.IsZero() {
		s[id] = true
	}
}

// IsPublished reports whether a redrive to a topic, or with "" to the letter's own, goes through the outbox. Otherwise the
// letter reaches only its own consumer, through the database.
func IsPublished(one store.Forecast, to string) bool {
	return !one.Direct || !store.RedriveOrder{Topic: to}.ToOwnTopic(one.Letter)
}

// NoRelayError refuses an action whose messages no relay would publish.
type NoRelayError struct {
	// Lapse is set if scheduled calls of a function used to do a relay's work.
	Lapse triage.Lapse
}

func (e NoRelayError) Error() string {
	return fmt.Sprintf("no relay is alive%s, so nothing would be sent", e.Lapse)
}

// ErrRelayUnknown refuses such an action on a store that can't tell.
var ErrRelayUnknown = errors.New("it is unknown whether a relay is alive: the store lacks the role store.Operator")

// checkRelay refuses a run that would publish a letter while no relay is known to be alive.
func (r *LetterRun) checkRelay(ctx context.Context, to string) error {
	_, refusal, err := findRelay(ctx, r.store)
	if err != nil || refusal == nil {
		return err
	}
	for i := range r.Len() {
		one, err := r.forecast(ctx, i)
		switch {
		case errors.Is(err, store.ErrNoLetter):
		case err != nil:
			return err
		case IsPublished(one, to):
			return refusal
		}
	}
	return nil
}

// findRelay returns the state of the outbox and, unless a relay is alive, the refusal for an action that needs one.
func findRelay(ctx context.Context, st *roles.Store) (state store.OutboxState, refusal, err error) {
	if st.Operator == nil {
		return state, ErrRelayUnknown, nil
	}
	state, lapse, err := triage.OutboxOf(ctx, st)
	if state.Relays == 0 {
		refusal = NoRelayError{lapse}
	}
	return state, refusal, err
}
