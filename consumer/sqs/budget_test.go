package sqs_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/sqs"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

const day = 24 * time.Hour

// simulated is a queue with one message, in a test's own time, and the log of its consumer. test/e2e/sqs has real time and an emulator.
type simulated struct {
	retention time.Duration
	sent      time.Time

	mu       sync.Mutex // guards the rest
	visible  time.Time
	receives int
	deleted  bool
	log      bytes.Buffer
}

func (q *simulated) Write(line []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.log.Write(line)
}

func (q *simulated) Do(r *http.Request) (*http.Response, error) {
	var asked struct {
		VisibilityTimeout, WaitTimeSeconds int
		Entries                            []struct {
			ID                string
			VisibilityTimeout int
		}
	}
	if err := json.NewDecoder(r.Body).Decode(&asked); err != nil {
		return nil, err
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	answer := fmt.Sprintf(`{"QueueUrl": "http://localhost/1/orders", "Attributes": {"MessageRetentionPeriod": "%d"}}`, q.retention/time.Second)
	switch _, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), "."); operation {
	case "ReceiveMessage":
		answer = q.receive(r.Context(), time.Duration(asked.WaitTimeSeconds)*time.Second, time.Duration(asked.VisibilityTimeout)*time.Second)
	case "ChangeMessageVisibilityBatch", "DeleteMessageBatch":
		q.deleted = q.deleted || operation == "DeleteMessageBatch"
		q.visible = time.Now().Add(time.Duration(asked.Entries[0].VisibilityTimeout) * time.Second)
		answer = fmt.Sprintf(`{"Successful": [{"Id": %q}]}`, asked.Entries[0].ID)
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: io.NopCloser(strings.NewReader(answer))}, nil
}

// receive releases the mutex while it waits.
func (q *simulated) receive(ctx context.Context, wait, hidden time.Duration) string {
	for end := time.Now().Add(wait); q.deleted || time.Since(q.sent) > q.retention || time.Now().Before(q.visible); {
		if !time.Now().Before(end) || ctx.Err() != nil {
			return "{}"
		}
		q.mu.Unlock()
		time.Sleep(time.Second)
		q.mu.Lock()
	}
	q.receives, q.visible = q.receives+1, time.Now().Add(hidden)
	return fmt.Sprintf(`{"Messages": [{"MessageId": "m", "ReceiptHandle": "r%d", "Body": "an order",
		"Attributes": {"ApproximateReceiveCount": "%[1]d", "SentTimestamp": "%d"}}]}`, q.receives, q.sent.UnixMilli())
}

// failing is a store that may be down.
type failing struct {
	*memory.Store
	fails func() bool
}

func (f failing) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	if f.fails() {
		return nil, nil, store.ErrUnavailable
	}
	return f.Store.Begin(ctx, claim)
}

// consume runs a consumer for a time.
func (q *simulated) consume(t *testing.T, st store.Inbox, lasts time.Duration, handle func() error) {
	q.sent = time.Now()
	logger := slog.New(slog.NewTextHandler(q, nil))
	client := sdk.New(sdk.Options{
		Region: "us-east-1", BaseEndpoint: new("http://localhost"), Credentials: aws.AnonymousCredentials{}, HTTPClient: q, DisableMessageChecksumValidation: true,
	})
	sub, err := sqs.NewSubscriber(sqs.Config{Client: client, Logger: watermill.NewSlogLogger(logger)})
	require.NoError(t, err)
	c, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.MessageUUID(), Logger: logger})
	require.NoError(t, err)
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(t, err)
	router.AddConsumerHandler("billing", "orders", sub, func(*message.Message) error { return handle() }).AddMiddleware(c.Middleware)
	ctx, cancel := context.WithTimeout(t.Context(), lasts)
	defer cancel()
	require.NoError(t, router.Run(ctx))
	require.NoError(t, sub.Close())
	time.Sleep(time.Minute) // the last receive ends
}

func TestBudget_ADayOfOutageTakesAtMost200Receives(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{"of the store": nil, "of the handler's server": dedup.NotNow(errors.New("not now"))} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				q, over := &simulated{retention: 4 * day}, time.Now().Add(day)
				var effects atomic.Int32
				st := failing{memory.New(), func() bool { return refusal == nil && time.Now().Before(over) }}
				q.consume(t, st, day+11*time.Minute, func() error {
					if time.Now().Before(over) {
						return refusal
					}
					effects.Add(1)
					return nil
				})
				t.Log("receives:", q.receives)
				assert.LessOrEqual(t, q.receives, 200)
				require.EqualValues(t, 1, effects.Load())
				require.True(t, q.deleted)
			})
		})
	}
}

func TestBudget_NoMessageExpiresInSilence(t *testing.T) {
	t.Parallel()
	for name, refusal := range map[string]error{
		"a long delay": dedup.RetryAfter(errors.New("a bug"), 12*time.Hour), "not now": dedup.NotNow(errors.New("not now")), "an outage of the store": nil,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				q, st := &simulated{retention: 2 * time.Hour}, failing{memory.New(), func() bool { return refusal == nil }}
				q.consume(t, st, 3*time.Hour, func() error { return refusal })
				require.Contains(t, q.log.String(), "waited for most of the queue's retention")
				if refusal == nil {
					require.Contains(t, q.log.String(), "SQS is about to delete it")
					return
				}
				letters, err := st.Letters(t.Context(), "billing", 2)
				require.NoError(t, err)
				require.Len(t, letters, 1)
				require.Contains(t, letters[0].Reason, "the broker would have deleted it")
			})
		})
	}
}

func TestBudget_FollowsARetentionThatIsRaisedAsTheLogAdvises(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		q, st := &simulated{retention: 2 * time.Hour}, memory.New()
		q.consume(t, st, 3*time.Hour, func() error {
			q.mu.Lock()
			defer q.mu.Unlock()
			if strings.Contains(q.log.String(), "raise MessageRetentionPeriod") {
				q.retention = day
			}
			return dedup.NotNow(errors.New("not now"))
		})
		require.False(t, q.deleted)
		require.Less(t, q.receives, 40)
	})
}
