package layouts_test

import (
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store"
)

var mailing = store.Retrier{Consumer: store.Consumer{Name: "mailing", Retention: 24 * time.Hour}, Topic: "orders"}

// deferred adds a message to the one lane, and reports whether it is the first there.
func (s shop) deferred(st store.Deferring, id string) bool {
	claim := s.claim(mailing.Consumer, id).ID
	first, err := st.Defer(s.Context(), store.Deferred{
		ID: claim, Lane: [16]byte{1}, Consumer: mailing.Consumer, ClaimID: claim, Topic: mailing.Topic, MessageID: id, Metadata: metadata, Payload: payload,
	}, 0)
	require.NoError(s, err)
	return first
}

func (s shop) writeDeferred(st store.Deferring) {
	require.True(s, s.deferred(st, "first"))
	require.False(s, s.deferred(st, "second"))
}

func (s shop) finishDeferred(st store.Deferring) {
	require.False(s, s.deferred(st, "third"))
	for _, id := range []string{"first", "second", "third"} {
		var due store.Due
		require.EventuallyWithT(s, func(t *assert.CollectT) {
			taken, _, err := st.TakeDeferred(s.Context(), mailing, 10, time.Hour)
			require.NoError(t, err)
			require.Len(t, taken, 1)
			due = taken[0]
		}, patience, glance)
		require.Equal(s, []any{id, metadata, payload}, []any{due.MessageID, due.Metadata, due.Payload})
		require.NoError(s, st.FinishDeferred(s.Context(), due))
	}
}

// writeAll is write for the releases that can defer.
func (s shop) writeAll() {
	s.write()
	if st, is := s.st.(store.Deferring); is {
		s.writeDeferred(st)
	}
}
