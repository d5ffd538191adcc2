package saga

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// checkout is a plan with each kind of step: reserve and charge can be undone, look need not be,
// confirm is the pivot, notify comes after it.
var checkout = plan{
	{Name: "reserve", Kind: local, Undo: local, Attempts: 2},
	{Name: "charge", Kind: leased, Undo: leased, Attempts: 2},
	{Name: "look", Kind: local, Harmless: true, Attempts: 2},
	{Name: "ship", Kind: commanded, Undo: commanded, Attempts: 2},
	{Name: "confirm", Kind: leased, Pivot: true, Attempts: 2},
	{Name: "notify", Kind: commanded, Attempts: 2},
}

// after is where an instance stands to which these things have happened.
func after(t *testing.T, p plan, what ...event) store.SagaState {
	t.Helper()
	state := p.begin()
	for _, one := range what {
		next, err := p.advance(state, one)
		require.NoError(t, err, "%s at %+v", one, state)
		state = next
	}
	return state
}

func TestAdvance_EachEventLeadsToOneState(t *testing.T) {
	t.Parallel()
	type place struct {
		status  store.SagaStatus
		step    string
		undoing bool
	}
	reserved, charged, looked := []event{succeeded}, []event{succeeded, succeeded}, []event{succeeded, succeeded, succeeded}
	then := func(before []event, what ...event) []event { return append(slices.Clone(before), what...) }
	shipped := then(looked, sent, succeeded)
	confirmed := then(shipped, succeeded)
	for name, row := range map[string]struct {
		events []event
		want   place
	}{
		"Begins":                            {nil, place{store.SagaRunning, "reserve", false}},
		"StepDone":                          {reserved, place{store.SagaRunning, "charge", false}},
		"AllDone":                           {then(confirmed, sent, succeeded), place{store.SagaCompleted, "", false}},
		"FailsOnce":                         {then(reserved, failed), place{store.SagaRunning, "charge", false}},
		"FirstStepRefused":                  {[]event{refused}, place{store.SagaRolledBack, "", false}},
		"LocalStepOutOfAttempts":            {[]event{failed, failed}, place{store.SagaRolledBack, "", false}},
		"Refused":                           {then(reserved, refused), place{store.SagaCompensating, "reserve", true}},
		"LeasedOutOfAttempts":               {then(reserved, failed, failed), place{store.SagaCompensating, "charge", true}},
		"LeasedOutOfAttemptsNeverHappened":  {then(reserved, failed, failed, absent), place{store.SagaCompensating, "reserve", true}},
		"LeasedOutOfAttemptsHadHappened":    {then(reserved, failed, failed, present), place{store.SagaCompensating, "charge", true}},
		"UndoneInReverse":                   {then(looked, sent, refused, succeeded), place{store.SagaCompensating, "reserve", true}},
		"NothingToUndoOfAStepThatOnlyLooks": {then(looked, sent, refused), place{store.SagaCompensating, "charge", true}},
		"AllUndone":                         {then(looked, sent, refused, succeeded, succeeded), place{store.SagaRolledBack, "", false}},
		"CompensationFails":                 {then(charged, refused, failed, failed, failed, failed, failed, failed), place{store.SagaCompensationFailed, "charge", true}},
		"CompensationRetried":               {then(charged, refused, refused, retried), place{store.SagaCompensating, "charge", true}},
		"CompensationMarkedDone":            {then(charged, refused, refused, marked), place{store.SagaCompensating, "reserve", true}},
		"OutcomeUnknown":                    {then(reserved, unclear), place{store.SagaUnknown, "charge", false}},
		"OutcomeFoundOut":                   {then(reserved, unclear, succeeded), place{store.SagaRunning, "look", false}},
		"OutcomeStillUnknown":               {then(reserved, unclear, unclear), place{store.SagaUnknown, "charge", false}},
		"NoAnswer":                          {then(looked, sent, overdue), place{store.SagaCompensating, "ship", true}},
		"PivotMayHaveHappened":              {then(shipped, failed, failed), place{store.SagaCompensating, "confirm", true}},
		"PivotHadHappened":                  {then(shipped, failed, failed, present), place{store.SagaRunning, "notify", false}},
		"PivotNeverHappened":                {then(shipped, failed, failed, absent), place{store.SagaCompensating, "ship", true}},
		"RefusedAfterThePivot":              {then(confirmed, sent, refused), place{store.SagaStuck, "notify", false}},
		"NoAnswerAfterThePivot":             {then(confirmed, sent, overdue), place{store.SagaUnknown, "notify", false}},
		"LateAnswerAfterThePivot":           {then(confirmed, sent, overdue, succeeded), place{store.SagaCompleted, "", false}},
		"TurnedBackWhileUnderWay":           {then(reserved, turned), place{store.SagaCompensating, "charge", true}},
		"TurnedBackBeforeALocalStep":        {then(charged, turned), place{store.SagaCompensating, "charge", true}},
		"Condemned":                         {then(reserved, condemned), place{store.SagaStuck, "charge", false}},
		"CondemnedOnTheWayBack":             {then(charged, refused, condemned), place{store.SagaCompensationFailed, "charge", true}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			state := after(t, checkout, row.events...)
			require.Equal(t, row.want, place{state.Status, state.Step, state.Undoing})
		})
	}
}

func TestAdvance_NewKeysOnlyAfterAFailureForGood(t *testing.T) {
	t.Parallel()
	require.Equal(t, 1, after(t, checkout, succeeded, unclear, retried).Generation)
	require.Equal(t, 1, after(t, checkout, succeeded, failed).Generation)
	require.Equal(t, 2, after(t, checkout, succeeded, succeeded, refused, refused, retried).Generation)
	require.Equal(t, 1, after(t, checkout, succeeded, succeeded, refused, failed, failed, failed, failed, failed, failed, retried).Generation)
}

// Goods that may be on their way are not refunded, whatever is tried.
func TestAdvance_ACommandThatIsOutStaysInDoubt(t *testing.T) {
	t.Parallel()
	p := plan{{Name: "charge", Kind: leased, Undo: leased, Attempts: 2}, {Name: "ship", Kind: commanded, Pivot: true, Attempts: 2}}
	_, err := p.advance(after(t, p, succeeded, sent, overdue, retried), turned)
	require.ErrorIs(t, err, ErrCannotTurnBack)
	unsent := after(t, p, succeeded, sent, overdue, retried, failed, failed)
	require.Equal(t, store.SagaUnknown, unsent.Status, "it can't be sent again")
	require.Equal(t, store.SagaCompleted, after(t, p, succeeded, sent, overdue, retried, failed, failed, succeeded).Status, "the answer comes at last")

	p = plan{{Name: "reserve", Kind: commanded, Undo: commanded, Attempts: 2}, {Name: "charge", Kind: leased, Pivot: true, Attempts: 2}}
	back := after(t, p, sent, condemned, retried, turned)
	require.Equal(t, "reserve", back.Step, "it has to be released")
}

func TestAdvance_RefusesWhatOperatorsCannotDo(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		events []event
		what   event
		want   error
	}{
		{nil, retried, ErrNotParked},
		{nil, marked, ErrNotParked},
		{[]event{refused}, retried, ErrNotParked},
		{[]event{refused}, turned, ErrCannotTurnBack},
		{[]event{succeeded, refused}, turned, ErrCannotTurnBack},
		{[]event{succeeded, succeeded, succeeded, sent, succeeded, succeeded}, turned, ErrCannotTurnBack},
	} {
		_, err := checkout.advance(after(t, checkout, row.events...), row.what)
		require.ErrorIs(t, err, row.want)
	}
}

// So rules are enough for an operator, without the steps and their times.
func TestAdvance_WhatPeopleDecideIsGoneOnWithAtOnce(t *testing.T) {
	t.Parallel()
	decided := 0
	for _, one := range checkout.explore() {
		if !byOperator(one.what) {
			continue
		}
		change, err := (&definition{version: 1, plan: checkout}).changeBy(outcome{what: one.what}, store.Saga{SagaState: one.from}, nil)
		require.NoError(t, err)
		require.Zero(t, change.Timer, "%s at %+v", one.what, one.from)
		decided++
	}
	require.NotZero(t, decided)
}

// Every state that can be reached leads on by what can happen there of itself, or by what an
// operator does, and from each an end can be reached.
func TestAdvance_NoStateIsADeadEnd(t *testing.T) {
	t.Parallel()
	ways := make(map[string][]string)
	ends := make(map[string]bool)
	for _, one := range checkout.explore() {
		ways[identity(one.from)] = append(ways[identity(one.from)], identity(one.to))
		if one.to.Status.Ended() {
			ends[identity(one.to)] = true
		}
	}
	for grown := true; grown; { // ends grows by what leads to it
		grown = false
		for from, to := range ways {
			for _, one := range to {
				if ends[one] && !ends[from] {
					ends[from], grown = true, true
				}
			}
		}
	}
	for from := range ways {
		require.True(t, ends[from], "no end can be reached from %s", from)
	}
}

// FuzzAdvance lets anything happen in any order. effects counts how often each step has taken
// effect and was undone, as the world would see it.
func FuzzAdvance(f *testing.F) {
	f.Add(uint64(1))
	f.Fuzz(func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		p := randomPlan(random)
		state, effects := p.begin(), make(map[string]int)
		for range 200 {
			if state.Status.Ended() {
				break
			}
			what := events[random.IntN(len(events))]
			next, err := p.advance(state, what)
			if err != nil {
				require.Equal(t, state, next, "a refused event changes nothing")
				continue
			}
			switch rule := p[p.index(state.Step)]; {
			case what == present, what == marked && !state.Undoing, what == succeeded && !state.Undoing:
				effects[state.Step]++
				require.LessOrEqual(t, effects[state.Step], 1, "%s was done twice; seed %d", state.Step, seed)
			case (what == succeeded || what == marked) && state.Undoing && !inDoubt(state):
				effects[state.Step]--
				require.Zero(t, effects[state.Step], "%s was undone, and not done before; seed %d", state.Step, seed)
				require.False(t, rule.Pivot, "a pivot was undone; seed %d", seed)
			}
			require.False(t, next.Sent && next.Status.Parked() && next.Status != store.SagaUnknown, "the answer to a command is lost; seed %d", seed)
			require.False(t, p.committed(state) && next.Undoing, "turned back after a pivot; seed %d", seed)
			state = next
		}
		switch state.Status {
		case store.SagaCompleted:
			require.Len(t, state.Done, len(p))
		case store.SagaRolledBack:
			for _, rule := range p {
				require.True(t, effects[rule.Name] == 0 || rule.Undo == "" && rule.Harmless, "%s is left; seed %d", rule.Name, seed)
			}
		default:
			require.NotEmpty(t, state.Step)
		}
	})
}

func randomPlan(random *rand.Rand) (p plan) {
	kinds, pivot := []kind{local, leased, commanded}, random.IntN(8)
	for i := range 1 + random.IntN(5) {
		one := rule{Name: string(rune('a' + i)), Kind: kinds[random.IntN(3)], Attempts: 1 + random.IntN(3)}
		switch {
		case i == pivot:
			one.Pivot = true
		case i > pivot:
		case random.IntN(4) == 0:
			one.Harmless = true
		default:
			if one.Undo = kinds[random.IntN(3)]; one.Kind == commanded {
				one.Undo = commanded
			}
		}
		p = append(p, one)
	}
	return p
}
