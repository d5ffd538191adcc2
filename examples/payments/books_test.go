package main

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReport_WrongBooksAreAnError(t *testing.T) {
	t.Parallel()
	var right books
	right.enter(1, 1, 1)
	right.enter(3, 1, 1)
	require.NoError(t, report(io.Discard, right, 1, 1))
	require.ErrorContains(t, report(io.Discard, right, 1, 0), "parked: 1, resolved: 0")
	for want, order := range map[string][3]int{
		"charged twice: 1":           {2, 2, 1},
		"lost: 1, invoices: 2":       {0, 0, 0},
		"lost: 1, invoices: 3":       {1, 0, 1},
		"lost: 0, invoices: 4 for 3": {1, 1, 2},
	} {
		wrong := right
		wrong.enter(order[0], order[1], order[2])
		require.ErrorContains(t, report(io.Discard, wrong, 0, 0), want)
	}
}
