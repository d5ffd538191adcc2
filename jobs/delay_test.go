package jobs_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

func TestJob_EveryProcessObeysRetryAfter(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.works(func(context.Context, time.Time) error {
			return dedup.RetryAfter(errors.New("rate limit"), 10*time.Minute)
		})
		stop := b.start()
		defer b.start()()
		time.Sleep(time.Hour + time.Minute)
		stop()
		defer b.start()()
		time.Sleep(8 * time.Minute)
		for range 3 {
			require.Equal(t, []string{"01-01 01:00"}, b.began())
			time.Sleep(10 * time.Minute)
		}
		require.Empty(t, b.began())
	})
}
