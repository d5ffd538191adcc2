package triage

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/store"
)

// Undoing is how far the saga of a letter has turned back. The zero value means that nothing is known.
type Undoing struct {
	Instance dedup.ClaimID
	Status   store.SagaStatus
	// Undone are the steps that it has compensated, and Pending those that it will, in that order.
	Undone, Pending []string
	// Kept are the steps that have taken an event, and have no compensation.
	Kept []string
	// ByLostRun means that it has turned back in what a restore has lost, perhaps from a later step.
	ByLostRun bool
}

// mostEntries is the largest page of [store.Sagas].SagaLog.
const mostEntries = 1000

// UndoingOf looks at the instance of a letter that its saga has missed. It returns nothing for any other letter.
func UndoingOf(ctx context.Context, st *roles.Store, one store.StoredLetter) (u Undoing, err error) {
	step, named := letter.StepOf(one.Reason)
	if !named || !letter.IsMissed(one.Reason) || st.Sagas == nil {
		return u, nil
	}
	found, err := st.Sagas.FindSaga(ctx, step.Instance)
	if errors.Is(err, store.ErrNoSaga) || err == nil && found.CreatedAt.After(one.LastAt) { // its key has started another
		return u, nil
	} else if err != nil {
		return u, err
	}
	log, err := st.Sagas.SagaLog(ctx, found.ID, mostEntries)
	if err != nil {
		return u, err
	}
	rules, err := rulesOf(ctx, st.Sagas, found)
	u.Instance, u.Status = found.ID, found.Status
	for _, entry := range log {
		switch u.ByLostRun = u.ByLostRun || strings.HasPrefix(entry.Reason, letter.UndoneByLostRun); {
		case entry.Event != "succeeded" && entry.Event != "marked_done":
		case entry.Undoing:
			u.Undone = append(u.Undone, entry.Step)
		case (found.Undoing || found.Status == store.SagaRolledBack) && slices.Contains(rules, stepRule{Name: entry.Step, Event: true}):
			u.Kept = append(u.Kept, entry.Step)
		}
	}
	for _, done := range slices.Backward(found.Done) { // without its rules, each step may have a compensation
		if found.Undoing && !slices.ContainsFunc(rules, func(one stepRule) bool { return one.Name == done.Name && one.Undo == "" }) {
			u.Pending = append(u.Pending, done.Name)
		}
	}
	return u, err
}

// IsUndone reports whether a letter is a late event whose saga has ended, and has compensated all its steps.
func IsUndone(ctx context.Context, st *roles.Store, one store.StoredLetter) (bool, error) {
	if !letter.Says(one.Reason, letter.ErrLateEvent) || letter.Says(one.Reason, letter.ErrSecondEvent) {
		return false, nil
	}
	u, err := UndoingOf(ctx, st, one)
	return u.Status == store.SagaRolledBack && StepList(u.Undone) != "" && len(u.Kept) == 0, err
}

type stepRule struct {
	Name, Undo string
	Event      bool
}

// rulesOf returns the stored rules of an instance's steps, or nil.
func rulesOf(ctx context.Context, st store.Sagas, found store.Saga) (rules []stepRule, err error) {
	stored, err := st.SagaRules(ctx, found.Name, found.Definition)
	if errors.Is(err, store.ErrNoSagaRules) {
		return nil, nil
	}
	_ = json.Unmarshal(stored, &rules) // damaged ones count as missing
	return rules, err
}

// rolledBack is the step whose compensation is a definition's RolledBack.
const rolledBack = "rolled-back"

// StepList joins the names of steps, without the one that only stands for a definition's RolledBack.
func StepList(steps []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(steps), func(one string) bool { return one == rolledBack }), ", ")
}

// String says it in a sentence, or is empty.
func (u Undoing) String() string {
	if u.Status == "" {
		return ""
	}
	text := "Its saga is " + string(u.Status) + ", and has undone " + cmp.Or(StepList(u.Undone), "nothing") + "."
	if pending := StepList(u.Pending); pending != "" {
		text += " It will undo " + pending + "."
	}
	if u.ByLostRun {
		text += " Its later steps were undone in what a restore has lost."
	}
	if slices.Contains(u.Undone, rolledBack) {
		text += " Its RolledBack has run."
	} else if slices.Contains(u.Pending, rolledBack) {
		text += " Its RolledBack is still to run."
	}
	if len(u.Kept) > 0 {
		text += " It has no compensation for the event that has passed " + StepList(u.Kept) + "."
	}
	return text
}
