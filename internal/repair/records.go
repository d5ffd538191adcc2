package repair

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/ending"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// Resolve ends the doubt about a record whose outcome is unknown. Its dead letters stay, and get another forecast. The store
// needs the roles Repairs and Resolver.
type Resolve struct {
	Order
	Claim dedup.ClaimID
	// Version is the record's LockVersion as the operator has seen it.
	Version int64
	// Verb is ResolveCompleted, ResolveFailed, ResolveReopened or ResolveRepeated.
	Verb store.Verb
	// WithoutResult completes a saga's command although its compensation then lacks the result.
	WithoutResult bool
}

// The refusals of [Resolve].
var (
	ErrOtherVersion  = errors.New("record has another version")
	ErrNotUnresolved = errors.New("record has an owner, waits for a delivery, or has a known outcome")
	ErrSuperseded    = errors.New(parked.Superseded)
)

// IsRecordRefusal reports whether an error of [Resolve] is due to the state of the record.
func IsRecordRefusal(err error) bool {
	return slices.ContainsFunc([]error{
		ErrOtherVersion, ErrNotUnresolved, ErrSuperseded, store.ErrNotRepeatable, store.ErrNoClaim, dedup.ErrLeaseLost,
	}, func(refusal error) bool { return errors.Is(err, refusal) })
}

// Word returns the name of the verb in the command.
func (a Resolve) Word() string {
	return map[store.Verb]string{
		store.ResolveCompleted: "complete", store.ResolveFailed: "fail", store.ResolveReopened: "release", store.ResolveRepeated: "repeat",
	}[a.Verb]
}

// Arguments implements [Action].
func (a Resolve) Arguments() []string {
	return commandLine{"records", a.Word(), a.Claim.String(), "--expect-version", strconv.FormatInt(a.Version, 10)}.on("--without-result", a.WithoutResult)
}

// Plan returns the record, also with a refusal: [ErrOtherVersion], [ErrNotUnresolved], [ErrNeedsResult], or an error of [MayRepeat].
// Other errors are the store's, such as [store.ErrNoClaim].
func (a Resolve) Plan(ctx context.Context, st *roles.Store) (store.RecordState, error) {
	if err := cmp.Or(needRole(st.Repairs), needRole(st.Resolver)); err != nil {
		return store.RecordState{}, err
	}
	record, err := st.Repairs.FindRecord(ctx, a.Claim)
	if err != nil {
		return record, err
	}
	if err = a.check(record); err != nil || a.Verb != store.ResolveCompleted || a.WithoutResult {
		return record, err
	}
	if _, cannot := MayRepeat(record); cannot == nil {
		if is, err := ending.IsToBeUndone(ctx, st, record); is || err != nil {
			return record, cmp.Or(err, ErrNeedsResult)
		}
	}
	return record, nil
}

// ErrNeedsResult refuses to complete a command that its handler can still finish.
var ErrNeedsResult = errors.New("this is a command whose saga has turned back, and its compensation needs the result: let its handler finish it, " +
	"with `oncebox reconcile --finish` or `oncebox records repeat`. If you have booked it by hand, use `oncebox records complete --without-result`, and make the refund yourself")

func (a Resolve) check(one store.RecordState) (err error) {
	switch {
	case one.Record.LockVersion != a.Version:
		return ErrOtherVersion
	case !one.Record.Unresolved(one.Now, 0):
		return ErrNotUnresolved
	case a.Verb == store.ResolveRepeated:
		_, err = MayRepeat(one)
	}
	return err
}

// Do stores the decision. answered means that the record is of a saga's command, and that the saga gets its answer.
// Errors are those of Plan, or [dedup.ErrLeaseLost] if the record changes meanwhile.
func (a Resolve) Do(ctx context.Context, st *roles.Store) (answered bool, err error) {
	record, err := a.Plan(ctx, st)
	if err != nil {
		return false, err
	}
	return ending.Resolve(ctx, st, record, ending.Decision(record, a.Verb, a.Who, a.Why))
}

// MayRepeat returns until when an intent can run again with the same provider keys; zero if no end is known. Errors:
// [ErrSuperseded], since its consumer would only park it again, and [store.ErrNotRepeatable].
func MayRepeat(one store.RecordState) (until time.Time, err error) {
	if parked.IsSuperseded(one.Reason) {
		return until, ErrSuperseded
	}
	return one.Repeatable()
}

// CallCounts counts the calls of a record's current generation to providers.
type CallCounts struct{ Made, Succeeded, Unanswered int }

// Denies returns the calls that speak against the decision: none unless it says that the intent had no effect.
func (a Resolve) Denies(one store.RecordState) (calls CallCounts) {
	if a.Verb != store.ResolveFailed && a.Verb != store.ResolveReopened {
		return calls
	}
	for _, call := range one.Calls {
		if call.Generation != one.Record.Generation {
			continue
		}
		calls.Made++
		if !call.Fate().Settled() {
			calls.Unanswered++
		} else if !call.Fate().Harmless() {
			calls.Succeeded++
		}
	}
	return calls
}

// ForRecord returns the possible decisions, each a [Resolve]. A person must find out which premise is true. There are
// none unless the record's outcome is unknown.
func ForRecord(one store.RecordState) (choices []Advice) {
	add := func(premise Premise, verb store.Verb) {
		action := Resolve{Claim: one.ClaimID, Version: one.Record.LockVersion, Verb: verb}
		if action.check(one) == nil {
			choices = append(choices, Advice{premise, action})
		}
	}
	add(IfBookedByHand, store.ResolveCompleted)
	add(IfGivenUp, store.ResolveFailed)
	add(IfNoEffect, store.ResolveReopened)
	if IsUnbooked(one) {
		add(IfCauseFixed, store.ResolveRepeated)
	} else {
		add(IfOutcomeUnknown, store.ResolveRepeated)
	}
	return choices
}
