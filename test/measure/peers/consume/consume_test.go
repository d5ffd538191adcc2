package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The figures of this run mean nothing; that it runs, and that its books are right, does.
func TestConsume_Runs(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), []string{"-volatile", "-messages", "100", "-rounds", "1", "-partitions", "3"}, &out))
	require.Regexp(t, `\nRATIO plain=1\.00 single=\d+\.\d\d batch=\d+\.\d\d queued=\d+\.\d\d copy=\d+\.\d\d typed/untyped=\d+\.\d\d lost=0 doubled=0\n$`, out.String())
}

func TestConsume_ComparesTwinsWithTheirKind(t *testing.T) {
	var out bytes.Buffer
	args := "-volatile -messages 30 -rounds 1 -partitions 2 -latencies 0 -only plain,batch -lanes 3 -defer"
	require.NoError(t, run(t.Context(), strings.Fields(args), &out))
	require.Regexp(t, `\nRATIO plain=1\.00 batch=\S+ batch\+lanes/batch=\S+ batch\+lanes\+defer/batch=\S+ lost=0 doubled=0\n$`, out.String())
}

func TestDoor_Runs(t *testing.T) {
	var out bytes.Buffer
	require.NoError(t, run(t.Context(), strings.Fields("-door -volatile -messages 30 -rounds 1 -partitions 2"), &out))
	require.Regexp(t, `\nDOOR typed=\S+ typedfar=\S+ typedbatch=\S+ contended=\S+ typedcopy=\S+ event=\S+ readme=\S+ readmelanes=\S+ endpoint=\S+ endpointfar=\S+ deadlocks=\d+ lost=0 doubled=0\n$`, out.String())
	require.Regexp(t, `\nSTEADY rate=300 .* lost=0 doubled=0\n`, out.String())
}

func TestConsume_WrongUseIsExplained(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-only", "single,x"}, &bytes.Buffer{}), `-only: "x" is none of plain, ours, single`)
	require.ErrorContains(t, run(t.Context(), []string{"-rounds", "0"}, &bytes.Buffer{}), "-rounds")
	t.Setenv("ONCEBOX_POSTGRES_DSN", "")
	require.ErrorContains(t, run(t.Context(), nil, &bytes.Buffer{}), "make bench/consume")
}
