package repair

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Letters says which dead letters an action is for. Only [Book] takes the zero value, for all that wait for it.
type Letters struct {
	// IDs names letters, in the order in which they are changed. Without IDs, Selection finds them, oldest first.
	IDs [][16]byte
	// Selection's Prospect and Until also refuse a letter that has changed since the operator looked.
	Selection triage.Selection
	// Limit is the largest number of letters, or 0 for no limit.
	Limit int

	seen []store.Forecast // nil unless AsSeen
}

// AsSeen returns just these letters, which may be none, in their order. Each is changed only if it has not failed again,
// and still has its Prospect unless that is empty. The command's arguments can only name them.
func AsSeen(letters []store.Forecast) Letters {
	which := Letters{seen: make([]store.Forecast, len(letters))}
	for i, one := range letters {
		one.Letter.Reason = "" // a run may be kept for long
		which.seen[i], which.IDs = one, append(which.IDs, one.Letter.ID)
	}
	return which
}

func (l Letters) addTo(line commandLine) commandLine {
	for _, id := range l.IDs {
		line = append(line, dedup.ClaimID(id).String())
	}
	line = append(line, l.Selection.Flags()...)
	if l.Limit > 0 {
		line = line.text("--limit", strconv.Itoa(l.Limit))
	}
	return line
}

// addAsNewTo also adds --as-new, where a long selection does not hide it.
func (l Letters) addAsNewTo(line commandLine, asNew bool) commandLine {
	if len(l.Selection.Flags()) > 0 {
		return l.addTo(line.on("--as-new", asNew))
	}
	return l.addTo(line).on("--as-new", asNew)
}

// start returns a run without its change. wanted, unless nil, narrows a selection. All letters are found before any is
// changed, so that one that fails again is not taken twice.
func (l Letters) start(ctx context.Context, st *roles.Store, by Order, wanted func(store.Forecast) bool) (run *LetterRun, err error) {
	if err := cmp.Or(needRole(st.Repairs), needRole(st.Forecasting)); err != nil {
		return nil, err
	}
	run = &LetterRun{store: st, seen: l.seen, sentAsNew: make(intentSet), spared: make(map[string]time.Time)}
	add := func(id [16]byte, expect store.Prospect, until time.Time) {
		if l.Limit == 0 || run.Len() < l.Limit {
			run.orders = append(run.orders, store.LetterOrder{Letter: id, Who: by.Who, Why: by.Why, Expect: expect, Until: until})
		}
	}
	if l.seen != nil {
		for _, one := range l.seen {
			add(one.Letter.ID, one.Prospect, one.Letter.LastAt)
		}
		return run, nil
	}
	if len(l.IDs) == 0 && len(l.Selection.Flags()) == 0 && wanted == nil {
		return nil, errors.New("no letter is named or selected")
	}
	ids := l.IDs
	if len(ids) == 0 {
		if ids, err = oldestFirst(ctx, st, l.Selection, wanted); err != nil {
			return nil, err
		}
	}
	for _, id := range ids {
		add(id, l.Selection.Prospect, l.Selection.Until)
	}
	return run, nil
}

func oldestFirst(ctx context.Context, st *roles.Store, which triage.Selection, wanted func(store.Forecast) bool) (ids [][16]byte, err error) {
	var all []store.Forecast
	err = which.Each(ctx, st, math.MaxInt, func(one store.Forecast) {
		if wanted == nil || wanted(one) { // without its texts, since there may be a million
			all = append(all, store.Forecast{Letter: store.StoredLetter{ID: one.Letter.ID, FirstAt: one.Letter.FirstAt}, FailedBefore: one.FailedBefore})
		}
	})
	slices.Reverse(all)
	triage.SortForRedrive(all)
	for _, one := range all {
		ids = append(ids, one.Letter.ID)
	}
	return ids, err
}

// LetterAction is an action on dead letters. The store needs the roles Repairs and Forecasting.
type LetterAction interface {
	Action
	// Start finds the letters and changes nothing, so that the caller can set the pace. If dry is set, the steps only check.
	Start(ctx context.Context, st *roles.Store, dry bool) (*LetterRun, error)
}

// LetterRun changes letters one by one, each in a transaction of its own. It is not safe for concurrent use.
type LetterRun struct {
	// Result counts the steps so far.
	Result LetterResult
	// KeyOf, if the caller sets it, finds the key by which other consumers know a letter's message.
	KeyOf func(store.StoredLetter) (dedup.Key, bool)

	store  *roles.Store
	orders []store.LetterOrder
	seen   []store.Forecast // nil, or one for each order
	change func(ctx context.Context, i int) error

	contracts   triage.Contracts // nil unless a redrive checks them
	sentAsNew   intentSet
	longestKept time.Duration
	spared      map[string]time.Time // until when, by consumer
}

// LetterResult is what became of letters.
type LetterResult struct {
	// Done counts those that were changed. Of these, Kept are delayed so that the broker does not drop them as duplicates,
	// and Direct go through the database. Gone counts those that another operator has handled.
	Done, Kept, Direct, Gone int
	Refused                  []RefusedLetter
	// Readers is nil unless the run redrives, and has a KeyOf.
	Readers *ReaderCounts
}

// RefusedLetter is a letter that stays, with the reason.
type RefusedLetter struct {
	ID  [16]byte
	Err error
}

// Len returns the number of steps.
func (r *LetterRun) Len() int { return len(r.orders) }

// Step changes letter i, from 0 to Len. After an error, go on only if it [IsRefusal].
func (r *LetterRun) Step(ctx context.Context, i int) error {
	err := r.change(ctx, i)
	switch {
	case err == nil:
		r.Result.Done++
	case errors.Is(err, store.ErrNoLetter):
		r.Result.Gone++
	case IsRefusal(err):
		r.Result.Refused = append(r.Result.Refused, RefusedLetter{r.orders[i].Letter, err})
	}
	return err
}

func (r *LetterRun) allSteps(ctx context.Context) error {
	for i := range r.Len() {
		if err := r.Step(ctx, i); err != nil && !IsRefusal(err) {
			return err
		}
	}
	return nil
}

// forecast returns that of letter i: as the operator has seen it, or else as it is now, with the whole letter.
func (r *LetterRun) forecast(ctx context.Context, i int) (store.Forecast, error) {
	if r.seen != nil {
		return r.seen[i], nil
	}
	letter, err := r.store.Repairs.FindLetter(ctx, r.orders[i].Letter)
	if err != nil {
		return store.Forecast{}, err
	}
	forecasts, err := r.store.Forecasting.Forecast(ctx, []store.StoredLetter{letter})
	if err != nil {
		return store.Forecast{}, err
	}
	forecasts[0].Letter = letter
	return forecasts[0], nil
}

func changeLetters(ctx context.Context, st *roles.Store, action LetterAction) (LetterResult, error) {
	run, err := action.Start(ctx, st, false)
	if err != nil {
		return LetterResult{}, err
	}
	err = run.allSteps(ctx)
	return run.Result, err
}
