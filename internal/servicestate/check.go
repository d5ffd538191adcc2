package servicestate

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
)

// All processes share the check of a new incarnation, which ends with one of three verdicts: nothing is lost, a loss is proven, or a
// sign of one can't be refuted. Package restore has the argument.

const (
	// AnswerWithin is the time in which each process that runs finds a new incarnation, also one that the store does not know.
	AnswerWithin = 5 * time.Second
	// silentAfter is when a process that has not answered counts as dead.
	silentAfter = 4 * AnswerWithin
	// rereadWithin is how long consumers get to read their last messages again.
	rereadWithin = 2 * time.Minute
)

// Check is the state of a check that has no verdict yet.
//
// Invariant: it is stored in JSON.
type Check struct {
	// Home is the new incarnation's, and Noticed when the first process has found it.
	Home    string    `json:"home"`
	Noticed time.Time `json:"noticed"`
	// Answered is when the latest has.
	Answered time.Time `json:"answered"`
	// Doubt is a sign that only the answers of all processes can refute, or empty.
	Doubt string `json:"doubt,omitempty"`
	// Witnessed means that a process of the last vouched incarnation has found its commits. Silent are those that have not answered.
	Witnessed bool     `json:"witnessed,omitempty"`
	Silent    []string `json:"silent,omitempty"`
	// Rereading are the consumers that have not yet read their last messages again.
	Rereading []string `json:"rereading,omitempty"`
}

// IsOpen reports whether c is not the zero Check.
func (c Check) IsOpen() bool { return c.Home != "" }

// Answer is what a process knows when it meets an incarnation.
type Answer struct {
	Process string
	// Used has the IDs of the incarnations on which it has run.
	Used []string
	// LacksCommit means that one of its commits is missing, and IsUnsure that it can't look for all.
	LacksCommit, IsUnsure bool
	// Restored is the latest [Restore].Until that it has seen.
	Restored time.Time
	// Rereads are its consumers on a log.
	Rereads []string
}

// AnswerCheck opens the check of an incarnation, unless that is open or over, and enters the answer of a process. hasProven means that the
// answer has begun a restore. now is by the store's clock.
func AnswerCheck(ctx context.Context, st *roles.Store, on Incarnation, answer Answer, now time.Time) (state Restore, hasProven bool, err error) {
	state, _, err = restoreRecord.Change(ctx, on.Pin(st), func(s *Restore) error {
		vouched := s.Vouched().ID()
		isNew := vouched != on.ID() && vouched != ""
		if isNew && ParseHome(s.Check.Home).ID() != on.ID() {
			if err := s.openCheck(ctx, st, on, now); err != nil {
				return err
			}
		}
		if isNew {
			s.Check.Witnessed = s.Check.Witnessed || slices.Contains(answer.Used, vouched)
			s.Check.Silent = slices.DeleteFunc(s.Check.Silent, func(process string) bool { return process == answer.Process && !answer.IsUnsure })
			s.Check.Rereading, s.Check.Answered = union(s.Check.Rereading, answer.Rereads), now.UTC()
		}
		hasProven = (answer.LacksCommit || s.Until.Before(answer.Restored)) && s.lose(on, now)
		return nil
	})
	return state, hasProven && err == nil, err
}

// openCheck takes over the doubts of an earlier check that has no verdict.
func (s *Restore) openCheck(ctx context.Context, st *roles.Store, on Incarnation, now time.Time) error {
	listed, _, noList := processesRecord.Read(ctx, st)
	facts, noFacts := LoadStandings(ctx, st)
	earlier, former := s.Check, ParseHome(s.Check.Home)
	if !earlier.IsOpen() {
		former = s.Vouched()
		s.Alive, _ = lastLife(ctx, st)
	}
	s.Checking = time.Now().Add(silentAfter).UTC()
	s.Check = Check{
		Home: on.home, Noticed: now.UTC(), Rereading: earlier.Rereading, Doubt: cmp.Or(earlier.Doubt, s.signIn(ctx, st, on.home)),
		Silent: union(earlier.Silent, slices.Collect(maps.Keys(listed.Running))),
	}
	if former.IsIn(on) && former.timeline != on.timeline && (!listed.Synchronous || !on.succeeds(former)) {
		s.Check.Doubt = "an asynchronous replica has taken over, and not every process could look for its last commits"
	}
	for name, fact := range facts { // the services of these may start later
		if fact.Mark.Topic != "" && fact.Incarnation != "" && fact.IsCurrent(s.Alive) {
			s.Check.Rereading = union(s.Check.Rereading, []string{name})
		}
	}
	return errors.Join(noList, noFacts)
}

func union(some, others []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(some, others))))
}

// ConcludeCheck enters the consumers that have read their last messages again, and gives the verdict if it is due. isSign means that this
// call has left it to an operator.
func ConcludeCheck(ctx context.Context, st *roles.Store, on Incarnation, reread []string, now time.Time) (state Restore, isSign bool, err error) {
	state, _, err = restoreRecord.Change(ctx, on.Pin(st), func(s *Restore) error {
		if isSign = false; ParseHome(s.Check.Home).ID() != on.ID() {
			return nil
		}
		s.Check.Rereading = slices.DeleteFunc(s.Check.Rereading, func(consumer string) bool { return slices.Contains(reread, consumer) })
		sign, isDue := s.Check.verdict(now)
		if isSign = isDue && sign != "" && s.Sign == ""; isSign {
			s.Sign, s.Noticed, s.Proven = sign, now, true
		}
		if isDue {
			s.endCheck(on.home)
		}
		return nil
	})
	return state, isSign && err == nil, err
}

// verdict returns the sign that is left, or "" if nothing is lost.
func (c Check) verdict(now time.Time) (sign string, isDue bool) {
	lasted, isProven := now.Sub(c.Noticed).Abs(), c.Witnessed && len(c.Silent) == 0
	switch isOverdue := now.Sub(c.Answered).Abs() >= rereadWithin; {
	case len(c.Rereading) > 0 && (!isProven || !isOverdue): // a process that the store does not know may have acked more
		return "its server has started anew, and consumers have not checked their last messages", isOverdue
	case c.Doubt != "" && !isProven:
		return c.Doubt, lasted >= silentAfter || lasted >= AnswerWithin && len(c.Silent) == 0
	}
	return "", lasted >= AnswerWithin
}

// AwaitsVerdict reports whether a check is open, or a replica has taken over that no process has met yet.
func (s Restore) AwaitsVerdict(ctx context.Context, st *roles.Store) bool {
	was, is := s.Vouched().timeline, ParseHome(HomeOf(ctx, st)).timeline
	return s.Check.IsOpen() || was != "" && is != "" && was != is
}

// IsOverdue reports whether the check would have had its verdict, if any service ran.
func (c Check) IsOverdue(now time.Time) bool {
	return c.IsOpen() && now.Sub(c.Answered) > rereadWithin+silentAfter
}

func (s *Restore) endCheck(home string) {
	s.Check, s.Checking = Check{}, time.Time{}
	s.setHome(home)
}

// ProveLoss begins a restore, since an incarnation lacks a commit. It reports false if a restore covers that incarnation already.
func ProveLoss(ctx context.Context, st *roles.Store, on Incarnation, now time.Time) (isNews bool, err error) {
	_, _, err = restoreRecord.Change(ctx, on.Pin(st), func(s *Restore) error { isNews = s.lose(on, now); return nil })
	return isNews && err == nil, err
}

func (s *Restore) lose(on Incarnation, now time.Time) (isNews bool) {
	if s.Covers == on.ID() {
		return false
	}
	if !s.Open || s.Alive.Before(s.From) {
		s.From = s.Alive
	}
	if now.After(s.Until) {
		s.Until = now.UTC()
	}
	s.Open, s.Lost, s.Covers = true, true, on.ID()
	s.Sign, s.Noticed, s.Proven = "", time.Time{}, false
	s.endCheck(on.home)
	return true
}

// Reread describes the messages that a consumer reads again on a new incarnation.
//
// Invariant: it is stored in JSON.
type Reread struct {
	// Acked has, for each partition, the first position that its group had not acked at the time Noticed.
	Acked   map[int32]int64 `json:"acked,omitempty"`
	Noticed time.Time       `json:"noticed,omitzero"`
	// By is the process that rewinds the group, which has Until then.
	By    string    `json:"by,omitempty"`
	Until time.Time `json:"until,omitzero"`
}

// Beyond returns those of the positions that lie ahead of the consumer's.
func (f Standing) Beyond(positions map[int32]int64) map[int32]int64 {
	ahead := make(map[int32]int64)
	for partition, next := range positions {
		if next > max(f.Mark.Next[partition], f.Mark.Own) {
			ahead[partition] = next
		}
	}
	return ahead
}

// Unchecked returns the consumers that could not read again what a proven loss has taken.
func (s Restore) Unchecked(facts Standings) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(facts)), func(name string) bool {
		return !s.Open || !s.Lost || !facts[name].Unchecked.After(s.From)
	})
}

// Unrewound returns the consumers on a log that ran at a proven loss, and have not been checked since.
func (s Restore) Unrewound(facts Standings) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(facts)), func(name string) bool {
		fact := facts[name]
		hasEnded := s.From.Sub(fact.At) > 24*time.Hour
		return !s.Open || !s.Lost || fact.Mark.Topic == "" || fact.Incarnation == "" || fact.Incarnation == s.Vouched().ID() || hasEnded
	})
}
