package repair

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/servicestate"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

// DecideRestoredSagas retries all instances that a restore has parked, once that restore has ended.
type DecideRestoredSagas struct {
	Order
	// TurnBack compensates the instances instead.
	TurnBack bool
	// Others calls visit for each other database that may have receivers of their commands. Optional.
	Others func(ctx context.Context, visit func(*roles.Store) error) error
}

// Arguments implements [Action].
func (a DecideRestoredSagas) Arguments() []string {
	return []string{"saga", string(a.verb()), "--restored"}
}

func (a DecideRestoredSagas) verb() SagaVerb {
	if a.TurnBack {
		return TurnSagaBack
	}
	return RetrySaga
}

// answerWithin lets an answer that has come early try again a few times.
const answerWithin = 4 * servicestate.LongestEarlyPause

// releasedWithin is how long released messages are waited for.
const releasedWithin = time.Minute

// RestoredSagas is the plan of [DecideRestoredSagas].
type RestoredSagas struct {
	// Decision names the instances, with their revisions.
	Decision DecideSagas
	// LeftOut counts the instances whose command or answer is a dead letter. Next shows those letters.
	LeftOut int
	Next    ListCauses
}

// Do returns the errors of Plan and of [DecideSagas.Do].
func (a DecideRestoredSagas) Do(ctx context.Context, st *roles.Store) ([]SagaMove, error) {
	plan, err := a.Plan(ctx, st)
	if err != nil {
		return nil, err
	}
	return plan.Decision.Do(ctx, st)
}

// Plan leaves out the instances whose command or answer is known to be on its way, since the receiver might not recognise a second
// command. It may wait more than a minute for those. While the restore is open, or released messages wait, it returns a [RefusedError].
func (a DecideRestoredSagas) Plan(ctx context.Context, st *roles.Store) (RestoredSagas, error) {
	plan := RestoredSagas{Decision: DecideSagas{Order: a.Order, Verb: a.verb()}}
	err := cmp.Or(needRole(st.DeferralReader), needRole(st.Forecasting), needRole(st.Repairs), needRole(st.Sagas), needRole(st.Watched))
	if err != nil {
		return plan, err
	}
	restore, err := servicestate.LoadRestore(ctx, st)
	if err != nil {
		return plan, err
	}
	if restore.Open {
		return plan, refusedWith(remarkf("answers may still be replayed: run `%v` first", EndRestore{}))
	}
	all, err := a.settledSagas(ctx, st, restore.Until)
	if err == nil && len(all) > 0 && !a.TurnBack {
		err = a.inEach(ctx, st, func(in *roles.Store) error { return checkMemory(ctx, in, cmp.Or(restore.From, restore.Until)) })
	}
	if err != nil {
		return plan, err
	}
	hasLetter := make(map[letter.Step]bool)
	err = a.inEach(ctx, st, func(in *roles.Store) error {
		return triage.Selection{}.Each(ctx, in, math.MaxInt, func(one store.Forecast) {
			if step, ok := letter.StepOf(one.Letter.Reason); ok && step.Receiver != letter.AnswersItself && one.Prospect != store.AlreadyDone {
				hasLetter[letter.Step{Instance: step.Instance}] = true // its lost run may have gone further
			} else if ok {
				hasLetter[letter.Step{Instance: step.Instance, Name: step.Name, Undoing: step.Undoing}] = true
			}
		})
	})
	if err != nil {
		return plan, err
	}
	for _, one := range all {
		if hasLetter[letter.Step{Instance: one.ID}] || hasLetter[letter.Step{Instance: one.ID, Name: one.Step, Undoing: one.Undoing}] {
			plan.LeftOut++
			continue
		}
		plan.Decision.Instances = append(plan.Decision.Instances, one.ID)
		plan.Decision.Revisions = append(plan.Decision.Revisions, one.Version)
	}
	return plan, nil
}

func (a DecideRestoredSagas) inEach(ctx context.Context, own *roles.Store, visit func(*roles.Store) error) error {
	if err := visit(own); err != nil || a.Others == nil {
		return err
	}
	return a.Others(ctx, visit)
}

// settledSagas is triage.ParkedByRestore without the instances that an answer moves on. It waits for those.
func (a DecideRestoredSagas) settledSagas(ctx context.Context, st *roles.Store, restored time.Time) ([]store.Saga, error) {
	all, err := triage.ParkedByRestore(ctx, st)
	if err != nil || len(all) == 0 {
		return all, err
	}
	isAwaiting := slices.ContainsFunc(all, func(one store.Saga) bool { return one.Awaiting })
	for end := time.Now().Add(releasedWithin); ; deadline.Sleep(ctx, time.Second) {
		err := a.inEach(ctx, st, func(in *roles.Store) error {
			if busy, err := runsReleased(ctx, in); err != nil {
				return err
			} else if busy && isAwaiting {
				return refusedWith(remarkf("released messages have not run yet, and may be commands of these sagas: see `%v`",
					ListRecords{Query: store.RecordQuery{Which: store.ChooseProcessing}}))
			}
			return checkReceivers(ctx, in, restored)
		})
		if err == nil {
			all, err = standingStill(ctx, st)
		}
		if err == nil && len(all) > 0 {
			err = checkAnswers(ctx, st)
		}
		if _, refused := errors.AsType[*RefusedError](err); !refused || time.Now().After(end) {
			return all, err
		}
	}
}

// checkAnswers refuses while a deferred answer is not being tried, as when a killed process has taken it.
func checkAnswers(ctx context.Context, st *roles.Store) error {
	facts, _, err := gatherForSagas(ctx, st)
	if err != nil || st.LaneLister == nil {
		return err
	}
	for _, of := range facts.Deferrals {
		if of.Messages == 0 || !facts.Standings[of.Consumer].Sagas.Answers {
			continue
		}
		unmoved := make(map[dedup.ClaimID]time.Time)
		for look := range 2 {
			deadline.Sleep(ctx, time.Duration(look)*servicestate.LongestEarlyPause)
			lanes, err := triage.LanesOf(ctx, st, of.Consumer, triage.MostGrouped)
			if err != nil {
				return err
			}
			if look == 0 && len(lanes) == triage.MostGrouped { // taken ones come last, so let their leases end
				deadline.Sleep(ctx, releasedWithin)
				break
			}
			for _, one := range lanes {
				if due, has := unmoved[one.First]; look > 0 && has && due.Equal(one.Due) {
					return refusedWith(remarkf("%q has deferred answers that no process is trying: let it finish them first", of.Consumer))
				} else if look == 0 && !one.Due.IsZero() && (one.Taken || one.Due.Before(one.Now)) {
					unmoved[one.First] = one.Due
				}
			}
			if len(unmoved) == 0 {
				break
			}
		}
	}
	return nil
}

// standingStill returns the instances that a restore has parked, and that have not moved for a while. Some are parked only after its
// end, so it waits again for those, a few times.
func standingStill(ctx context.Context, st *roles.Store) ([]store.Saga, error) {
	const mostWaits = 4
	versions := make(map[dedup.ClaimID]int64)
	hasMoved := func(one store.Saga) bool { return versions[one.ID] != one.Version }
	for waits := 0; ; waits++ {
		all, err := triage.ParkedByRestore(ctx, st)
		if err != nil || waits == mostWaits || !slices.ContainsFunc(all, hasMoved) {
			return slices.DeleteFunc(all, hasMoved), err
		}
		for _, one := range all {
			versions[one.ID] = one.Version
		}
		deadline.Sleep(ctx, answerWithin)
	}
}

// gatherForSagas returns the facts of a store. Their Standings also have the consumers whose broker gives none, as behind a loop.
func gatherForSagas(ctx context.Context, st *roles.Store) (triage.Facts, triage.Contracts, error) {
	facts, err := triage.Gather(ctx, st, store.ReportsCurrent)
	if err != nil {
		return facts, nil, err
	}
	contracts, err := triage.ContractsOf(ctx, st)
	for name, signed := range contracts {
		if fact := facts.Standings[name]; fact.At.IsZero() && signed.Retired.IsZero() && facts.Standings != nil {
			fact.Sagas.Commands, fact.Sagas.Answers = signed.Last().Commands, signed.Last().Answers
			facts.Standings[name] = fact
		}
	}
	return facts, contracts, err
}

// checkReceivers refuses while a consumer of a store may still have a command or an answer from before a restore of the sagas' store.
func checkReceivers(ctx context.Context, st *roles.Store, restored time.Time) error {
	facts, contracts, err := gatherForSagas(ctx, st)
	if err != nil {
		return err
	}
	since := facts.Whole.Now.Sub(restored)
	for _, name := range slices.Sorted(maps.Keys(facts.Standings)) {
		fact := facts.Standings[name]
		if !fact.Sagas.Commands && !fact.Sagas.Answers {
			continue
		}
		finished, known := fact.HasFinished(restored, restored)
		if lag, _ := facts.LagOf(name); !known && fact.Unread != nil { // its broker only counts
			finished = fact.IsIdle() && fact.At.After(restored)
		} else if !known {
			finished = contracts[name].IsUp(facts.Whole.Now) && !facts.Pauses.Has(name) && lag < since
		}
		hasDeferred := slices.ContainsFunc(facts.Deferrals, func(one store.Deferrals) bool { return one.Consumer == name && one.Messages > 0 && fact.Sagas.Commands })
		switch {
		case facts.Restore.Open && fact.Sagas.Commands:
			return refusedWith(remarkf("the receiver %q is being restored too, and may still replay commands of these sagas: end its restore first", name))
		case !finished, hasDeferred, fact.Sagas.Commands && facts.Outbox.Oldest() > min(since, answerWithin):
			return refusedWith(remarkf("%q may still have commands or answers of these sagas from before the restore: let it finish them first, see `%v`", name, ListConsumers{}))
		}
	}
	return nil
}

// checkMemory refuses if a command that was sent since a time might run again: its receiver may have forgotten it, or the broker has lost its
// answer, which alone tells under which key it has run.
func checkMemory(ctx context.Context, st *roles.Store, since time.Time) error {
	const decide = "look in the receivers' books, and decide each instance by itself"
	facts, _, err := gatherForSagas(ctx, st)
	if err != nil {
		return err
	}
	for _, one := range facts.Whole.Consumers {
		if facts.Standings[one.Name].Sagas.Commands && facts.Whole.Now.Sub(since) > one.Retention-time.Hour {
			return refusedWith(remarkf("the backup is about as old as the retention of %q: %s", one.Name, decide))
		}
	}
	for name, fact := range facts.Standings {
		if !fact.Sagas.Answers || st.Auditing == nil {
			continue
		}
		entries, err := st.Auditing.Trail(ctx, store.TrailQuery{Consumer: name}, 1000)
		if err != nil {
			return err
		}
		if fact.Loss.Exists() || slices.ContainsFunc(entries, func(one store.TrailEntry) bool {
			return one.Verb == servicestate.VerbAcknowledge && one.At.After(since)
		}) {
			return refusedWith(remarkf("the broker has deleted answers that %q had not read: %s", name, decide))
		}
	}
	return nil
}

// runsReleased reports whether the message of an unfinished record waits in the store, as it does after a redrive.
func runsReleased(ctx context.Context, st *roles.Store) (bool, error) {
	const most = 1000
	records, err := st.Repairs.ListRecords(ctx, store.RecordQuery{Which: store.ChooseProcessing}, most)
	for i := 0; i < len(records) && err == nil; i++ {
		var deferred []store.DeferredState
		deferred, err = st.DeferralReader.FindDeferred(ctx, records[i].ClaimID)
		if len(deferred) > 0 && (records[i].Record.Released && records[i].Attempts == 0 || parked.IsRestored(records[i].Reason)) {
			return true, nil
		}
	}
	return false, err
}
