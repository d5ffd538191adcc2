package jobs_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

func TestJob_AnOutageOfAnotherDatabaseUsesNoAttempts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := setup(t, nil)
		b.works(func(context.Context, time.Time) error { return errors.New("Error 1040 (08004): Too many connections") })
		defer b.start()()
		time.Sleep(70 * time.Minute)
		b.works(nothing)
		time.Sleep(time.Minute)
		require.Len(t, b.records(store.ChooseCompleted), 1)
	})
}
