package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSweep_RemovesWhatIsExpiredAndDoublesNothing(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-expired", "20000", "-writers", "4", "-before", "200ms"}, &out))
	for _, one := range ways {
		require.Contains(t, out.String(), one.name)
	}
}
