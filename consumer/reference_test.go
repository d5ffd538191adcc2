package consumer_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// With another reference, a reconciler would find no payment and allow a second one.
func TestReconciliation_GetsTheHandlersReferenceOrAnError(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ withheld, withholdsNow, ownerBound bool }{
		"plain key":             {},
		"plain key of an owner": {ownerBound: true},
		"withheld key":          {withheld: true, withholdsNow: true},
		"withheld, of an owner": {withheld: true, withholdsNow: true, ownerBound: true},
		"no longer withheld":    {withheld: true},
		"withheld only since":   {withholdsNow: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			st := memory.New()
			payments := func(withhold bool) *consumer.Leased {
				made, err := consumer.NewLeased(st, consumer.LeasedConfig{
					Config:   consumer.Config{Name: "payments", Key: consumer.NoMessages()},
					Recovery: consumer.Manual(), WithholdKeys: withhold, OwnerBound: row.ownerBound,
				})
				require.NoError(t, err)
				return made
			}
			references := func(ctx context.Context) map[string]string {
				found := make(map[string]string)
				for _, step := range []string{"", "fee", "not called"} {
					if reference, err := provider.Reference(provider.WithStep(ctx, step)); err == nil {
						found[step] = reference
					} else {
						assert.ErrorIs(t, err, provider.ErrNoReference)
					}
				}
				return found
			}
			var sent, asked map[string]string
			pay := func(ctx context.Context) (store.Answer, error) {
				sent = references(ctx)
				for _, step := range []string{"", "fee"} {
					_, err := provider.Begin(provider.WithStep(ctx, step), provider.BankTransfer(), provider.AttemptConfig{
						Operation: "transfer", Parameters: map[string]dedup.Value{"cents": dedup.Int(100)},
					})
					require.NoError(t, err)
				}
				return store.Answer{}, errors.New("timeout")
			}
			for range 2 { // the retry parks it
				_, err := payments(row.withheld).Do(t.Context(), consumer.Request{Key: dedup.Key{Scope: "shop", ID: "o1"}}, pay)
				require.Error(t, err)
			}
			require.Len(t, sent, 3)

			all, err := consumer.NewReconciliation(payments(row.withholdsNow), consumer.ReconciliationConfig{
				Ask: consumer.ReconcilerFunc(func(ctx context.Context, _ consumer.Pending) (consumer.Finding, error) {
					asked = references(ctx)
					return consumer.Finding{}, nil
				}),
			})
			require.NoError(t, err)
			_, err = all.Once(t.Context())
			require.NoError(t, err)
			if row.withheld {
				delete(sent, "not called")
			}
			require.Equal(t, sent, asked)
		})
	}
}
