package triage

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/text/plural"
	"github.com/oncebox/oncebox/store"
)

// StepOf names the saga and the step to which a letter belongs, without the instance. It returns "" if there is none.
func StepOf(one store.StoredLetter) string {
	if step, named := letter.StepOf(one.Reason); named {
		return step.String()
	}
	return ""
}

// InstanceOf returns the instance of the saga to which a letter belongs, or "".
func InstanceOf(one store.StoredLetter) string {
	if step, named := letter.StepOf(one.Reason); named {
		return step.Instance.String()
	}
	return ""
}

// PlaceOf describes an instance's status and step.
func PlaceOf(state store.SagaState) string {
	status := strings.ReplaceAll(strings.ToLower(string(state.Status)), "_", " ")
	switch {
	case state.Step == "":
		return status
	case state.Undoing:
		return status + " at undo " + state.Step
	}
	return status + " at " + state.Step
}

// mostSteps keeps a list of steps to a line.
const mostSteps = 3

// stepsOf lists the steps to which letters belong.
func stepsOf(letters []store.StoredLetter) string {
	var steps []string
	for _, one := range letters {
		switch step := StepOf(one); {
		case step == "" || slices.Contains(steps, step):
		case len(steps) == mostSteps:
			return strings.Join(steps, "; ") + "; and others"
		default:
			steps = append(steps, step)
		}
	}
	return strings.Join(steps, "; ")
}

// Steps lists the steps of sagas to which the cause's letters belong. It returns "" if there are none.
func (c Cause) Steps() string {
	letters := make([]store.StoredLetter, len(c.Forecasts))
	for i, one := range c.Forecasts {
		letters[i] = one.Letter
	}
	if count, first := Awaited(letters, time.Now()); count > 0 {
		return stepsOf(letters) + "; without an answer, the first saga turns back at " + first.Format(time.RFC3339)
	}
	return stepsOf(letters)
}

// IsLateEffect reports whether a letter is an answer that contradicts what its saga has done.
func IsLateEffect(one store.StoredLetter) bool { return letter.IsContradiction(one.Reason) }

// The newest letters of a consumer tell whether it has to do with sagas. Only then are more read, up to the largest page.
const firstLetters, mostLetters = 10, 1000

// FindSagaLetters sets SagaLetters, once Whole is set. It finds nothing in a store that can't list letters.
func (f *Facts) FindSagaLetters(ctx context.Context, st *roles.Store) error {
	lister := st.LetterLister
	if lister == nil || st.Forecasting == nil {
		return nil
	}
	f.SagaLetters = make(map[string][]store.StoredLetter)
	for _, one := range f.Whole.Consumers {
		if one.Letters == 0 || one.Shadow {
			continue
		}
		newest, err := lister.ListLetters(ctx, store.LetterQuery{Consumer: one.Name}, firstLetters)
		if err != nil {
			return err
		}
		if stepsOf(newest) == "" {
			continue
		}
		if len(newest) == firstLetters {
			which := store.LetterQuery{Consumer: one.Name, Class: dedup.ClassPermanent}
			if count, _ := Awaited(newest, time.Time{}); count > 0 { // it takes commands, and no answers
				which.Class, newest = "", nil
			}
			permanent, err := lister.ListLetters(ctx, which, mostLetters)
			if err != nil {
				return err
			}
			newest = append(slices.DeleteFunc(newest, IsLateEffect), permanent...)
		}
		f.SagaLetters[one.Name] = newest
	}
	return nil
}

// LateEffectsOf returns what the rule [LateEffects] finds.
func LateEffectsOf(ctx context.Context, st *roles.Store, whole store.Overview) (needs []Need, err error) {
	f := Facts{Whole: whole}
	err = f.FindSagaLetters(ctx, st)
	for _, one := range whole.Consumers {
		needs = append(needs, f.ofLetters(one)...)
	}
	return slices.DeleteFunc(needs, func(one Need) bool { return one.Kind != LateEffects }), err
}

// ofLetters returns the needs of a consumer's dead letters, with the steps to which they belong.
func (f Facts) ofLetters(of store.ConsumerState) []Need {
	needs := withSteps(DeadLetters.counted(of.Name, of.Letters, of.LetterAt), f.SagaLetters[of.Name])
	var late []store.StoredLetter
	var since time.Time
	for _, one := range f.SagaLetters[of.Name] {
		if IsLateEffect(one) && !of.Shadow {
			late, since = append(late, one), earlier(since, one.FirstAt)
		}
	}
	urgent := LateEffects.counted(of.Name, int64(len(late)), since)
	if slices.ContainsFunc(late, func(one store.StoredLetter) bool { return !letter.Says(one.Reason, letter.ErrAfterUndoing) }) {
		const against = " against which the saga has acted"
		urgent[0].Noun, urgent[0].What = "answers"+against, plural.Counted(urgent[0].Count, "answer")+against
	}
	if count, first := Awaited(f.SagaLetters[of.Name], f.Whole.Now); count > 0 && !of.Shadow {
		needs = append(needs, AwaitedLetters.counted(of.Name, count, time.Time{})...)
		needs[len(needs)-1].What += ": the first turns back in " + Age(first.Sub(f.Whole.Now))
	}
	return append(needs, withSteps(urgent, late)...)
}

// Awaited counts the letters of commands whose sagas turn back after a time, and returns when the first does.
func Awaited(letters []store.StoredLetter, now time.Time) (count int64, first time.Time) {
	for _, one := range letters {
		if at := letter.DeadlineOf(one.Reason); at.After(now) {
			count, first = count+1, earlier(first, at)
		}
	}
	return count, first
}

func withSteps(needs []Need, letters []store.StoredLetter) []Need {
	if steps := stepsOf(letters); steps != "" && len(needs) > 0 {
		needs[0].What += " (" + steps + ")"
	}
	return needs
}

// InstanceOfCommand returns the instance whose command has an unknown outcome, or "" if no dead letter shows one. It may be in another database.
func InstanceOfCommand(ctx context.Context, st *roles.Store, record store.RecordState) string {
	if st.LetterLister == nil || !record.Record.Unresolved(record.Now, 0) {
		return ""
	}
	letters, _ := st.LetterLister.ListLetters(ctx, store.LetterQuery{ClaimID: record.ClaimID}, 1) // a role may see only records
	if len(letters) == 0 {
		return ""
	}
	return InstanceOf(letters[0])
}
