//go:build !nosqs

package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/extent"
)

func TestHistories_OnSQS(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	err := run(t.Context(), settings{histories: extent.Of(6, 24), seed: extent.Seed(t), workers: extent.Of(6, 24), sqs: true}, &out)
	require.NoError(t, err, out.String())
	require.Regexp(t, `handled=[1-9].*\nHISTORIES histories=\d+ refused=\d+ vanished=0 doubled=0 reordered=0 stalled=0\n`, out.String())
}
