package main

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/pgtest"
)

func TestBench_TheFirstViewOfFiftyConsumersIsSmall(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, run(t.Context(), pgtest.Open(t).DSN, settings{letters: 1000, rounds: 1, watch: time.Millisecond}, &out))
	match := regexp.MustCompile(`(\d+) bytes in 3 requests`).FindStringSubmatch(out.String())
	require.NotNil(t, match, out.String())
	size, err := strconv.Atoi(match[1])
	require.NoError(t, err)
	require.LessOrEqual(t, size, 30_000)
}
