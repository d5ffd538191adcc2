//go:build failpoint

package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMain turns the binary into a worker when it was started as one.
func TestMain(m *testing.M) {
	told := os.Getenv(workerVariable)
	if told == "" {
		os.Exit(m.Run())
	}
	if err := work(context.Background(), told); err != nil {
		fmt.Fprintln(os.Stderr, "worker:", err)
		os.Exit(1)
	}
}

func TestCluster_KeepsTheBooksThroughKillsAndAFailover(t *testing.T) {
	var out strings.Builder
	require.NoError(t, run(t.Context(), []string{"-only", "processes,minority", "-messages", "1200"}, &out), out.String())
	require.Contains(t, out.String(), "CLUSTER scenes=2 messages=2400 lost=0 doubled=0 reordered=0")
}

func TestAudit_FindsEachFault(t *testing.T) {
	accounts := [][]string{{"0", "1", "1"}}
	published := []balance{{"a", "1", 2}, {"a", "0", 1}, {"a", "0", 1}, {"a", "2", 3}}
	require.Equal(t, books{messages: 3, lost: 1, doubled: 2, reordered: 1}, audit(3, accounts, published))
}
