package engine_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/rebuild"
	"github.com/oncebox/oncebox/internal/restore/age"
	"github.com/oncebox/oncebox/store"
)

func TestRebuild_SendsWhatNoOtherHasSent(t *testing.T) {
	onEach(t, transactional|wholeBatch, func(b *bed) {
		b.send(message{id: "failed", fails: always, err: errDeclined})
		b.with(rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}, Before: time.Now().Add(-time.Hour)}))
		b.send(message{id: "history", age: time.Hour + instant, muted: true}, message{id: "new", age: time.Hour}, message{id: "failed", age: 2 * time.Hour})
		b.judge()

		// The earlier consumer finds the claims of the lineage.
		b.with(rebuilds(rebuild.Lineage{Root: "billing", Until: time.Now()}), func(b *bed) { b.config.Name = "billing" })
		b.wait(age.Skew)
		b.send(message{id: "late", key: "new", content: "2"})
		require.Len(b.t, b.published("booked"), 2)
		b.with(func(b *bed) { b.config.Name = "other" })
		b.wait(instant)
		b.send(message{id: "later", key: "new", content: "3"})
		require.Len(b.t, b.published("booked"), 3, "no other has seen a message after they were retired")
	})
}

func TestRebuild_ThatBeginsDuringARunLetsItRunAgain(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.with(rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}, Before: time.Now()}))
		lineage := b.service.Lineage.Swap(nil)
		b.send(message{id: "a", age: time.Hour, muted: true, first: func(context.Context, *process) error { b.service.Lineage.Store(lineage); return nil }})
		b.judge()
	})
}

func TestRebuild_WaitsWhileAnotherMaySendTheEvents(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.before("Unit.Commit", func() {
			b.config.Name, b.config.StoreRetries = "billing", 0
			other := b.start()
			defer other.cancel()
			b.publish(message{id: "copy", key: "a"})
			_, outcome := other.pass(other.input(b.queue[0], nil))
			require.ErrorIs(b.t, outcome.Err(), store.ErrConflict)
		})
		require.NoError(b.t, b.try(message{id: "a"}))
		b.judgeEffects()
	}, rebuilds(rebuild.Lineage{Root: "billing"}))
}

func TestRebuild_KeepsTheAgeOfHistoryOverARetry(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.with(rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}, Before: time.Now()}))
		b.send(message{id: "a", age: time.Hour, fails: 1, muted: true})
		b.judge()
	}, defers)
}

func TestRebuild_SendsNothingForALetterThatWasDropped(t *testing.T) {
	simulated(t, single, func(b *bed) {
		b.service.WasDropped = func(rebuild.Unfinished) bool { return true }
		b.send(message{id: "a", muted: true})
		b.judge()
	}, rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}}))
}

func TestRebuild_GivesItsEventsTheIDsOfTheEarlierConsumer(t *testing.T) {
	onEach(t, single|batches, func(b *bed) {
		expected := dedup.NewMessageID(b.claimOf("b"), 0)
		b.with(rebuilds(rebuild.Lineage{Root: "billing", Earlier: []string{"billing"}, Sender: "billing"}))
		b.send(message{id: "a"}, message{id: "b"})
		require.Equal(b.t, expected, b.published("booked")[1].ID)
	})
}
