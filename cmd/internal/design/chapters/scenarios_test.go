package chapters_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/design"
	"github.com/oncebox/oncebox/cmd/internal/design/chapters"
	"github.com/oncebox/oncebox/cmd/internal/document"
)

func TestScenarios_EachHasInputExpectationAndInvariant(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		change func(*design.Facts)
		count  int
	}{
		"Shop":    {nil, 14},
		"Java":    {func(f *design.Facts) { f.Language = known("Java") }, 14},
		"Request": {func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "orders")} }, 7},
		"Message": {func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "payments")} }, 7},
		"Saga":    {func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "checkout")} }, 9},
		"Job": {func(f *design.Facts) {
			f.Actions = []design.Action{*action(t, f, "payments")}
			f.Actions[0].Kind = design.Job
		}, 7},
		"Webhook": {func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "stripe")} }, 7},
		"Bare":    {func(f *design.Facts) { f.Actions = []design.Action{*action(t, f, "POST /gifts")} }, 7},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			blocks := section(t, shop(one.change), "tests").Blocks
			table, is := blocks[len(blocks)-1].(document.Table)
			require.True(t, is)
			require.GreaterOrEqual(t, len(table.Rows), one.count)
			for _, row := range table.Rows {
				require.Len(t, row.Cells, len(table.Columns))
				for _, cell := range row.Cells {
					require.NotEmpty(t, cell.String(), "row %s", row.Cells[0])
				}
			}
		})
	}
}

func TestScenarios_AreInTheWordsOfTheSystem(t *testing.T) {
	t.Parallel()
	for name, one := range map[string]struct {
		before, after string
		change        func(*design.Facts)
	}{
		"Route": {"POST /orders with a new key", "PUT /baskets with a new key",
			func(f *design.Facts) { action(t, f, "orders").Route = known("PUT /baskets") }},
		"Writes": {"the handler’s answer | one row in invoice", "the handler’s answer | one row in receipt",
			func(f *design.Facts) {
				action(t, f, "orders").Writes = []design.Fact[design.Write]{known(design.Write{Table: "receipt"})}
			}},
		"Retention": {"a duplicate, 8 days later | 410", "a duplicate, 31 days later | 410",
			func(f *design.Facts) { action(t, f, "orders").Retention = known(30 * 24 * time.Hour) }},
		"Lease": {"409 until 30 s have passed; then it runs", "409 until 2 minutes have passed; then it runs",
			func(f *design.Facts) { action(t, f, "orders").Lease = known(2 * time.Minute) }},
		"Recovery": {"409 until 30 s have passed; then it runs", "409 until 30 s have passed; then the outcome is looked up",
			func(f *design.Facts) { action(t, f, "orders").Recovery = known(design.Recovery{Path: design.Ask}) }},
		"SecondTry": {"one gets the answer; the others get the same answer or 409", "all get the answer of the first",
			func(f *design.Facts) { f.SecondTry = known(design.Waits) }},
		"Scope": {"another user looks up that key", "another client uses that key",
			func(f *design.Facts) { action(t, f, "orders").Scope = known(design.Everyone) }},
		"Steps": {"charge, the second step of checkout", "pack, the second step of checkout",
			func(f *design.Facts) {
				one := action(t, f, "checkout")
				one.Steps = append([]design.Step{}, one.Steps...)
				one.Steps[1].Name = "pack"
			}},
		"Pivot": {"charge and reserve are compensated once", "nothing is compensated after charge",
			func(f *design.Facts) {
				one := action(t, f, "checkout")
				one.Steps = append([]design.Step{}, one.Steps...)
				one.Steps[1].Pivot = true
			}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, read(t, shop(nil), "tests"), one.before)
			changed := read(t, shop(one.change), "tests")
			require.NotContains(t, changed, one.before)
			require.Contains(t, changed, one.after)
		})
	}
}

func TestScenarios_OtherContentIsRefusedOnlyIfItIsCompared(t *testing.T) {
	t.Parallel()
	alone := func(compares design.Fact[bool]) string {
		return read(t, shop(func(f *design.Facts) {
			one := action(t, f, "payments")
			one.Fingerprint = compares
			f.Actions = []design.Action{*one}
		}), "tests")
	}
	require.Contains(t, alone(known(true)), "different content with the same key | it is dead-lettered")
	require.Contains(t, alone(known(false)), "different content with the same key | it is treated as a duplicate, and dropped")
	with := known(false)
	with.Why = "each number is ours"
	require.Contains(t, alone(with), "that does not happen: each number is ours")
}

func TestBuildOrder_SaysHowFarEachStepIs(t *testing.T) {
	t.Parallel()
	from := []document.Source{{By: document.Running}}
	step := func(state design.State, do string) design.Move {
		return design.Move{State: state, Do: document.Textf(do), Safe: document.Textf("it only looks"), Back: document.Textf("stop it"), From: from}
	}
	written := chapters.Write(design.Plan{Build: []design.Move{step(design.Done, "Observe"), step(design.Now, "Enforce"), step(design.Unseen, "Watch")}}, time.Now())
	told := read(t, written, "build-order")
	require.Contains(t, told, "1 | Observe | done | it only looks | stop it |")
	require.Contains(t, told, "2 | Enforce | now")
	require.Contains(t, told, "3 | Watch | unknown")
	require.Contains(t, told, "A state is unknown if neither the program nor the database shows it")
}

func TestScenarios_AProviderThatForgetsIsNotCalledAgain(t *testing.T) {
	t.Parallel()
	calls := func(provider string) string {
		return read(t, shop(func(f *design.Facts) {
			action(t, f, "payments").Calls = []design.Fact[string]{known(provider)}
		}), "tests")
	}
	require.Contains(t, calls("stripe-v1"), "the provider gets the same key and recognises the retry")
	for _, forgets := range []string{"bank-transfer", "checkout.com", "somebody"} {
		require.Contains(t, calls(forgets), "then it is parked for an operator, if a call may have arrived")
	}
}

func TestScenarios_AreNoMoreForMoreOfAKind(t *testing.T) {
	t.Parallel()
	rows := func(change func(*design.Facts)) int { return strings.Count(read(t, shop(change), "tests"), " | \n") }
	require.Equal(t, rows(nil), rows(func(f *design.Facts) {
		for _, one := range f.Actions {
			one.Name += "-too"
			f.Actions = append(f.Actions, one)
		}
	}))
}
