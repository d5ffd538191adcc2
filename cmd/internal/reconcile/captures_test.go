package reconcile_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCompare_FindsASecondCaptureOfACallWithoutAnAmount(t *testing.T) {
	t.Parallel()
	const first, second = "P1,$A,Settled,EUR,40.00,M1", "P1,$A,Settled,EUR,40.00,M2"
	once := []string{"completed: A captures completed"}
	require.Empty(t, weighed(t, accounting(first, first, "P1,$A,SentForSettle,EUR,40.00,M1"), once))
	require.Equal(t, "unclear", weighed(t, accounting(first, second), once))
	require.Equal(t, "unclear", weighed(t, accounting(first, second), []string{"unresolved: A captures unknown"}))

	captured := func(total string) string {
		return event("charge.captured", "A-captures", `"currency": "eur", "amount": 10000, "captured": true, "amount_captured": `+total)
	}
	require.Empty(t, weighed(t, lines(captured("4000"), captured("4000")), once))
	require.Equal(t, "unclear", weighed(t, lines(captured("4000"), captured("8000")), once))
}
