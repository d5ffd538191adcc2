package repair

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/internal/restore/whole"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/stored/parked"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
)

type restoredSagaStore interface {
	letterStore
	cli.WatchedSagas
	store.RecordLister
	store.DeferralReader
}

// answerWithin lets an answer that has come early try again a few times.
const answerWithin = 4 * whole.LongestEarlyPause

// releasedWithin is how long released messages are waited for.
const releasedWithin = time.Minute

// restoredSagas returns the instances that a restore has parked, with their revisions. It leaves out those whose command or answer is
// known to be on its way, since the receiver might not recognise a second command.
func restoredSagas(ctx context.Context, s *cli.Session) (ids []dedup.ClaimID, revisions []int64, err error) {
	st, err := cli.Role[restoredSagaStore](s)
	if err != nil {
		return nil, nil, err
	}
	if state, err := whole.Load(ctx, roles.Of(st)); err != nil {
		return nil, nil, err
	} else if state.Open {
		return nil, nil, errors.New("answers may still be replayed: run `oncebox restore end` first")
	}
	all, err := settledSagas(ctx, st)
	if err != nil {
		return nil, nil, err
	}
	lettered := make(map[letter.Step]bool)
	err = eachLetter(ctx, s, st, triage.Selection{}, allLetters, func(one store.Forecast) {
		if step, named := letter.StepOf(one.Letter.Reason); named {
			lettered[letter.Step{Instance: step.Instance, Name: step.Name, Undoing: step.Undoing}] = true
		}
	})
	for _, one := range all {
		if !lettered[letter.Step{Instance: one.ID, Name: one.Step, Undoing: one.Undoing}] {
			ids, revisions = append(ids, one.ID), append(revisions, one.Version)
		}
	}
	if left := len(all) - len(ids); left > 0 {
		s.Note("left out: %s whose command or answer is a dead letter; see `oncebox dead causes`", cli.Counted(left, "instance"))
	}
	return ids, revisions, err
}

// settledSagas is cli.ParkedByRestore without the instances that an answer moves on. It waits for those.
func settledSagas(ctx context.Context, st restoredSagaStore) ([]store.Saga, error) {
	all, err := triage.ParkedByRestore(ctx, roles.Of(st))
	if err != nil || !slices.ContainsFunc(all, func(one store.Saga) bool { return one.Awaiting }) {
		return all, err
	}
	versions := make(map[dedup.ClaimID]int64)
	for _, one := range all {
		versions[one.ID] = one.Version
	}
	for end := time.Now().Add(releasedWithin); ; deadline.Sleep(ctx, time.Second) {
		if busy, err := runsReleased(ctx, st); err != nil {
			return nil, err
		} else if !busy {
			break
		} else if time.Now().After(end) {
			return nil, errors.New("released messages have not run yet, and may be commands of these sagas: see `oncebox deferred list`")
		}
	}
	deadline.Sleep(ctx, answerWithin)
	all, err = triage.ParkedByRestore(ctx, roles.Of(st))
	return slices.DeleteFunc(all, func(one store.Saga) bool { return versions[one.ID] != one.Version }), err
}

// runsReleased reports whether the message of an unfinished record waits in the store, as it does after a redrive.
func runsReleased(ctx context.Context, st restoredSagaStore) (bool, error) {
	const most = 1000
	records, err := st.ListRecords(ctx, store.RecordQuery{Which: store.ChooseProcessing}, most)
	for i := 0; i < len(records) && err == nil; i++ {
		var deferred []store.DeferredState
		deferred, err = st.FindDeferred(ctx, records[i].ClaimID)
		if len(deferred) > 0 && (records[i].Record.Released && records[i].Attempts == 0 || parked.IsRestored(records[i].Reason)) {
			return true, nil
		}
	}
	return false, err
}
