package main

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/internal/testing/child"
)

// The figures of this run mean nothing. It shows that each way runs, and that its books are right.
func TestWide_RunsEachRow(t *testing.T) {
	command := filepath.Join(t.TempDir(), "oncebox")
	require.NoError(t, child.Build(t.Context(), "-o", command, "github.com/oncebox/oncebox/cmd/oncebox"))
	names := []string{"redrivefar"}
	for _, compared := range rows {
		names = append(names, compared.name)
	}
	var out bytes.Buffer
	args := append(strings.Fields("-volatile -rounds 1 -scale 0.005 -warmup 3"), "-oncebox", command, "-only", strings.Join(names, ","))
	require.NoError(t, run(t.Context(), args, &out))
	require.Regexp(t, `\nWIDE `+strings.Join(names, `=\d+\.\d+ `)+`=\d+\.\d+ lost=0 doubled=0\n$`, out.String())
	require.Regexp(t, `\nredrivefar .* [1-9]\d*\.\d\d \([1-9]\d*\.\d\d\)\n`, out.String(), "round trips are counted")
}

func TestTally_CountsWhatIsLostOrDoubled(t *testing.T) {
	for _, books := range []struct{ effects, distinct, lost, doubled int }{
		{effects: 10, distinct: 10},
		{effects: 9, distinct: 9, lost: 1},
		{effects: 11, distinct: 10, doubled: 1},
		{effects: 10, distinct: 8, lost: 2, doubled: 2},
		{effects: 11, distinct: 11, doubled: 1},
	} {
		played := turn{stopwatch: &stopwatch{total: 10}}
		played.tally(books.effects, books.distinct)
		require.Equal(t, []int{books.lost, books.doubled}, []int{played.lost, played.doubled}, "%+v", books)
	}
}

func TestStopwatch_LeavesOutTheWarmup(t *testing.T) {
	var trips int64
	watch := newStopwatch(2, 3, func() int64 { return trips })
	for _, tripsOfMessage := range []int64{100, 100, 3, 4, 5, 100} {
		trips += tripsOfMessage
		watch.add(1)
	}
	require.NoError(t, watch.awaitAll(t.Context()))
	_, tripsOfEach := watch.pace()
	require.Equal(t, 4.0, tripsOfEach)
}

func TestReport_HasTheMedianRatioAndFailsForALoss(t *testing.T) {
	played := &contest{row: row{name: "loop"}, isFar: true, rounds: []round{
		{baseline: result{rate: 100}, ours: result{rate: 90}},
		{baseline: result{rate: 400}, ours: result{rate: 100, lost: 1}},
		{baseline: result{rate: 200}, ours: result{rate: 100}},
	}}
	var out bytes.Buffer
	require.ErrorContains(t, report(&out, []*contest{played}), "lost or doubled")
	require.Contains(t, out.String(), "\nWIDE loopfar=0.500 lost=1 doubled=0\n")
}

func TestWide_WrongUseIsExplained(t *testing.T) {
	require.ErrorContains(t, run(t.Context(), []string{"-only", "loop,x"}, &bytes.Buffer{}), `-only: "x" is none of redrive, drain`)
	require.ErrorContains(t, run(t.Context(), []string{"-scale", "0"}, &bytes.Buffer{}), "-scale")
}
