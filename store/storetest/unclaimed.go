package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// keepUnclaimed defers messages without a claim, in one lane.
func (b bench) keepUnclaimed(ids ...string) {
	b.t.Helper()
	for _, id := range ids {
		message := deferredOf(b.t, id, "unclaimed")
		message.ClaimID = dedup.ClaimID{}
		_, err := b.deferring().Defer(b.t.Context(), message, 0)
		require.NoError(b.t, err)
	}
}

// quarantineDue makes a letter of a message that was taken, which holds its lane, and acks that as a consumer does.
func (b bench) quarantineDue(due store.Due) store.LetterOrder {
	b.t.Helper()
	letter := store.DeadLetter{Consumer: billing, Topic: due.Topic, MessageID: due.MessageID, Holds: &due.Deferred}
	order := redrive(b.quarantined(letter, dedup.ClassInvalidKey)).LetterOrder
	b.finishDue(due)
	return order
}

func unclaimed() []fact {
	return []fact{
		{"AQuarantinedLetterHoldsItsLaneEachTime", withDeferring | withRepairs, func(t *testing.T, b bench) {
			b.keepUnclaimed("1", "2", "3")
			for round := range 2 {
				due := b.takeDue("1")[0]
				require.Zero(t, due.ClaimID)
				require.Equal(t, round > 0, due.Redriven)
				order := b.quarantineDue(due)
				b.passTime(time.Hour)
				b.tend()
				b.takeDue()
				b.sendAgain(order)
			}
			b.finishDue(b.takeDue("1")[0])
			second := b.takeDue("2")[0]
			require.False(t, second.Redriven)
			require.NoError(t, b.Repairs.DropLetter(t.Context(), b.quarantineDue(second)))
			b.takeDue("3")
		}},
		{"MessagesWithoutAClaimAreNotCounted", withDeferring, func(t *testing.T, b bench) {
			b.keepUnclaimed("1", "2")
			require.Zero(t, b.tend())
			b.putAside("3", "a", 0)
			require.Equal(t, 1, b.tend())
		}},
	}
}
