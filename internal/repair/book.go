package repair

import (
	"context"
	"errors"
	"fmt"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Book repeats the records of calls that went through and were not booked, and redrives their letters. The handler runs
// with the same provider keys. A selection takes only such letters. The store also needs the role Resolver.
type Book struct {
	Order
	Letters
	// Anyway is as in [Redrive].
	Anyway bool
	// Unknown also takes named letters whose records [MayFinish]. The command has no such flag, since it has [Reconcile].
	Unknown bool
}

// Arguments implements [Action]. The command takes no Limit.
func (a Book) Arguments() []string {
	return a.addTo(commandLine{"dead", "book"}).on("--anyway", a.Anyway)
}

// Do sends the letters to be booked, with the result and the errors of [Redrive.Do].
func (a Book) Do(ctx context.Context, st *roles.Store) (LetterResult, error) {
	return changeLetters(ctx, st, a)
}

// Start implements [LetterAction].
func (a Book) Start(ctx context.Context, st *roles.Store, dry bool) (*LetterRun, error) {
	run, err := a.start(ctx, st, a.Order, func(one store.Forecast) bool {
		return parked.IsUnbooked(one.Letter.Reason) && one.Prospect != store.AlreadyDone
	})
	if err != nil {
		return nil, err
	}
	run.change = func(ctx context.Context, i int) error {
		order := run.orders[i]
		order.Expect = store.RunsWithSameKeys // once its record is repeated
		if err := a.repeatRecord(ctx, st, order, dry); err != nil || dry {
			return err
		}
		return run.redrive(ctx, i, store.RedriveOrder{LetterOrder: order})
	}
	if dry || a.Anyway {
		return run, nil
	}
	return run, run.checkRelay(ctx, "")
}

// repeatRecord lets the record of a letter run again with the same keys, unless an interrupted run has done that.
func (a Book) repeatRecord(ctx context.Context, st *roles.Store, order store.LetterOrder, dry bool) error {
	letter, err := st.Repairs.FindLetter(ctx, order.Letter)
	if err != nil {
		return err
	}
	if err := order.Holds(letter, order.Expect); err != nil {
		return err
	}
	one, err := st.Repairs.FindRecord(ctx, letter.ClaimID)
	if err != nil && !errors.Is(err, store.ErrNoClaim) {
		return err
	}
	repeated := one.Record.Status == dedup.Processing && one.Record.Released && one.Reason == store.Repeated
	waits := parked.IsUnbooked(letter.Reason) && (repeated || IsUnbooked(one))
	if !waits && (!a.Unknown || !MayFinish(one)) {
		return notBookedError("it does not wait to be booked; see `" + Name(ShowLetter{}) + "`")
	}
	if _, err := MayRepeat(one); err != nil {
		return notBookedError(fmt.Sprintf("%v; book it by hand, then complete record %s", err, one.ClaimID))
	}
	if repeated || dry {
		return nil
	}
	_, err = Resolve{Order: a.Order, Claim: one.ClaimID, Version: one.Record.LockVersion, Verb: store.ResolveRepeated}.Do(ctx, st)
	if IsRecordRefusal(err) {
		return store.ErrChanged
	}
	return err
}

// IsUnbooked reports whether a record's handler has succeeded, and its writes are missing.
func IsUnbooked(one store.RecordState) bool {
	return one.Record.Unresolved(one.Now, 0) && parked.IsUnbooked(one.Reason)
}

// MayFinish reports whether a run with the same keys would settle a record whose outcome is unknown: it has a call in doubt or done, and the
// provider still knows that.
func MayFinish(one store.RecordState) bool {
	_, err := MayRepeat(one)
	calls := Resolve{Verb: store.ResolveFailed}.Denies(one)
	return err == nil && one.Record.Unresolved(one.Now, 0) && calls.Succeeded+calls.Unanswered > 0 && !parked.IsFinal(one.Reason) && !parked.IsRestored(one.Reason)
}

// CanBook reports whether [Book] works on a store, which must be able to redrive.
func CanBook(st *roles.Store) bool { return !triage.Releases(st) }

// notBookedError refuses one letter.
type notBookedError string

func (e notBookedError) Error() string { return string(e) }
func (notBookedError) Unwrap() error   { return store.ErrClaimTaken }
