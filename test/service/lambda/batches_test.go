package lambda_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/lambdatest"
)

func TestLambda_AnswersWithItsUnfinishedMessages(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, answersWithItsUnfinishedMessages)
}

func TestLambda_OnMongoDB(t *testing.T) {
	t.Parallel()
	answersWithItsUnfinishedMessages(t, setup(t, onMongoDB, standard))
}

func answersWithItsUnfinishedMessages(t *testing.T, b *bed) {
	b.MaxAttempts = 2
	f := b.cold(oncebox.Config{})
	b.send("a", "bad", "b", "a")
	require.Equal(t, []string{"bad"}, b.call(f.invoke))
	b.hasPublished("a", "b")
	require.Empty(t, b.call(f.invoke))
	require.Equal(t, 2, b.onlyLetter(f, "bad").Attempts)
	require.ElementsMatch(t, []string{"a", "b", "bad", "bad"}, f.ran())
	require.Zero(t, b.lengthOf(b.orders))
	require.Zero(t, f.sqs.Counts()["DeleteMessageBatch"], "Lambda deletes")
}

func TestLambda_ByDefaultLosesNothingOnAMappingThatIgnoresTheAnswer(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, func(t *testing.T, b *bed) {
		b.Unconfirmed = true
		mended, frozen := b.warm(), b.process()
		b.send("a", "bad", "b")
		_, err := b.try(frozen.Invoke)
		require.ErrorIs(t, err, lambdatest.ErrFailed)
		require.ErrorContains(t, err, "1 of 3 messages are unfinished")
		require.Equal(t, 1, b.lengthOf(b.orders))
		b.hasPublished("a", "b")

		mended.mended.Store(true)
		b.call(mended.invoke)
		require.Equal(t, []string{"bad"}, mended.ran())
		b.send("bad", "c")
		b.call(frozen.Invoke)
		b.hasPublished("bad", "c")
		require.Zero(t, b.lengthOf(b.orders))
	})
}

func TestLambda_HoldsBackTheRestOfAFIFOGroup(t *testing.T) {
	t.Parallel()
	onEach(t, stores, fifo, func(t *testing.T, b *bed) {
		f := b.warm()
		b.send("a@1", "bad@1", "b@2", "c@1", "d@2", "e@1")
		require.Equal(t, []string{"bad", "c", "e"}, b.call(f.invoke))
		require.ElementsMatch(t, []string{"a", "bad", "b", "d"}, f.ran())
		f.mended.Store(true)
		b.until("the queue was empty", func() bool { b.call(f.invoke); return b.lengthOf(b.orders) == 0 })
		require.Equal(t, []string{"bad", "c", "e"}, f.ran()[4:])
	})
}

func TestLambda_GivesHandleAllItsBatch(t *testing.T) {
	t.Parallel()
	onEach(t, withOutbox, fifo, func(t *testing.T, b *bed) {
		b.TakesAll = true
		f := b.warm()
		b.send("a", "b", "c", "b", "d")
		require.Empty(t, b.call(f.invoke))
		require.Equal(t, map[string][]string{onPostgres: {"a", "b+c+d"}, onDynamoDB: {"a", "b", "c", "d"}}[b.Store], f.ran())
		b.send("e", "bad", "f", "g@2")
		require.Equal(t, []string{"bad", "f"}, b.call(f.invoke))
		b.hasPublished("a", "b", "c", "d", "e", "g")
	})
}

func TestLambda_RunsARedrivenLetter(t *testing.T) {
	t.Parallel()
	onEach(t, withOutbox, fifo, func(t *testing.T, b *bed) {
		b.MaxAttempts = 1
		f, operator := b.warm(), b.cold(oncebox.Config{})
		b.send("bad")
		require.Empty(t, b.call(f.invoke))
		for _, mended := range []bool{false, true} { // the queue must not take the second for a duplicate
			f.mended.Store(mended)
			_, err := operator.store.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: b.onlyLetter(f, "bad").ID, Who: "test", Why: "mended"}})
			require.NoError(t, err)
			b.tend(f.invoke)
			require.Equal(t, 1, b.lengthOf(b.orders))
			require.Empty(t, b.call(f.invoke))
		}
		b.hasPublished("bad")
	})
}
