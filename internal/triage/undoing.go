package triage

import (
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
	u.Instance, u.Status = found.ID, found.Status
	for _, entry := range log {
		if entry.Undoing && (entry.Event == "succeeded" || entry.Event == "marked_done") {
			u.Undone = append(u.Undone, entry.Step)
		}
	}
	if found.Undoing {
		u.Pending, err = pendingOf(ctx, st.Sagas, found)
	}
	return u, err
}

// pendingOf returns the steps that an instance is still to compensate. Without its rules, those are all that it has done.
func pendingOf(ctx context.Context, st store.Sagas, found store.Saga) (steps []string, err error) {
	type rule struct{ Name, Undo string }
	var rules []rule
	if stored, err := st.SagaRules(ctx, found.Name, found.Definition); err == nil {
		_ = json.Unmarshal(stored, &rules) // damaged ones count as missing
	} else if !errors.Is(err, store.ErrNoSagaRules) {
		return nil, err
	}
	for _, done := range slices.Backward(found.Done) {
		if !slices.Contains(rules, rule{Name: done.Name}) {
			steps = append(steps, done.Name)
		}
	}
	return steps, nil
}

// String says it in a sentence, or is empty.
func (u Undoing) String() string {
	if u.Status == "" {
		return ""
	}
	list := func(steps []string) string {
		if len(steps) == 0 {
			return "nothing"
		}
		return strings.Join(steps, ", ")
	}
	text := "Its saga is " + string(u.Status) + ", and has undone " + list(u.Undone) + "."
	if len(u.Pending) > 0 {
		text += " It will undo " + list(u.Pending) + "."
	}
	return text
}
