package saga_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/memory"
)

func TestNew_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		change func(d *saga.Definition[order])
		want   string
	}{
		"NoName":               {func(d *saga.Definition[order]) { d.Name = "" }, "Name: 0 bytes"},
		"NoSteps":              {func(d *saga.Definition[order]) { d.Steps = nil }, "Steps: missing"},
		"NoWayBack":            {func(d *saga.Definition[order]) { d.Steps[1].Compensate = saga.Action[order]{} }, `Steps[1] "charge": Compensate: missing`},
		"TwoWays":              {func(d *saga.Definition[order]) { d.Steps[1].Pivot = true }, "more than one is set"},
		"AWayBackAfterAPivot":  {func(d *saga.Definition[order]) { d.Steps[0].Compensate, d.Steps[0].Pivot = d.Steps[2].Compensate, true }, `Steps[1] "charge": Compensate, Pivot, NoCompensation: comes after a pivot`},
		"SameName":             {func(d *saga.Definition[order]) { d.Steps[1].Name = "reserve" }, "is another step's"},
		"BadName":              {func(d *saga.Definition[order]) { d.Steps[1].Name = "charge it" }, "Name: want 1 to 64 bytes"},
		"NothingToDo":          {func(d *saga.Definition[order]) { d.Steps[1].Do = saga.Action[order]{} }, "Do: missing"},
		"NoFunction":           {func(d *saga.Definition[order]) { d.Steps[1].Do = saga.Local[order](nil) }, "Do: its function is missing"},
		"NoPerformer":          {func(d *saga.Definition[order]) { d.Steps[1].Do = saga.Leased(nil, newBed(t).note("charge")) }, "Do: Leased: missing Performer"},
		"NoAnswers":            {func(d *saga.Definition[order]) { d.Steps[1].Do = saga.Leased(forgetful{}, nothing) }, "keeps no answers"},
		"NegativeTimeout":      {func(d *saga.Definition[order]) { d.Steps[1].Timeout = -1 }, "Timeout: -1ns is negative"},
		"NegativeRetention":    {func(d *saga.Definition[order]) { d.Retention = -1 }, "Retention: -1ns is not positive"},
		"ACommandUndoneByHand": {func(d *saga.Definition[order]) { d.Steps[1].Do = saga.Command[order](commandNothing, nil) }, "must undo it: use Command"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newBed(t).threeSteps()
			row.change(&d)
			_, err := saga.New(memory.New(), d)
			require.ErrorContains(t, err, row.want)
			require.True(t, strings.HasPrefix(err.Error(), "new saga: "))
		})
	}
}

// forgetful keeps no answers.
type forgetful struct{ saga.Performer }

func (forgetful) KeepsAnswers() bool { return false }

func nothing(context.Context, *order) error { return nil }

func TestNewRunner_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	one := b.saga(b.threeSteps())
	for _, row := range []struct {
		config saga.RunnerConfig
		want   string
	}{
		{saga.RunnerConfig{Concurrency: -1}, "Concurrency: -1"},
		{saga.RunnerConfig{Lease: time.Second}, `Lease: 1s does not exceed the Timeout 30s of step "reserve" of saga checkout`},
		{saga.RunnerConfig{MaxDeaths: 2}, "MaxDeaths: 2"},
		{saga.RunnerConfig{PollMax: time.Hour}, "PollMax: 1h"},
	} {
		_, err := saga.NewRunner(b.store, row.config, one)
		require.ErrorContains(t, err, row.want)
	}
	_, err := saga.NewRunner(b.store, saga.RunnerConfig{}, one, one)
	require.ErrorContains(t, err, "version 1 is given twice")
	_, err = saga.NewRunner(b.store, saga.RunnerConfig{})
	require.ErrorContains(t, err, "missing")
}

func TestNewRunner_TakesEachLimitAndNothingBeyondIt(t *testing.T) {
	t.Parallel()
	b := newBed(t)
	checkout, longest := b.saga(b.threeSteps()), strings.Repeat("a", 255)
	for _, row := range []struct {
		field         string
		limit, beyond saga.RunnerConfig
	}{
		{"Concurrency", saga.RunnerConfig{Concurrency: 1}, saga.RunnerConfig{Concurrency: -1}},
		{"Concurrency", saga.RunnerConfig{Concurrency: 1000}, saga.RunnerConfig{Concurrency: 1001}},
		{"PollMax", saga.RunnerConfig{PollMax: 5 * time.Millisecond}, saga.RunnerConfig{PollMax: 5*time.Millisecond - 1}},
		{"PollMax", saga.RunnerConfig{PollMax: time.Minute}, saga.RunnerConfig{PollMax: time.Minute + 1}},
		{"LookAgain", saga.RunnerConfig{LookAgain: 1}, saga.RunnerConfig{LookAgain: -1}},
		{"MaxDeaths", saga.RunnerConfig{MaxDeaths: 3}, saga.RunnerConfig{MaxDeaths: 2}},
		{"AnswerTopic", saga.RunnerConfig{AnswerTopic: longest}, saga.RunnerConfig{AnswerTopic: longest + "a"}},
		{"AnswerTopic", saga.RunnerConfig{AnswerTopic: "answers"}, saga.RunnerConfig{AnswerTopic: "\xff"}},
		{"Lease", saga.RunnerConfig{Lease: 30*time.Second + 1}, saga.RunnerConfig{Lease: 30 * time.Second}},
	} {
		_, err := saga.NewRunner(b.store, row.limit, checkout)
		require.NoError(t, err, row.field)
		_, err = saga.NewRunner(b.store, row.beyond, checkout)
		require.ErrorContains(t, err, row.field+": ")
	}
}
