package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The figures of these runs mean nothing; that they run, and that their books are right, does. The peer is left out: it
// is 20 MB to download and needs Java's compiler.
func TestFlow_Runs(t *testing.T) {
	t.Parallel()
	for args, figures := range map[string]string{
		"-only wait12,wait1,wide -rounds 1 -calls 3 -call 5ms": `wait12=\d+\.\d\d wait1=\d+\.\d\d wide=\d+\.\d\d`,
		"-only grouped,ceiling -rounds 1 -calls 3 -call 5ms":   `grouped=\d+\.\d\d ceiling=\d+\.\d\d`,
		"-only failing -rate 200 -length 500ms":                `failing=\d+\.\d\d`,
		"-only later -brokers kafka -rate 500 -length 500ms":   `later=\d+\.\d\d`,
		"-only outage -rate 40 -length 250ms":                  `outage=0/0`,
		"-only memory -backlog 400":                            `memory=\d+MB`,
		"-only tenants -rounds 1 -calls 3 -backlog 10000":      `tenants=\d+\.\d\d/\d+\.\d\d`,
	} {
		t.Run(strings.Fields(args)[1], func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			require.NoError(t, run(t.Context(), strings.Fields("-volatile -partitions 2 "+args), &out))
			require.Regexp(t, `\nFLOW `+figures+` lost=0 doubled=0 overtaken=0\n$`, out.String())
		})
	}
}

func TestFlow_WrongUseIsExplained(t *testing.T) {
	for args, explained := range map[string]string{
		"-only peer,x":   `-only: "x" is none of wait12, wait1, wide`,
		"-brokers redis": `-brokers: "redis" is none of kafka`,
		"-rounds 0":      "-rounds",
		"-length 10ms":   "at least 10 messages",
	} {
		require.ErrorContains(t, run(t.Context(), strings.Fields(args), &bytes.Buffer{}), explained)
	}
	t.Setenv("ONCEBOX_POSTGRES_DSN", "")
	require.ErrorContains(t, run(t.Context(), nil, &bytes.Buffer{}), "make bench/flow")
}
