// Package search answers "What happened to order 17?" from the key alone.
//
// A store has only digests of keys. So [Run] makes each key that a consumer's contract could make of the text, and looks these up.
// Where it can't make them all, or the store may have forgotten one, the answer says so: an operator who reads "never handled"
// may do the work by hand.
package search

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/contract"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// Answer is all that one database knows of a key. It holds no key.
type Answer struct {
	// Matches and Misses are sorted by their consumers. A consumer has both if a part of it could not be searched.
	Matches []Match
	Misses  []Miss
	// Typed means that a consumer takes its keys from the types of a service.
	Typed bool
}

// Match is an intent, a letter without a key, or an instance of a saga.
type Match struct {
	// Whose is the consumer or the saga. Type is that of the message, or empty if it is not known.
	Whose, Type string
	// Claim is that of the intent, or the instance. It is zero for a letter without a key, which is the only one in Story.
	Claim dedup.ClaimID
	Story triage.Story
	// Saga is nil unless it is an instance.
	Saga *store.Saga
}

// State says in a few words what has become of it.
func (m Match) State() string {
	if m.Saga != nil {
		return "Saga, " + triage.PlaceOf(m.Saga.SagaState)
	}
	return m.Story.State()
}

// Moments returns what has happened, oldest first.
func (m Match) Moments() []triage.Moment {
	if m.Saga == nil {
		return m.Story.Moments()
	}
	return []triage.Moment{
		{At: m.Saga.CreatedAt, What: "Saga " + m.Whose + " has started"},
		{At: m.Saga.ChangedAt, What: "Saga " + m.Whose + ": " + triage.PlaceOf(m.Saga.SagaState)},
	}
}

// Miss is a consumer or a saga in which something was not found.
type Miss struct {
	Whose string
	// Doubts say why that proves nothing. If there are none, the consumer has never handled the key.
	Doubts []string
}

// Never reports whether it is known that no consumer of the database has handled the key so far.
func (a Answer) Never() bool {
	return len(a.Matches) == 0 && len(a.Misses) > 0 && len(a.Doubtful()) == 0
}

// Absent names the consumers that are known not to have handled the key.
func (a Answer) Absent() (names []string) {
	for _, one := range a.Misses {
		if len(one.Doubts) == 0 {
			names = append(names, one.Whose)
		}
	}
	return names
}

// Doubtful returns the misses that prove nothing.
func (a Answer) Doubtful() []Miss {
	return slices.DeleteFunc(slices.Clone(a.Misses), func(one Miss) bool { return len(one.Doubts) == 0 })
}

// MayStillCome is for every answer without a match.
const MayStillCome = "A message that is still with its producer or the broker is handled when it comes, so have it sent rather than do its work by hand."

// place is a consumer or a saga, with all that is known of it.
type place struct {
	store.ConsumerState
	// terms are those of all its deployments, and empty for a saga.
	terms    []contract.Terms
	standing servicestate.Standing
	deferred store.Deferrals
}

// Run searches one consumer or saga, or all if that name is empty. The key's Scope is [dedup.Global], or a tenant. The store needs
// the roles of [triage.Stories], and Watched. A key that is not valid gives a [*dedup.KeyError].
func Run(ctx context.Context, st *roles.Store, key dedup.Key, consumer string) (answer Answer, err error) {
	if _, err := key.Canonical(); err != nil {
		return answer, err
	}
	s := searching{st: st, key: key, unread: mostRead}
	if s.contracts, err = triage.ContractsOf(ctx, st); err != nil {
		return answer, err
	}
	places, err := s.places(ctx)
	if err != nil {
		return answer, err
	}
	for _, one := range places {
		if consumer == "" || one.Name == consumer {
			if err := s.visit(ctx, one, &answer); err != nil {
				return answer, err
			}
		}
	}
	answer.Misses = slices.DeleteFunc(answer.Misses, func(miss Miss) bool { // it was found in the consumer's other mode
		return slices.ContainsFunc(answer.Matches, func(match Match) bool {
			return match.Whose == miss.Whose+observes || match.Whose+observes == miss.Whose
		})
	})
	restore, err := servicestate.LoadRestore(ctx, st)
	if lost := cmp.Or(restore.Noticed, restore.Until); !lost.IsZero() {
		for i := range answer.Misses {
			answer.Misses[i].Doubts = append(answer.Misses[i].Doubts, "a restore may have lost what was handled before "+instant(lost))
		}
	}
	return answer, err
}

func instant(at time.Time) string { return at.UTC().Format(time.RFC3339) }

// searching is one run.
type searching struct {
	st        *roles.Store
	key       dedup.Key
	contracts triage.Contracts
	now       time.Time
	unread    int // how many more letters may be read whole
}

// places returns the consumers and sagas, sorted by name. Jobs have no keys but their times.
func (s *searching) places(ctx context.Context) ([]*place, error) {
	deferrals, deferralsErr := triage.DeferralsOf(ctx, s.st) // first, since such a message may become a letter
	overview, overviewErr := s.st.Watched.Overview(ctx)
	reports, reportsErr := triage.ReportsOf(ctx, s.st, "", store.ReportsDistinct)
	standings, standingsErr := servicestate.LoadStandings(ctx, s.st)
	if err := cmp.Or(deferralsErr, overviewErr, reportsErr, standingsErr); err != nil {
		return nil, err
	}
	s.now = overview.Now
	all := make(map[store.Consumer]*place)
	of := func(one store.Consumer) *place {
		name := store.Consumer{Name: one.Name, Shadow: one.Shadow}
		if all[name] == nil {
			all[name] = &place{ConsumerState: store.ConsumerState{Consumer: name, Since: s.now}, standing: standings[one.Name]}
		}
		return all[name]
	}
	for _, one := range overview.Consumers {
		of(one.Consumer).ConsumerState = one
	}
	for name, signed := range s.contracts {
		for _, one := range signed.Deployments {
			own := of(store.Consumer{Name: name})
			own.terms = append(own.terms, one.Terms)
		}
	}
	for _, one := range deferrals {
		of(store.Consumer{Name: one.Consumer}).deferred = one
	}
	for _, one := range reports {
		own := of(one.Consumer)
		own.terms = append(own.terms, contract.Reported(one.Settings.Path, one.Settings.Topics, one.Settings.Types))
	}
	for _, one := range reports {
		if one.Settings.Job != nil || one.Settings.Front == "schedule" {
			delete(all, store.Consumer{Name: one.Consumer.Name})
		}
	}
	return slices.SortedFunc(maps.Values(all), func(a, b *place) int { return strings.Compare(a.label(), b.label()) }), nil
}

// observes follows the name of a consumer in observe mode, whose claims are separate.
const observes = " (observes)"

func (p *place) label() string {
	if p.Shadow {
		return p.Name + observes
	}
	return p.Name
}

// visit adds what one place has, or lacks.
func (s *searching) visit(ctx context.Context, at *place, to *Answer) error {
	plan := planFor(at.terms, s.key)
	to.Typed = to.Typed || plan.typed
	matches, err := s.intents(ctx, at, plan.keys)
	if err != nil {
		return err
	}
	if !plan.typed && !at.Shadow {
		instance, err := s.instance(ctx, at)
		if err != nil {
			return err
		}
		matches = append(matches, instance...)
	}
	letters, doubts, err := s.unkeyed(ctx, at, plan.fields)
	if err != nil {
		return err
	}
	matches, doubts = append(matches, letters...), append(plan.doubts, doubts...)
	if len(matches) == 0 {
		alike, err := s.alike(ctx, at)
		if err != nil {
			return err
		}
		doubts = slices.Concat(alike, plan.guesses, doubts, s.doubtsAbout(at))
	}
	if to.Matches = append(to.Matches, matches...); len(matches) == 0 || len(doubts) > 0 {
		to.Misses = append(to.Misses, Miss{at.label(), doubts})
	}
	return nil
}

// alike says whether the consumer has a key that is only written otherwise. That may be another intent, so it is no match.
func (s *searching) alike(ctx context.Context, at *place) (doubts []string, err error) {
	for _, text := range otherSpellings(s.key.ID) {
		other := s.key
		other.ID = text
		if found, err := s.intents(ctx, at, planFor(at.terms, other).keys); err != nil || len(found) > 0 {
			return []string{"it has a key that differs from this text only in letter case, quotes, accents, a # or zeros"}, err
		}
	}
	return nil, nil
}

// intents returns those of the keys of which the store has any trace.
func (s *searching) intents(ctx context.Context, at *place, keys []candidate) (matches []Match, err error) {
	claimOf := dedup.NewClaimID
	if at.Shadow {
		claimOf = dedup.NewShadowClaimID
	}
	var all []Match
	var claims []dedup.ClaimID
	for _, one := range keys {
		if claim, err := claimOf(at.Name, one.key); err == nil && !slices.Contains(claims, claim) { // no message had a key that is not valid
			all, claims = append(all, Match{Whose: at.label(), Type: one.typ, Claim: claim}), append(claims, claim)
		}
	}
	for _, one := range all {
		has, err := s.hasTrace(ctx, at, one.Claim)
		if has {
			one.Story, err = triage.StoryOf(ctx, s.st, one.Claim)
		}
		if err != nil {
			return nil, err
		}
		if len(one.Story.Moments()) > 0 {
			one.Story.Versioned = one.Story.Versioned && s.contracts.HasVersions(at.Name, one.Type)
			matches = append(matches, one)
		}
	}
	return matches, nil
}

// hasTrace is a cheaper [triage.StoryOf], for the many keys that no message had. It looks in the order in which a message moves.
func (s *searching) hasTrace(ctx context.Context, at *place, claim dedup.ClaimID) (bool, error) {
	if at.deferred.Messages > 0 {
		if deferred, err := triage.DeferredOf(ctx, s.st, claim); err != nil || len(deferred) > 0 {
			return err == nil, err
		}
	}
	known, err := s.st.Forecasting.Standings(ctx, []dedup.ClaimID{claim})
	if err != nil || known[0].Claim != nil || known[0].Record != nil {
		return err == nil, err
	}
	if at.Letters > 0 {
		if letters, err := s.st.LetterLister.ListLetters(ctx, store.LetterQuery{Consumer: at.Name, ClaimID: claim}, 1); err != nil || len(letters) > 0 {
			return err == nil, err
		}
	}
	entries, err := s.st.Auditing.Trail(ctx, store.TrailQuery{ClaimID: claim}, 1) // an operator may have deleted its claim
	return len(entries) > 0, err
}

// instance returns the instance that the key has started, if the place is a saga.
func (s *searching) instance(ctx context.Context, at *place) ([]Match, error) {
	id, invalid := dedup.NewSagaID(at.Name, s.key)
	if s.st.Sagas == nil || invalid != nil {
		return nil, nil //nolint:nilerr // no saga has a name that is not valid
	}
	found, err := s.st.Sagas.FindSaga(ctx, id)
	if errors.Is(err, store.ErrNoSaga) {
		return nil, nil
	}
	return []Match{{Whose: at.Name, Claim: id, Saga: &found}}, err
}

// doubtsAbout says why a consumer may have had the key, or will have it, although it has no trace of it.
func (s *searching) doubtsAbout(at *place) (doubts []string) {
	forgotten := at.Forgotten
	expired := s.now.Add(-at.Retention)
	if slices.ContainsFunc(at.terms, func(one contract.Terms) bool { return one.Leased }) && expired.After(at.Since) && expired.After(forgotten) {
		forgotten = expired // each record has an expiry of its own
	}
	if !forgotten.IsZero() {
		doubts = append(doubts, "it may have forgotten what it has handled before "+instant(forgotten))
	}
	switch unread := at.standing.UnreadAt(s.now); {
	case at.standing.At.IsZero():
	case at.standing.Paused:
		doubts = append(doubts, "it is paused, so the message may wait at the broker")
	case !at.standing.IsFresh(s.now):
		doubts = append(doubts, "no process is known to read for it, so the message may wait at the broker")
	case unread != nil && *unread > 0:
		doubts = append(doubts, "it had "+plural.Counted(*unread, "unread message")+" at "+instant(at.standing.At))
	}
	return doubts
}
