package handlers_test

import (
	"errors"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
)

// refuser returns a function that delivers an order to a handler which refuses all. The tag is its fingerprint.
func (b *bed) refuser(st store.Inbox) func(uuid, order, tag string) {
	handler := b.consumer(st, "billing", func(c *consumer.Config) {
		c.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
			schema := dedup.Schema{Action: "bill", Fields: []dedup.Field{{Name: "tag"}}}
			return schema.Fingerprint(map[string]dedup.Value{"tag": dedup.Bytes([]byte(tag(msg)))})
		}
	}).Middleware(func(*message.Message) ([]*message.Message, error) {
		return nil, dedup.Permanent(errors.New("no stock"))
	})
	return func(uuid, order, tag string) {
		msg := message.NewMessage(uuid, []byte("ada@example.com"))
		msg.Metadata = message.Metadata{"order_id": order, "tag": tag, "x-delivery-count": dedup.RandomMessageID()}
		_, err := handler(msg)
		require.NoError(b.t, err)
	}
}

func TestLetters_OfIntentsThatDifferOnlyInMetadataAreKeptApart(t *testing.T) {
	b := newBed(t)
	deliver := b.refuser(b.store())
	for _, tag := range []string{"red", "green", "blue", "red", "green", "blue"} {
		deliver("same", "o1", tag)
		deliver("same", "", tag)
	}
	require.Equal(t, "blue blue green green red red", b.list(`SELECT metadata->>'tag' FROM oncebox.dead_letter`))
	require.Contains(t, b.String(), b.list(`SELECT id FROM oncebox.dead_letter WHERE class = 'key_reused' AND metadata->>'tag' = 'green'`))
}

func TestLetters_ThatWereErasedAreNotStoredAgain(t *testing.T) {
	b := newBed(t)
	st := b.store()
	deliver := b.refuser(st)
	send := func(uuid string) {
		deliver(uuid, "o1", "red")
		deliver("reused", "o1", "green")
		deliver("keyless", "", "red")
	}
	send("first")
	var pieces []store.Content
	_, err := st.Search(t.Context(), "dead_letter", nil, func(piece store.Content) { pieces = append(pieces, piece) })
	require.NoError(t, err)
	require.Len(t, pieces, 3)
	for _, piece := range pieces {
		_, err := st.Erase(t.Context(), store.ErasureOrder{Place: "dead_letter", Key: piece.Key, Who: "ann", Why: "request 17"})
		require.NoError(t, err)
	}
	send("first")
	send("second")
	deliver("other", "o1", "blue")
	require.Equal(t, "other", b.dead())
}
