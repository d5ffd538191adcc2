package triage

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

// Stories is the part of a store that [StoryOf] reads.
type Stories interface {
	Letters
	store.RecordLister
	store.Auditing
}

// Story is all that is stored about one intent.
type Story struct {
	// Standing holds the claim, if the consumer is transactional.
	Standing store.Standing
	// Record is its record with the calls and the saga; nil for none.
	Record *store.RecordState
	// Letters and Trail are the newest 100 dead letters and audit trail entries.
	Letters []store.Forecast
	Trail   []store.TrailEntry
	// Deferred are its messages that wait in the store, or hold their key there.
	Deferred []store.DeferredState
	// Versioned means that its consumer has a type with versions. A stale message then leaves the same trace as one that was handled.
	Versioned bool
}

// StoryOf returns the story of a claim; one without moments if nothing is stored.
func StoryOf(ctx context.Context, st *roles.Store, claim dedup.ClaimID) (story Story, err error) {
	const most = 100
	if claim.IsZero() { // which would select all
		return story, nil
	}
	standings, err := st.Forecasting.Standings(ctx, []dedup.ClaimID{claim})
	if err != nil {
		return story, err
	}
	story.Standing = standings[0]
	switch record, err := st.RecordLister.FindRecord(ctx, claim); {
	case err == nil:
		story.Record = &record
	case !errors.Is(err, store.ErrNoClaim):
		return story, err
	}
	letters, err := st.LetterLister.ListLetters(ctx, store.LetterQuery{ClaimID: claim}, most)
	if err == nil && len(letters) > 0 {
		story.Letters, err = st.Forecasting.Forecast(ctx, letters)
	}
	if err == nil {
		story.Trail, err = st.Auditing.Trail(ctx, store.TrailQuery{ClaimID: claim}, most)
	}
	if err == nil {
		story.Deferred, err = DeferredOf(ctx, st, claim)
	}
	if err == nil && ResultOf(story.Standing) == TookEffect {
		var contracts Contracts
		contracts, err = ContractsOf(ctx, st)
		story.Versioned = contracts.HasVersions(story.consumer(), "")
	}
	return story, err
}

// consumer returns that of its claim or record, or "".
func (s Story) consumer() string {
	switch {
	case s.Standing.Claim != nil:
		return s.Standing.Claim.Consumer
	case s.Record != nil:
		return s.Record.Consumer.Name
	}
	return ""
}

// orStale follows the word handled. A message whose handler has called a provider was not skipped.
func (s Story) orStale() string {
	if s.Versioned && (s.Record == nil || len(s.Record.Calls) == 0) {
		return ", or skipped as stale"
	}
	return ""
}

// State says in a few words what has become of the intent.
func (s Story) State() string {
	switch held, result := s.Standing.Record, ResultOf(s.Standing); {
	case held != nil && held.Record.Unresolved(held.Now, 0):
		return "Outcome unknown: it may have taken effect"
	case result == TookEffect:
		return "It was handled" + s.orStale()
	case len(s.Letters) > 0 && (held == nil || result == CameBack):
		return "It is a dead letter"
	case result == CameBack:
		return "It has failed"
	case len(s.Deferred) > 0 && (held == nil || held.Record.Released):
		return "It is deferred"
	case held == nil && slices.ContainsFunc(s.Trail, func(one store.TrailEntry) bool { return one.Verb == store.VerbForget }):
		return "An operator has made the consumer forget it, so its next delivery runs"
	case held == nil:
		return "Only the trail knows of it"
	case held.Record.Released:
		return "It runs with its next delivery"
	}
	return "It is in progress"
}

// Moment is one event in a [Story].
type Moment struct {
	// At is the event's time. What describes it, without a key, payload or full error text.
	At   time.Time
	What string
}

// Moments returns the story's events, oldest first.
func (s Story) Moments() (moments []Moment) {
	add := func(at time.Time, format string, args ...any) {
		moments = append(moments, Moment{at, fmt.Sprintf(format, args...)})
	}
	switch claim := s.Standing.Claim; {
	case claim == nil:
	case claim.Undone:
		add(claim.At, "Failed at %s, and compensated since", claim.Consumer)
	case claim.Failed:
		add(claim.At, "Failed at %s", claim.Consumer)
	default:
		add(claim.At, "Handled by %s%s", claim.Consumer, s.orStale())
	}
	if found := s.Record; found != nil {
		add(found.CreatedAt, "Begun by %s", found.Consumer.Name)
		if !found.Saga.IsZero() {
			add(found.CreatedAt, "A step of saga %s", found.Saga)
		}
		for _, call := range found.Calls {
			add(call.FirstAt, "Called %s: %s, %d×, outcome %s", call.Provider, mask.Addresses(call.Operation), call.Times, call.Fate())
		}
		switch record := found.Record; {
		case record.Status == dedup.Completed:
			add(record.CompletedAt, "Handled by %s%s", found.Consumer.Name, s.orStale())
		case record.Failure == dedup.ClassIndeterminate:
			add(record.CompletedAt, "Its outcome is unknown")
		case record.Status == dedup.Failed && len(s.Letters) == 0 && found.Reason != "":
			add(record.CompletedAt, "Failed: %s", Pattern(found.Reason))
		case record.Status == dedup.Failed:
			add(record.CompletedAt, "Failed")
		case record.Released:
			add(record.LockedUntil, "Waits for its next delivery")
		case record.Unresolved(found.Now, 0):
			add(record.LockedUntil, "Its process has gone silent, and its outcome is unknown")
		default:
			add(found.Now, "In progress")
		}
	}
	for _, one := range slices.Backward(s.Letters) {
		add(one.Letter.FirstAt, "Dead letter: %s", CauseOf(one.Letter))
	}
	for _, one := range s.Deferred {
		at := one.At
		if one.HeldBy != [16]byte{} && one.Ahead == 0 { // it may have been deferred long before it became a letter
			at = one.Now
		}
		add(at, "%s", deferredAs(one))
	}
	for _, entry := range slices.Backward(s.Trail) {
		add(entry.At, "%s by %s: %s", entry.Verb, entry.Who, entry.Why)
	}
	slices.SortStableFunc(moments, func(a, b Moment) int { return a.At.Compare(b.At) })
	return moments
}
