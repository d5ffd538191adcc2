package jetstream

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"
)

func TestReadAnswer(t *testing.T) {
	t.Parallel()
	for said, want := range map[string]stored{
		`{"stream":"ORDERS","seq":12}`:                        {"ORDERS", 12, false},
		`{"stream":"ORDERS", "seq":12}`:                       {"ORDERS", 12, false},
		`{"stream":"ORDERS","domain":"leaf","seq":12}`:        {"ORDERS", 12, false},
		`{"stream":"ORDERS","seq":12,"duplicate":true}`:       {"ORDERS", 12, true},
		`{"seq":18446744073709551615,"stream":"ORDERS"}`:      {"ORDERS", 1<<64 - 1, false},
		`{"type":"x","stream":"\u004fRDERS","seq":12}` + "\n": {"ORDERS", 12, false},
	} {
		at, err := readAnswer([]byte(said))
		require.NoError(t, err, said)
		require.Equal(t, want, at, said)
	}
	for _, said := range []string{``, `+OK`, `{}`, `{"stream":"","seq":12}`, `{"stream":"ORDERS","seq":-1}`, `{"stream":"ORDERS","seq":12`} {
		_, err := readAnswer([]byte(said))
		require.ErrorIs(t, err, jetstream.ErrInvalidJSAck, said)
	}
	_, err := readAnswer([]byte(`{"error":{"code":400,"err_code":10054,"description":"message size exceeds maximum allowed"},"stream":"ORDERS","seq":0}`))
	require.True(t, isAnswer(err, messageTooLarge), "%v", err)
}

// expecting returns an async without a connection, and a function that lets it await an answer.
func expecting(t *testing.T) (*async, func(subject string) (reply string, answered <-chan error)) {
	a := &async{timeout: time.Minute, inbox: "inbox.", listening: true, waiting: make(map[uint64]waiting)}
	return a, func(subject string) (string, <-chan error) {
		answered := make(chan error, 2)
		number, err := a.expect(subject, func(_ stored, err error) { answered <- err })
		require.NoError(t, err)
		return a.inbox + strconv.FormatUint(number, 36), answered
	}
}

func TestAsync_ReportsEachTimeoutAtMostATenthLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, expect := expecting(t)
		for range 2 {
			began := time.Now()
			_, answered := expect("orders")
			require.ErrorIs(t, <-answered, jetstream.ErrAsyncPublishTimeout)
			require.WithinRange(t, time.Now(), began.Add(time.Minute), began.Add(66*time.Second))
			time.Sleep(time.Hour)
		}
	})
}

func TestAsync_GivesEachAnswerToItsMessageOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, expect := expecting(t)
		nobody := natsgo.Header{"Status": {"503"}}
		for want, answer := range map[error]natsgo.Msg{
			nil:                           {Header: nobody, Data: []byte(`{"stream":"ORDERS","seq":1}`)},
			jetstream.ErrNoStreamResponse: {Header: nobody},
			jetstream.ErrInvalidJSAck:     {},
		} {
			reply, answered := expect("orders")
			a.hear(&natsgo.Msg{Subject: a.inbox + "?"})
			require.Empty(t, answered)
			for range 2 {
				a.hear(&natsgo.Msg{Subject: reply, Header: answer.Header, Data: answer.Data})
			}
			require.Len(t, answered, 1)
			require.ErrorIs(t, <-answered, want)
		}
	})
}
