package doctor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/brokenshop"
)

func TestDoctor_FindsDeferredMessagesThatNobodyRetries(t *testing.T) {
	t.Parallel()
	b, lane := setup(t), brokenshop.Lane{Consumer: "billing", Key: "account"}
	b.report("billing", nil)
	require.NoError(t, lane.Defer(t.Context(), b.st, 1, 0))
	b.sweep()
	require.Empty(t, b.ownFindings())
	b.later(6 * time.Minute)
	b.finds("deferred-unretried", "billing")
	_, err := b.st.TendDeferred(t.Context(), lane.Retrier(), 0, 1)
	require.NoError(t, err)
	require.Empty(t, b.ownFindings())
}
