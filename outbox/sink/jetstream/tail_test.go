package jetstream

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// stretches are the stretches of a stream that were read.
type stretches [][2]uint64

func (s *stretches) between(_ context.Context, from, to uint64, visit visit) (uint64, error) {
	*s = append(*s, [2]uint64{from, to})
	for sequence := from; sequence <= to; sequence++ {
		visit("o/0", sent{sequence: sequence, id: fmt.Sprint(sequence)})
	}
	return to, nil
}

func (*stretches) first(context.Context, time.Time) (uint64, error) { return 1, nil }

// A bucket's last message may have been far behind the end of a stream that was made again.
func TestTail_WhatComesAfterThePlaceOfAFormerStreamIsRead(t *testing.T) {
	t.Parallel()
	var read stretches
	tail := &tail{outbox: "o/"}
	for _, place := range []struct{ from, to, holds uint64 }{{1000, 50, 0}, {1, 50, 50}, {1, 80, 80}} {
		found, _, err := tail.read(t.Context(), &read, "o/0", milestone{Sequence: place.from}, place.to)
		require.NoError(t, err)
		require.EqualValues(t, place.holds, len(found))
	}
	require.Equal(t, stretches{{1, 50}, {51, 80}}, read)
}

func TestParseMark_ReadsBothFormatsAndNothingOfAnotherSink(t *testing.T) {
	t.Parallel()
	require.Equal(t, mark{"ORDERS": {Sequence: 7, ID: "a", Shared: true}}, parseMark(`{"ORDERS":{"seq":7,"id":"a","shared":true}}`))
	require.Equal(t, mark{"ORDERS": {Sequence: 7}}, parseMark(`{"ORDERS":7}`))
	require.Empty(t, parseMark(`{"ORDERS":7,"INVOICES":"other"}`))
}
