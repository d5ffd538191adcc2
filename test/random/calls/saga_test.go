package calls_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

func TestCalls_OfASagaTakeEffectOnceAndAreAccountedFor(t *testing.T) {
	playAll(t, "ONCEBOX_SAGA_SEEDS", func(h *history) { h.play(newCheckout(h).takeTurn) })
}

// checkout is an instance of a saga whose steps are all leased.
type checkout struct {
	*history
	id       dedup.ClaimID
	steps    []step
	runner   *runner
	operator *saga.Operator
	// abandoned is the partly done step from which an operator has turned back.
	abandoned *action
}

type step struct {
	name     string
	do, undo *action // undo is nil if there is no compensation
	harmless bool
}

func newCheckout(h *history) *checkout {
	c := &checkout{history: h}
	definition := c.draw("checkout-"+h.name, h.consumer(consumer.NoMessages(), c.actionOf))
	drawn, err := saga.New(h.store, definition)
	require.NoError(h, err)
	started, err := drawn.Start(h.Context(), dedup.Key{Scope: dedup.Global, ID: "order"}, struct{}{})
	require.NoError(h, err)
	desk, err := saga.NewRunner(h.store, saga.RunnerConfig{Logger: discard}, drawn)
	require.NoError(h, err)
	c.id, c.operator, c.runner = started.ID, &desk.Operator, startRunner(h, definition.Name, drawn)
	h.meanwhile = func() { pick(h, c.cancel, c.resolveStep)() }
	return c
}

func (c *checkout) draw(name string, by saga.Performer) saga.Definition[struct{}] {
	leased := func(of *action) saga.Action[struct{}] {
		return saga.Leased(by, func(ctx context.Context, _ *struct{}) error { return c.run(ctx, of) })
	}
	definition := saga.Definition[struct{}]{Name: name}
	names, committed := []string{"first", "second", "third"}[:pick(c.history, 1, 2, 2, 3)], false
	for i, name := range names {
		one := step{name: name, do: c.drawAction(name)}
		drawn := saga.Step[struct{}]{Name: name, Do: leased(one.do), Retry: saga.Retry{MaxAttempts: pick(c.history, 1, 3)}}
		switch {
		case committed, i == len(names)-1 && c.oneIn(2):
		case c.oneIn(5):
			c.tell("%s is a pivot", name)
			drawn.Pivot, committed = true, true
		case c.oneIn(8):
			c.tell("%s needs no compensation", name)
			drawn.NoCompensation, one.harmless = "it does no harm", true
		default:
			one.undo = c.drawAction("undo-" + name)
			drawn.Compensate = leased(one.undo)
		}
		c.steps, definition.Steps = append(c.steps, one), append(definition.Steps, drawn)
	}
	return definition
}

// stepIn returns the step that a text names.
func (c *checkout) stepIn(text string) step {
	return c.steps[slices.IndexFunc(c.steps, func(one step) bool { return strings.Contains(text, one.name) })]
}

// actionOf returns the action of a record, whose key names the step and the direction.
func (c *checkout) actionOf(key string) *action {
	_, rest, _ := strings.Cut(key, c.id.String())
	if _, direction, _ := strings.Cut(rest, c.stepIn(rest).name); strings.Contains(direction, "undo") {
		return c.stepIn(rest).undo
	}
	return c.stepIn(rest).do
}

func (c *checkout) find() store.Saga {
	found, err := c.store.FindSaga(c.Context(), c.id)
	require.NoError(c, err)
	return found
}

// inDoubt reports whether an instance turns back from a step that it has not seen succeed.
func inDoubt(found store.Saga) bool { return found.Undoing && found.Done[len(found.Done)-1].InDoubt }

// actionAt returns the action that an instance waits for.
func (c *checkout) actionAt(found store.Saga) *action {
	if found.Undoing && !inDoubt(found) {
		return c.stepIn(found.Step).undo
	}
	return c.stepIn(found.Step).do
}

// takeTurn lets a runner work, and then people.
func (c *checkout) takeTurn() (ended bool) {
	due := c.runner.work()
	found := c.find()
	switch {
	case found.Status.Ended():
		c.checkEnd(found.Status)
		return true
	case found.Status.Parked():
		c.repair(found)
	case !due:
		require.Fail(c, "the instance is neither due nor parked")
	case c.unlucky(3):
		c.cancel()
	}
	return false
}

// decide applies an operator's decision, unless the instance's state does not allow it.
func (c *checkout) decide(name string, decision func(ctx context.Context, id dedup.ClaimID, who, why string) error) {
	err := decision(c.Context(), c.id, "ada", "has looked")
	c.tell("an operator says %s: %v", name, err)
	if !errors.Is(err, saga.ErrCannotTurnBack) {
		require.NoError(c, err)
	}
}

// cancel turns the instance back without a look at the provider's books.
func (c *checkout) cancel() { c.decide("turn-back", c.operator.TurnBack) }

// resolveStep resolves the record that the instance waits for, if its outcome is unknown.
func (c *checkout) resolveStep() {
	found := c.find()
	for _, one := range c.unresolved() {
		if of := c.actionOf(one.Key.ID); !found.Status.Ended() && of == c.actionAt(found) {
			c.resolve(one, of)
		}
	}
}

// repair is an operator at a parked instance, who believes its reason.
func (c *checkout) repair(found store.Saga) {
	of, partlyDone := c.actionAt(found), strings.Contains(found.Reason, "partly done")
	choices, err := c.operator.Choices(c.Context(), c.id)
	require.NoError(c, err)
	require.False(c, partlyDone && of == c.abandoned, "it is parked for calls that an operator has undone")
	switch {
	case found.Status == store.SagaUnknown && (!c.troubled() || !c.oneIn(4)):
		c.resolveStep()
	case c.troubled() && choices.TurnBack.Err == nil && c.oneIn(3):
		if partlyDone {
			c.tell("an operator undoes the step's calls by hand")
			c.undoByHand(of)
			c.abandoned = of
		}
		c.cancel()
	case found.Status == store.SagaUnknown, c.troubled() && !c.oneIn(3):
		c.decide("retry", c.operator.Retry)
	case inDoubt(found) && !strings.Contains(found.Reason, "finish it by hand"):
		c.tell("an operator undoes the step's calls by hand")
		c.undoByHand(of)
		c.decide("mark-done", c.operator.MarkDone)
	default:
		c.tell("an operator makes the missing calls by hand")
		c.finishByHand(of)
		c.decide("mark-done", c.operator.MarkDone)
	}
}

// checkEnd compares the status of an instance that has ended with the books.
func (c *checkout) checkEnd(status store.SagaStatus) {
	for _, one := range c.steps {
		compensated := one.undo != nil && len(c.done(one.undo)) > 0
		if compensated {
			require.Equal(c, store.SagaRolledBack, status, "%s is compensated", one.name)
			require.Equal(c, one.undo.calls, c.done(one.undo), "%s is compensated in part", one.name)
		}
		whole := compensated || status == store.SagaCompleted
		if whole {
			require.Equal(c, one.do.calls, c.done(one.do), "%s counts as done, and calls are missing", one.name)
		}
		for _, made := range c.done(one.do) {
			switch {
			case whole:
				require.False(c, c.undoneByHand[made.name], "%s counts as done, and was undone by hand", made.name)
			case c.undoneByHand[made.name], one.harmless:
			case made.money:
				require.Fail(c, "it is rolled back, and keeps the money", made.name)
			default:
				require.True(c, c.runner.warned[one.name], "it is rolled back without a warning of %s", made.name)
			}
		}
	}
}
