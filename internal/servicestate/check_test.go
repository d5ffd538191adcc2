package servicestate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCheck_HasItsVerdictOnlyWhenAllHaveHadTheirTime(t *testing.T) {
	t.Parallel()
	dead, slow := []string{"dead"}, []string{"slow"}
	for name, c := range map[string]struct {
		check Check
		after time.Duration
		sign  string
	}{
		"all processes have their commits":   {Check{Doubt: "asynchronous", Witnessed: true}, AnswerWithin, "^$"},
		"they have, and a consumer is slow":  {Check{Witnessed: true, Rereading: slow}, rereadWithin, "^$"},
		"a restart has killed the processes": {Check{Silent: dead}, AnswerWithin, "^$"},
		"a consumer does not finish":         {Check{Witnessed: true, Silent: dead, Rereading: slow}, rereadWithin, "have not checked"},
		"one process has died in a failover": {Check{Doubt: "asynchronous", Witnessed: true, Silent: dead}, silentAfter, "asynchronous"},
		"no process has seen the failover":   {Check{Doubt: "asynchronous"}, AnswerWithin, "asynchronous"},
	} {
		c.check.Noticed = time.Now()
		c.check.Answered = c.check.Noticed
		_, isDue := c.check.verdict(c.check.Noticed.Add(c.after - time.Millisecond))
		require.False(t, isDue, name)
		sign, isDue := c.check.verdict(c.check.Noticed.Add(c.after))
		require.True(t, isDue, name)
		require.Regexp(t, c.sign, sign, name)
	}
}

func TestLose_ASecondLossExtendsTheRestoreAndTheSameOneDoesNot(t *testing.T) {
	t.Parallel()
	first, second, began := ParseHome("1.1 15 7 2 100.000 aa"), ParseHome("1.1 15 7 3 200.000 aa"), time.Now().UTC()
	state := Restore{Alive: began.Add(-time.Minute), Sign: "a doubt"}
	require.True(t, state.lose(first, began))
	require.False(t, state.lose(first, began.Add(time.Second)))
	require.Equal(t, began, state.Until)
	require.False(t, state.IsSuspect())

	state.Alive = began.Add(time.Minute)
	require.True(t, state.lose(second, began.Add(time.Hour)))
	require.Equal(t, []time.Time{began.Add(-time.Minute), began.Add(time.Hour)}, []time.Time{state.From, state.Until})
	require.Equal(t, second.ID(), state.Vouched().ID())
}
