package erasure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/store"
)

// Outcome is what became of a piece of content.
type Outcome string

// The outcomes.
const (
	Erased      Outcome = "erased"
	Remains     Outcome = "remains"
	NotSearched Outcome = "unsearched"
	NearMatch   Outcome = "near"
)

// Finding is a piece of content that has the person, or may have.
type Finding struct {
	Outcome  Outcome
	Kind, ID string
	Fields   []string
	Stays    store.Stay // empty if the piece has changed meanwhile
	Cause    error      // why it was not searched; optional

	saga  string
	order *store.ErasureOrder // nil unless it is to be erased
}

// MaxListed bounds the findings of each outcome that are kept. All are counted.
const MaxListed = 1000

// tally is the findings of an erasure, or of one place.
type tally struct {
	counts    map[Outcome]int64
	listed    []Finding
	published int64 // of those that remain or are unsearched
}

func (t *tally) add(one Finding) {
	if t.counts == nil {
		t.counts = make(map[Outcome]int64)
	}
	if t.counts[one.Outcome]++; t.counts[one.Outcome] <= MaxListed {
		one.order = nil
		t.listed = append(t.listed, one)
	}
	if one.Stays == store.StaysPublished && (one.Outcome == Remains || one.Outcome == NotSearched) {
		t.published++
	}
}

func (t *tally) join(other tally) {
	for _, one := range other.listed {
		t.add(one)
		other.counts[one.Outcome]--
	}
	for result, unlisted := range other.counts {
		t.counts[result] += unlisted
	}
}

// Action is a [repair.Erase] with the person.
type Action struct {
	repair.Erase
	// Person has the identifiers. Required.
	Person *Person
}

// Result is what an [Action] has found and done.
type Result struct {
	Counts   map[Outcome]int64
	Findings []Finding
	// Published counts the published messages that were deleted, of all people.
	Published int64
	// Included has the IDs of Include that name something.
	Included map[string]bool
	// Restored is the store's [store.ErrRestored] if published messages stay until the outbox is reset.
	Restored error
	// Summary is the entry in the audit trail.
	Summary string
}

// erasure is one run under way.
type erasure struct {
	Action
	store store.Erasing
	keys  store.AEAD
	dry   bool

	sagas    map[string]bool // that were erased, by ID
	included map[string]bool
	emptied  int64
	restored error
	tally
}

// noteTimeout bounds the entry of an erasure that was interrupted.
const noteTimeout = 10 * time.Second

// Plan only searches.
func (a Action) Plan(ctx context.Context, st *roles.Store) (*Result, error) {
	return a.perform(ctx, st, true)
}

// Do erases the person, and records that in the audit trail. If the store fails, Do still records and returns what it has done so far.
// The result is nil if [repair.Erase.Check] refuses.
func (a Action) Do(ctx context.Context, st *roles.Store) (*Result, error) {
	return a.perform(ctx, st, false)
}

func (a Action) perform(ctx context.Context, st *roles.Store, dry bool) (*Result, error) {
	if err := a.Check(ctx, st, dry); err != nil {
		return nil, err
	}
	a.Who, a.Why, a.Wait = a.Person.without(a.Who), a.Person.without(a.Why), cmp.Or(a.Wait, repair.DefaultEraseWait)
	e := &erasure{Action: a, store: st.Erasing, keys: st.Bounds().Encryption, dry: dry}
	failed := e.run(ctx)
	summary := fmt.Sprintf("%d erased, %d remaining, %d unsearched, %d near", e.counts[Erased], e.counts[Remains], e.counts[NotSearched], e.counts[NearMatch])
	if failed != nil {
		summary += ", interrupted"
	}
	if !e.dry {
		noting, cancel := context.WithTimeout(context.WithoutCancel(ctx), noteTimeout)
		defer cancel()
		failed = errors.Join(failed, e.store.NoteErasure(noting, e.Who, e.Why, summary))
	}
	return &Result{Counts: e.counts, Findings: e.listed, Published: e.emptied, Included: e.included, Restored: e.restored, Summary: summary}, failed
}

func (e *erasure) run(ctx context.Context) error {
	e.sagas, e.included = make(map[string]bool), make(map[string]bool)
	places, err := e.store.Places(ctx)
	if err == nil {
		err = e.expire(ctx)
	}
	if err != nil {
		return err
	}
	end := time.Now().Add(e.Wait)
	for _, place := range places {
		found, err := e.through(ctx, place)
		for pause := firstPause; err == nil && found.published > 0 && !e.dry && time.Now().Before(end); pause *= 2 {
			found, err = e.again(ctx, place, min(pause, time.Until(end)))
		}
		if e.join(found); err != nil {
			return err
		}
	}
	return nil
}

// firstPause is about how long a relay takes to publish what is in flight.
const firstPause = 100 * time.Millisecond

// again searches a place whose published messages may be able to go after a pause.
func (e *erasure) again(ctx context.Context, place string, pause time.Duration) (tally, error) {
	if !deadline.Sleep(ctx, pause) {
		return tally{}, ctx.Err()
	}
	if err := e.expire(ctx); err != nil {
		return tally{}, err
	}
	return e.through(ctx, place)
}

// expire deletes all published messages that can go. Nothing needs them, so they are not searched.
func (e *erasure) expire(ctx context.Context) error {
	if e.dry {
		return nil
	}
	done, err := e.store.Expire(ctx, store.ExpiryOrder{Part: store.SweepPublished})
	e.emptied += done.Removed
	if errors.Is(err, store.ErrRestored) {
		e.restored = cmp.Or(e.restored, err)
		return nil
	}
	return err
}

func (e *erasure) openErrorTexts(content store.Content) {
	for i, field := range content.Fields {
		if field.Name == "reason" || field.Name == "last_error" {
			content.Fields[i].Value = []byte(parked.Opened(e.keys, string(field.Value)))
		}
	}
}

// through searches a place, and erases between its chunks.
func (e *erasure) through(ctx context.Context, place string) (found tally, err error) {
	for after, first := []string(nil), true; first || after != nil; first = false {
		var hits []Finding
		after, err = e.store.Search(ctx, place, after, func(one store.Content) {
			e.openErrorTexts(one)
			if hit, is := e.judge(place, one); is {
				hits = append(hits, hit)
			}
		})
		if err != nil {
			return found, err
		}
		for _, hit := range hits {
			if err := e.settle(ctx, &hit); err != nil {
				return found, err
			}
			found.add(hit)
		}
	}
	return found, nil
}

// verdicts returns the greatest verdict on the fields of a piece, and the fields that have it.
func (e *erasure) verdicts(one store.Content) (verdict Verdict, fields []store.ContentField) {
	theirs := e.sagas[one.Saga] // its data and errors are copied to its records and its log
	included := slices.Contains(e.Include, one.ID)
	if included {
		e.included[one.ID] = true
	}
	if one.Unreadable != nil {
		verdict = Unsearched
		if theirs || included {
			verdict = Found
		}
	}
	for _, field := range one.Fields {
		own := e.Person.Search(field.Value)
		if included && own != Absent || theirs && field.Name != "who" && !field.Needed {
			own = Found
		}
		if own > verdict {
			verdict, fields = own, nil
		}
		if own == verdict && own != Absent {
			fields = append(fields, field)
		}
	}
	return verdict, fields
}

// judge decides what to do with a piece. It keeps none of its content.
func (e *erasure) judge(place string, one store.Content) (hit Finding, is bool) {
	verdict, fields := e.verdicts(one)
	if verdict == Absent || e.dry && one.Stays == store.StaysPublished { // a run deletes those before it searches
		return hit, false
	}
	hit = Finding{Outcome: Remains, Kind: one.Kind, ID: one.ID, Stays: one.Stays, Cause: one.Unreadable}
	order, needed := store.ErasureOrder{Place: place, Key: one.Key, Fields: make(map[string]string), Who: e.Who, Why: e.Why}, false
	for _, field := range fields {
		if !slices.Contains(hit.Fields, field.Name) {
			hit.Fields = append(hit.Fields, field.Name)
		}
		if needed = needed || field.Needed; !field.Needed {
			order.Fields[field.Name] = e.redacted(field)
		}
	}
	switch {
	case verdict == Near:
		hit.Outcome = NearMatch
	case verdict == Unsearched:
		hit.Outcome = NotSearched
	case one.Stays == "" && needed:
		if hit.Stays = store.StaysNeeded; len(order.Fields) > 0 {
			hit.order = &order
		}
	case one.Stays == "", one.Stays == store.StaysUndelivered && e.Drop:
		hit.Outcome, hit.Stays, hit.order = Erased, "", &order
	}
	if one.Saga == one.ID {
		hit.saga = one.Saga
	}
	return hit, true
}

func (e *erasure) redacted(field store.ContentField) string {
	if field.Separator == "" {
		return ""
	}
	return e.Person.Redact(string(field.Value), field.Separator)
}

// settle carries out what judge has decided.
func (e *erasure) settle(ctx context.Context, hit *Finding) error {
	if hit.order == nil {
		return nil
	}
	if !e.dry {
		done, err := e.store.Erase(ctx, *hit.order)
		if !done {
			hit.Outcome = Remains
			return err
		}
	}
	if hit.saga != "" {
		e.sagas[hit.saga] = true
	}
	return nil
}
