package letter_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
	"github.com/oncebox/oncebox/internal/sagas/letter"
	"github.com/oncebox/oncebox/internal/text/mask"
	"github.com/oncebox/oncebox/store"
)

func TestReason_NamesTheStepAndKeepsItsCause(t *testing.T) {
	t.Parallel()
	to := address.Address{Instance: dedup.ClaimID{7}, Began: "x", Step: strings.Repeat("s", 64), Generation: 1, Undo: 2}
	for _, saga := range []string{"", "checkout", "a \"b\"\n, instance <c>", strings.Repeat("\x00", dedup.MaxScopeBytes)} {
		for _, cause := range []string{"declined", "\npanic: boom\nstack", strings.Repeat("ä", 5000)} {
			reason := letter.Reason(cause, to.Onto(map[string]string{address.Saga: saga}), letter.Paired)
			step, named := letter.StepOf(reason[:min(len(reason), store.MaxReasonBytes)])
			require.True(t, named, reason)
			require.Equal(t, letter.Step{Saga: saga, Name: to.Step, Instance: to.Instance, Undoing: true, Receiver: letter.Paired}, step)
			require.Equal(t, mask.Pattern(cause), mask.Pattern(reason))
			require.True(t, strings.HasPrefix(strings.TrimSpace(cause), letter.WithoutStep(reason)))
		}
	}
}

func TestReason_OfAnyOtherMessageStaysAsItIs(t *testing.T) {
	t.Parallel()
	require.Equal(t, " declined\n", letter.Reason(" declined\n", map[string]string{address.Saga: "checkout"}, letter.Paired))
	_, named := letter.StepOf("declined\nstep one of a saga")
	require.False(t, named)
}
