package subscription_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

func TestSet_ClosesAfterAPanicInSubscribe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		set := subscription.NewSet(time.Second)
		require.Panics(t, func() {
			_, _ = set.Start(t.Context(), func(context.Context, *subscription.Output) (subscription.Run, error) { panic("of a logger") })
		})
		require.NoError(t, set.Close())
	})
}
