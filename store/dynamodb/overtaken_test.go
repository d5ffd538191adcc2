package dynamodb_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

func TestOvertaken_AFailureIsCountedOnce(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	other, claim := b.another(), claimOf(t, "1")
	failure := store.Failure{Claim: claim, Class: dedup.ClassTransient, MaxAttempts: 100, Letter: store.DeadLetter{Consumer: billing, ClaimID: claim.ID}}
	fail := func(by *bed) int {
		settled, err := by.Fail(t.Context(), failure)
		require.NoError(t, err)
		return settled.Attempts
	}
	fail(b)
	puts := 0
	b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation != "PutItem" {
			return ""
		}
		if puts++; puts == 1 {
			return dynamotest.Lost
		}
		for i := 0; i < 17 && puts == 2; i++ {
			fail(other)
		}
		return ""
	})
	_, err := b.Fail(t.Context(), failure)
	require.Equal(t, 1+1+17+1, fail(other))
	require.ErrorIs(t, err, store.ErrUnknownOutcome)
}

func TestOvertaken_ANewKeyIsCountedOnce(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		return map[string]dynamotest.Fault{"UpdateItem": dynamotest.Lost}[asked.Operation]
	})
	b.takeRun("1", 10)
	busy, err := b.BusiestScopes(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, 1, busy[0].Keys)
}

func TestOvertaken_ALetterThatComesAgainWhileItIsListedIsShown(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	other := b.another()
	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(t, "1").ID, Class: dedup.ClassPermanent, MessageID: "1"}
	require.NoError(t, other.Quarantine(t.Context(), letter))
	_, err := b.Letters(t.Context(), billing.Name, 10) // the first call also reads the layout
	require.NoError(t, err)
	comeAgain := sync.OnceValue(func() error { return other.Quarantine(t.Context(), letter) })
	b.wire.Inject(func(asked dynamotest.Request) dynamotest.Fault {
		if asked.Operation == "GetItem" {
			_ = comeAgain() // checked below
		}
		return ""
	})
	letters, err := b.Letters(t.Context(), billing.Name, 10)
	require.NoError(t, errors.Join(err, comeAgain()))
	require.Len(t, letters, 1)
	require.EqualValues(t, 2, letters[0].Seen)
}
