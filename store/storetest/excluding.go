package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func excluding() []fact {
	return []fact{
		{"one run of a consumer is alone until it ends, or its lease does", withRecords | withExcluding, func(t *testing.T, b bench) {
			alone := func(claim store.RecordClaim) bool {
				ok, err := inInbox[store.Excluding](b).Exclude(t.Context(), billing.Name, claim.ID)
				require.NoError(t, err)
				return ok
			}
			first, second, third := recordOf(t, "1"), recordOf(t, "2"), recordOf(t, "3")
			lease := b.own(first)
			b.own(second)
			require.True(t, alone(first))
			require.False(t, alone(second))
			require.True(t, alone(first), "a run may ask again")
			require.NoError(t, b.Records.SettleRecord(t.Context(), lease, store.Ending{}, nil))
			require.True(t, alone(second))
			b.advance(2*leaseLength + b.Skew)
			b.own(third)
			require.True(t, alone(third))
		}},
	}
}
