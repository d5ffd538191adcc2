package sqs_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"

	"github.com/oncebox/oncebox/test/kit/brokers/sqstest"
)

// model is an HTTP client that answers as one queue, for simulated time. Like SQS, it fills an answer from as few groups as
// it can. It hands out each message only once, and notes if one would have become visible.
type model struct {
	deniedUntil time.Time // receives fail until then

	mu       sync.Mutex // guards the rest
	groups   []group
	hidden   map[string]*hiding // by handle
	handles  int
	requests int
	lapsed   bool
	longest  time.Duration // from a receive to the end of its visibility
	freed    chan struct{} // is closed and replaced at each deletion
}

type group struct{ waiting, hidden int }

type hiding struct {
	of          *group
	from, until time.Time
}

// oneWay is the time to or from SQS.
const oneWay = 10 * time.Millisecond

// simulate returns a bed on a model. On a standard queue, each message is a group.
func simulate(t *testing.T, kind string, groups, each int) (*bed, *model) {
	t.Helper()
	m := &model{groups: slices.Repeat([]group{{waiting: each}}, groups), hidden: make(map[string]*hiding), freed: make(chan struct{})}
	client := sdk.New(sdk.Options{BaseEndpoint: new("http://127.0.0.1"), Region: "us-east-1", Credentials: aws.AnonymousCredentials{}, HTTPClient: m})
	return &bed{t: t, kind: kind, client: client, queue: sqstest.Queue{Name: "http://127.0.0.1/1/orders" + kind}}, m
}

type question struct {
	MaxNumberOfMessages, WaitTimeSeconds, VisibilityTimeout int
	Entries                                                 []sqstest.Entry
}

func (m *model) Do(request *http.Request) (*http.Response, error) {
	var asked question
	if err := json.NewDecoder(request.Body).Decode(&asked); err != nil {
		return nil, err
	}
	time.Sleep(oneWay)
	defer time.Sleep(oneWay)
	said := map[string]any{"Successful": m.settle(asked.Entries)}
	answer := httptest.NewRecorder()
	switch {
	case !strings.HasSuffix(request.Header.Get("X-Amz-Target"), receiving):
	case time.Now().Before(m.deniedUntil):
		answer.WriteHeader(http.StatusForbidden)
		said = map[string]any{"__type": "AccessDenied"}
	default:
		said = map[string]any{"Messages": m.poll(request.Context(), asked)}
	}
	err := json.NewEncoder(answer).Encode(said)
	return answer.Result(), err
}

func (m *model) settle(entries []sqstest.Entry) (done []any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.requests++
	for _, entry := range entries {
		one := m.hidden[entry.ReceiptHandle]
		m.lapsed, done = m.lapsed || time.Now().After(one.until), append(done, map[string]string{"Id": entry.ID})
		if entry.VisibilityTimeout != nil {
			one.until = time.Now().Add(time.Duration(*entry.VisibilityTimeout) * time.Second)
			m.longest = max(m.longest, one.until.Sub(one.from))
			continue
		}
		delete(m.hidden, entry.ReceiptHandle)
		close(m.freed)
		m.freed, one.of.hidden = make(chan struct{}), one.of.hidden-1
	}
	return done
}

func (m *model) poll(ctx context.Context, asked question) []any {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(asked.WaitTimeSeconds)*time.Second)
	defer cancel()
	for {
		messages, freed := m.take(asked)
		if len(messages) > 0 {
			return messages
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return nil
		}
	}
}

func (m *model) take(asked question) (messages []any, freed <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for i := range m.groups {
		of := &m.groups[i]
		for locked := of.hidden > 0; !locked && of.waiting > 0 && len(messages) < asked.MaxNumberOfMessages; m.handles++ {
			handle := strconv.Itoa(m.handles)
			of.waiting, of.hidden = of.waiting-1, of.hidden+1
			m.hidden[handle] = &hiding{of, time.Now(), time.Now().Add(time.Duration(asked.VisibilityTimeout) * time.Second)}
			messages = append(messages, map[string]any{"ReceiptHandle": handle, "Attributes": map[string]string{"MessageGroupId": strconv.Itoa(i)}})
		}
	}
	return messages, m.freed
}

func (m *model) asked() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.requests
}
