package storetest

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

func keys() []fact {
	return []fact{
		{"only new keys flood a scope, and only for a minute", withBase | withRecords, flooding},
		{"shadow claims and those of other consumers are apart", withRecords, func(t *testing.T, b bench) {
			claim := recordOf(t, "1")
			b.own(claim)
			for _, consumer := range []store.Consumer{
				{Name: billing.Name, Retention: day, Shadow: true}, {Name: "shipping", Retention: day},
			} {
				other := claim
				other.Claim = claimFor(t, consumer, claim.Key)
				require.Equal(t, consumer, b.own(other).Consumer)
			}
		}},
		{"a claim's own times take no part", withBase | withRecords, func(t *testing.T, b bench) {
			now, err := b.Inbox.Now(t.Context())
			require.NoError(t, err)
			for i, off := range []time.Duration{-day, -time.Hour, time.Hour, 10 * day} {
				claim := recordOf(t, fmt.Sprint(i))
				claim.At, claim.Key.At, claim.Wait = now.Add(off), now.Add(off), time.Minute
				b.own(claim)
				_, held, err := b.Records.Take(t.Context(), claim)
				require.NoError(t, err)
				require.WithinDuration(t, held.Now.Add(leaseLength), held.Record.LockedUntil, time.Minute)
			}
		}},
		{"a claim that is wrong is refused with its field", withRecords, func(t *testing.T, b bench) {
			for field, claim := range wrong(t) {
				_, held, err := b.Records.Take(t.Context(), claim)
				require.ErrorContains(t, err, field)
				require.Nil(t, held)
				_, err = b.Records.Reclaim(t.Context(), claim, 1)
				require.ErrorContains(t, err, field)
				_, err = b.Records.Renew(t.Context(), claim, 1)
				require.ErrorContains(t, err, field)
			}
			for _, length := range []time.Duration{0, -time.Second} {
				err := b.Records.Extend(t.Context(), b.own(recordOf(t, length.String())), length)
				require.ErrorContains(t, err, "is not positive")
			}
			_, err := b.Records.Find(t.Context(), dedup.ClaimID{}, "")
			require.ErrorContains(t, err, "ID")
		}},
	}
}

func flooding(t *testing.T, b bench) {
	now, err := b.Inbox.Now(t.Context())
	require.NoError(t, err)
	b.advance(now.Truncate(time.Minute).Add(time.Minute + time.Second).Sub(now)) // a minute begins

	claims := make([]store.RecordClaim, 5)
	for i := range claims {
		claims[i] = recordOf(t, fmt.Sprint(i))
		claims[i].NewKeys = 3
	}
	for _, claim := range claims[:3] {
		b.own(claim)
	}
	_, held, err := b.Records.Take(t.Context(), claims[3])
	require.ErrorIs(t, err, store.ErrFlooded)
	require.Nil(t, held)
	held, err = b.Records.Find(t.Context(), claims[3].ID, "")
	require.NoError(t, err)
	require.Nil(t, held)

	_, held, err = b.Records.Take(t.Context(), claims[0])
	require.NoError(t, err, "a duplicate is no new key")
	require.NotNil(t, held)
	elsewhere := claims[3]
	elsewhere.Key.Scope = "another tenant"
	elsewhere.Claim = claimFor(t, billing, elsewhere.Key)
	b.own(elsewhere)

	b.advance(time.Minute)
	b.own(claims[3])
	b.own(claims[4])
}
