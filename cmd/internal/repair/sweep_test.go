package repair

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestSweep_ProgressIsInPlainWords(t *testing.T) {
	t.Parallel()
	require.Equal(t, "counting claims with a stable time; 0 rows found so far", sweepProgress(store.SweepDays, 0, true))
	require.Equal(t, "sweeping records of leased consumers; 1 row deleted so far", sweepProgress(store.SweepRecords, 1, false))
}
