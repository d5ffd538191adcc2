package dynamodb_test

import (
	"bytes"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// eraseMarked erases all content with the word "marked".
func (b *bed) eraseMarked() {
	b.search(func(place string, piece store.Content) {
		for _, field := range piece.Fields {
			if bytes.Contains(field.Value, []byte("marked")) {
				_, err := b.Erase(b.t.Context(), store.ErasureOrder{Place: place, Key: piece.Key, Who: "ann", Why: "request 17"})
				require.NoError(b.t, err)
			}
		}
	})
}

func largeLetter() store.DeadLetter {
	return store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: "1", Payload: bytes.Repeat([]byte("marked "), 250_000)}
}

func TestParts_OfALetterWhoseProcessHasDiedAreErasedAndExpire(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	expire := func() {
		b.Advance(2 * time.Hour)
		_, err := b.Expire(t.Context(), store.ExpiryOrder{Part: store.SweepLetters, After: time.Hour})
		require.NoError(t, err)
	}
	for _, remove := range []func(){b.eraseMarked, expire} {
		dying, sent := b.another(), new(atomic.Int64)
		dying.wire.Inject(func(r dynamotest.Request) dynamotest.Fault {
			if sent.Add(int64(len(r.Body))) > 1<<20 {
				return dynamotest.Unsent
			}
			return ""
		})
		require.Error(t, dying.Quarantine(t.Context(), largeLetter()))
		require.NotEmpty(t, b.holding("marked"))
		remove()
		require.Empty(t, b.holding("marked"))
	}
}

func TestParts_ThatAreErasedWhileTheyAreWrittenAreWrittenAgain(t *testing.T) {
	t.Parallel()
	b, letter := open(t, dynamodb.Config{}), largeLetter()
	writer, parts := b.another(), new(atomic.Int64)
	writer.wire.Inject(func(r dynamotest.Request) dynamotest.Fault {
		if len(r.Body) > 100_000 && parts.Add(1) == 2 {
			b.eraseMarked()
		}
		return ""
	})
	require.NoError(t, writer.Quarantine(t.Context(), letter))
	found, err := b.FindLetter(t.Context(), letter.ID())
	require.NoError(t, err)
	require.True(t, bytes.Equal(letter.Payload, found.Payload))
	b.eraseMarked()
	require.Empty(t, b.holding("marked"))
	b.search(func(place string, _ store.Content) { require.NotEqual(t, "loose parts", place) })
}

func TestErase_KeepsALetterFromBeingStoredAgain(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	c, err := consumer.New(b.Store, consumer.Config{Name: billing.Name, Key: consumer.MessageUUID()})
	require.NoError(t, err)
	handler := c.Middleware(func(*message.Message) ([]*message.Message, error) {
		return nil, dedup.Permanent(errors.New("no stock"))
	})
	for _, stored := range []int{1, 0} {
		_, err := handler(message.NewMessage("1", []byte("marked")))
		require.NoError(t, err)
		require.Len(t, b.holding("marked"), stored)
		b.eraseMarked()
	}
}
