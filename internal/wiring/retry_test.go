package wiring_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/wiring"
)

func TestRetried_SeesTheRetryOfThisWatermill(t *testing.T) {
	t.Parallel()
	require.True(t, wiring.SeesRetry())
}
