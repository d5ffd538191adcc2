//go:build unix

package main

import (
	"context"
	"math"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Allocation is counted for the whole process, so these tests are not parallel.

func TestInputs_TenTimesAsMuchAllocatesAboutTenTimesAsMuch(t *testing.T) {
	for _, one := range inputs() {
		if one.control {
			continue
		}
		// The runtime allocates too, for example when it starts a thread, so the least of three runs counts.
		allocated := func(size int) float64 {
			least := math.Inf(1)
			for range 3 {
				spent, err := one.costAt(t.Context(), size, 0)
				require.NoError(t, err, one.String())
				least = min(least, spent.allocated)
			}
			return least
		}
		size := max(one.usual/4, 1)
		require.Less(t, allocated(10*size), 20*allocated(size)+1, "%s: slices and maps grow in steps, but what is quadratic gives 100", one.String())
	}
}

func TestRequests_OfOneMebibyteAllocateLessThan64MB(t *testing.T) {
	for door, names := range map[string][]string{
		guardDoor: {"zeros", "long numbers", "nested lists"}, "SendGrid": {"nested objects", "empty events"}, "Adyen": {"nested lists"}, "Meta": {"empty events"},
	} {
		for _, name := range names {
			body := shapes(door)[name]()
			require.InDelta(t, mebibyte-20_000, len(body), 20_000)
			handler, err := open(door)
			require.NoError(t, err)
			request := input{of: func(int) work {
				return func(ctx context.Context) error { serve(ctx, handler, body); return nil }
			}}
			spent, err := request.costAt(t.Context(), 0, 0)
			require.NoError(t, err)
			require.Less(t, spent.allocated, 64e6, "%s to %s", name, door)
		}
	}
}

func TestInputs_CoverEachRowOfTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/limits.md")
	require.NoError(t, err)
	var stated, measured []string
	for line := range strings.Lines(string(page)) {
		if cells := strings.Split(line, "|"); len(cells) == 6 && strings.ContainsAny(cells[2], "0123456789") {
			row, _, _ := strings.Cut(strings.TrimSpace(cells[1]), ",")
			stated = append(stated, row)
		}
	}
	for _, one := range append(inputs(), inputsElsewhere("")...) {
		if !slices.Contains(measured, one.row) {
			measured = append(measured, one.row)
		}
	}
	require.ElementsMatch(t, stated, measured)
}
