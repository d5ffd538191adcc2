package outbox

import (
	"context"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

// allDue is a store with parked messages, all of which are due.
type allDue struct {
	store.Outbox
	all []store.Parked
}

func (s allDue) Parked(_ context.Context, _, most int) (store.Holdup, error) {
	return store.Holdup{Due: slices.Clone(s.all[:min(most, len(s.all))])}, nil
}

func TestOnePerKey_FindsWhatIsDueBehindAnyNumberOfMessagesOfARestingTopic(t *testing.T) {
	t.Parallel()
	of := func(topic string, count int) []store.Parked {
		return slices.Repeat([]store.Parked{{Outgoing: store.Outgoing{Message: store.Message{Topic: topic}}}}, count)
	}
	for _, resting := range []int{0, parkedAtOnce - 1, parkedAtOnce, 4 * parkedAtOnce} {
		for others := range 2 {
			held, err := onePerKey{allDue{all: append(of("resting", resting), of("other", others)...)}}.ReadHoldup(t.Context(), 0, store.Limit{}, []string{"resting"})
			require.NoError(t, err)
			require.ElementsMatch(t, of("other", others), held.Due, "behind %d", resting)
		}
	}
}
