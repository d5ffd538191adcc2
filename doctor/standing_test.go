package doctor_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/standing"
)

func TestDoctor_FindsABrokerThatCanDropAMessage(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.report("billing", nil)
	b.sweep()
	require.NoError(t, standing.Of("billing").Save(t.Context(), b.st, standing.Fact{At: time.Now(), Risks: []string{"its queue has a limit"}}, 0))
	b.finds("broker-can-lose", "billing")
}
