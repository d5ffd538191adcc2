package consumer_test

import (
	"errors"
	"net"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/memory"
)

func TestKeys_AnOutageWhileAMessageIsReadMakesNoDeadLetter(t *testing.T) {
	t.Parallel()
	var outage error
	for name, config := range map[string]consumer.Config{
		"Key":         {Key: consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { return dedup.Key{Scope: dedup.Global, ID: "1"}, outage })},
		"Fingerprint": {Key: consumer.MessageUUID(), Fingerprint: func(*message.Message) (dedup.Fingerprint, error) { return dedup.Fingerprint{}, outage }},
		"Version":     {Key: consumer.MessageUUID(), Version: func(*message.Message) (string, int64, error) { return "ann", 1, outage }},
	} {
		config.Name, config.MaxAttempts, config.NackDelay = "books", 1, -1
		books, err := consumer.New(memory.New(), config)
		require.NoError(t, err)
		runs := 0
		handler := books.Middleware(func(*message.Message) ([]*message.Message, error) { runs++; return nil, nil })
		for _, outage = range []error{dedup.NotNow(errors.New("503")), &net.OpError{Op: "dial", Err: errors.New("refused")}, nil} {
			_, err := handler(message.NewMessage("1", nil))
			require.ErrorIs(t, err, outage, name)
		}
		require.Equal(t, 1, runs, name)
	}
}

func TestKeys_AnOutageAtTheBrokersLastTryKeepsTheMessageAsUnread(t *testing.T) {
	t.Parallel()
	st := memory.New()
	books, err := consumer.New(st, consumer.Config{Name: "books", Key: consumer.KeyFunc(func(*message.Message) (dedup.Key, error) {
		return dedup.Key{}, dedup.NotNow(errors.New("503"))
	})})
	require.NoError(t, err)
	msg := message.NewMessage("1", nil)
	consumer.FeedbackFor(msg)
	flow.NoteOf(msg).Last = true
	_, err = books.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, nil })(msg)
	require.NoError(t, err)
	letters, err := st.Letters(t.Context(), "books", 10)
	require.NoError(t, err)
	require.Len(t, letters, 1)
	require.Equal(t, dedup.ClassInvalidKey, letters[0].Class)
}
