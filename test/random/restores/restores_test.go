package main

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
	"github.com/oncebox/oncebox/test/kit/restoring"
)

func TestRestores_LeaveEachOrderPaidOnce(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	found, err := run(t.Context(), settings{histories: extent.Of(3, 6), workers: 3, seed: extent.Seed(t), patience: 5 * time.Minute, verbose: true}, &out)
	require.NoError(t, err, out.String())
	require.Zero(t, found, out.String())
}

func TestJudge_NoticesAPaymentOfAConsumerThatTheBackupLacks(t *testing.T) {
	t.Parallel()
	story := restoring.Story{OnNATS: true, Late: true, Lost: []restoring.Order{{ID: "o1", Way: restoring.ByGuard}}, BackupAfter: -1, DisasterAfter: -1}
	var out strings.Builder
	found, err := run(t.Context(), settings{histories: 1, workers: 1, story: &story, former: true, patience: 5 * time.Minute}, &out)
	require.NoError(t, err, out.String())
	require.Equal(t, tally{doubled: 1}, found, out.String())
}
