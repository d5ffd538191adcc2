//go:build unix

package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// Allocation is counted for the whole process, so these tests are not parallel.

func TestInputs_TenTimesAsMuchAllocatesAboutTenTimesAsMuch(t *testing.T) {
	for _, one := range inputs() {
		if one.control {
			continue
		}
		size := max(one.usual/4, 1)
		usual, err := one.costAt(t.Context(), size, 0)
		require.NoError(t, err, one.name)
		large, err := one.costAt(t.Context(), 10*size, 0)
		require.NoError(t, err, one.name)
		require.Less(t, large.bytes/usual.bytes, 20.0, "%s: slices and maps grow in steps, but what is quadratic gives 100", one.name)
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
			require.Less(t, spent.bytes, 64e6, "%s to %s", name, door)
		}
	}
}
