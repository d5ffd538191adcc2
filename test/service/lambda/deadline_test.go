package lambda_test

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
)

// atOnce is onEach for tests that mostly wait. They take no turns, however few cores there are.
func atOnce(t *testing.T, stores []string, suffix string, test func(*testing.T, *bed)) {
	var all sync.WaitGroup
	for _, on := range stores {
		all.Go(func() { t.Run(on, func(t *testing.T) { test(t, setup(t, on, suffix)) }) })
	}
	all.Wait()
}

func TestLambda_StopsBeforeItsDeadlineAndBlamesOnlyWhatIsTooSlow(t *testing.T) {
	t.Parallel()
	atOnce(t, stores, fifo, func(t *testing.T, b *bed) {
		b.MaxAttempts = 1
		f := b.warm()
		b.send("a", "slow", "b", "c")
		require.Equal(t, []string{"b", "c"}, b.call(f.briefly))
		require.Equal(t, []string{"a", "slow"}, f.ran())
		b.until("the queue was empty", func() bool { b.call(f.invoke); return b.lengthOf(b.orders) == 0 })
		require.Equal(t, []string{"a", "slow", "b", "c"}, f.ran())
		require.Contains(t, b.onlyLetter(f, "slow").Reason, "the call of the function is near its deadline")
	})
}

func TestLambda_AHungHandlerIsKilledWithItsCallWhichFreesItsKey(t *testing.T) {
	t.Parallel()
	atOnce(t, stores, fifo, func(t *testing.T, b *bed) {
		mended, hanging := b.warm(), b.process()
		hanging.Timeout = brief
		b.send("a", "hung")
		_, err := b.try(hanging.Invoke)
		require.ErrorIs(t, err, lambdatest.ErrKilled, "it must not go on between calls")
		require.Equal(t, 1, b.lengthOf(b.orders), "what was finished does not share its fate")

		mended.mended.Store(true)
		b.send("hung@2")
		require.Empty(t, b.call(mended.invoke), "the key is free within BusyHold")
		require.Equal(t, []string{"hung"}, mended.ran())
	})
}

func TestLambda_ABatchThatIsTooSlowIsTakenApartInTheNextCall(t *testing.T) {
	t.Parallel()
	b := setup(t, onPostgres, fifo)
	b.TakesAll = true
	f := b.warm()
	b.send("a", "b", "slow", "c")
	require.Equal(t, []string{"b", "slow", "c"}, b.call(f.briefly))
	f.mended.Store(true)
	b.until("the queue was empty", func() bool { b.call(f.invoke); return b.lengthOf(b.orders) == 0 })
	require.Equal(t, []string{"a", "b+slow+c", "b", "slow", "c"}, f.ran(), "only a message that is alone uses up attempts")
}
