package lambda_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// aged returns an event with orders that were sent long ago, and received that often.
func (b *bed) aged(age time.Duration, receives int, ids ...string) []byte {
	var event events.SQSEvent
	for _, id := range ids {
		event.Records = append(event.Records, events.SQSMessage{
			MessageId: id, ReceiptHandle: "none", EventSourceARN: b.orders.ARN, Body: fmt.Sprintf(`{"ID": %q}`, id),
			Attributes: map[string]string{"SentTimestamp": fmt.Sprint(time.Now().Add(-age).UnixMilli()), "ApproximateReceiveCount": strconv.Itoa(receives)},
		})
	}
	encoded, err := json.Marshal(event)
	require.NoError(b.t, err)
	return encoded
}

func numbered(format string, count int) (all []string) {
	for i := range count {
		all = append(all, fmt.Sprintf(format, i))
	}
	return all
}

func TestLambda_BrakesOnEachStore(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, func(t *testing.T, b *bed) {
		b.MaxAttempts = 2
		f := b.warm()
		for receives := range 3 {
			_, err := f.invoke(t.Context(), b.aged(time.Minute, receives+1, numbered("bad%d", 34)...))
			require.NoError(t, err)
		}
		require.Contains(t, f.logged(), feedback.BrakeOn)
		letters, err := f.store.ListLetters(t.Context(), store.LetterQuery{}, 100)
		require.NoError(t, err)
		require.Less(t, len(letters), 32)
		_, err = f.invoke(t.Context(), b.aged(time.Minute, 9, append(numbered("bad%d", 36), "healthy")...))
		require.NoError(t, err)
		require.Contains(t, f.ran(), "healthy", "it was only returned so far, and must get by")
	})
}

func TestLambda_KeepsAMessageThatSQSIsAboutToDelete(t *testing.T) {
	t.Parallel()
	onEach(t, stores, standard, func(t *testing.T, b *bed) {
		f := b.warm()
		answer, err := f.invoke(t.Context(), b.aged(4*24*time.Hour-time.Minute, 1, "bad"))
		require.NoError(t, err)
		require.NotContains(t, string(answer), "bad")
		require.Equal(t, dedup.ClassExhausted, b.onlyLetter(f, "bad").Class)
	})
}

func TestLambda_ThatCannotStartDelaysItsMessages(t *testing.T) {
	t.Parallel()
	b := setup(t, onPostgres, standard)
	f, delays := b.cold(oncebox.Config{}), make(chan int, 1)
	f.remove()
	f.sqs.Inject(func(asked sqstest.Request) sqstest.Fault {
		if asked.Operation == "ChangeMessageVisibilityBatch" && len(delays) == 0 {
			delays <- *asked.Entries[0].VisibilityTimeout
		}
		return ""
	})
	_, err := f.briefly(t.Context(), b.aged(time.Hour, 20, "a"))
	require.ErrorContains(t, err, "the service can't start")
	require.Len(t, delays, 1)
	require.Greater(t, <-delays, 500)
}

func TestLambda_KeepsTwoConnectionsBetweenCalls(t *testing.T) {
	t.Parallel()
	b := setup(t, onPostgres, standard)
	b.DSN += "&application_name=function&pool_max_conns=16"
	f := b.warm()
	for _, event := range [][]byte{b.aged(0, 1, numbered("%d", 50)...), []byte(scheduled)} {
		_, err := f.invoke(t.Context(), event)
		require.NoError(t, err)
		b.until("it has two at most", func() (has bool) { // the server ends a session a moment after its client
			const few = `SELECT count(*) BETWEEN 1 AND 2 FROM pg_stat_activity WHERE datname = current_database() AND application_name = 'function'`
			require.NoError(t, b.db.Pool.QueryRow(t.Context(), few).Scan(&has))
			return has
		})
	}
	b.hasPublished(numbered("%d", 50)...)
}

func TestLambda_TheScheduledCallCountsAsARelay(t *testing.T) {
	t.Parallel()
	onEach(t, withOutbox, standard, func(t *testing.T, b *bed) {
		f := b.warm()
		count := func() (int, triage.Lapse) {
			state := b.outbox(f)
			lapse, err := triage.CountCalls(t.Context(), roles.Of(f.store), &state)
			require.NoError(t, err)
			return state.Relays, lapse
		}
		relays, _ := count()
		if require.Equal(t, 1, relays); b.Store == onPostgres {
			require.NoError(t, b.db.Clock()(t.Context(), time.Hour))
			relays, lapse := count()
			require.Zero(t, relays)
			require.Contains(t, lapse, "the last scheduled call of a function was 1")
		}
	})
}
