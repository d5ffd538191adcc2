package main

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
)

// The figures of this run mean nothing; that it runs does, and that nobody loses a message.
func TestSinks_EveryWayRuns(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-messages", "3000", "-rounds", "1"}, &out))
	for _, row := range []string{
		`Kafka, raw client\s+\d+\s+1\.00`, `Kafka, exactly once\s+\d+\s+\d+\.\d\d`, `Kafka, at least once\s+\d+`,
		`JetStream, raw client\s+\d+\s+1\.00`, `JetStream, exactly once\s+\d+`, `RabbitMQ, raw client\s+\d+\s+1\.00`, `RabbitMQ, at least once\s+\d+`,
	} {
		require.Regexp(t, row, out.String())
	}
}

func TestSinks_WrongUseIsExplained(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-rounds", "0"}, &bytes.Buffer{}), "-rounds")
	require.ErrorContains(t, run(t.Context(), []string{"-only", "("}, &bytes.Buffer{}), "-only")
	t.Setenv("ONCEBOX_KAFKA_BROKERS", "")
	require.ErrorContains(t, run(t.Context(), nil, &bytes.Buffer{}), "make bench/sinks")
}
