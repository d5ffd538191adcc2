package webhook_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// noon is when requests are signed and come, unless a test says otherwise.
var noon = time.Date(2026, 11, 2, 12, 0, 0, 0, time.UTC)

// bed is an ingest on a memory store, which faults can be put into.
type bed struct {
	*webhook.Ingest
	t      *testing.T
	store  *faultyStore
	config webhook.Config
}

// faultyStore asks fault before each claim.
type faultyStore struct {
	*memory.Store
	mu    sync.Mutex
	fault func(ctx context.Context, claimsBefore int) error
	begun int
	// left is how many more claims it takes before it is unavailable, or nil for any number.
	left *int
}

func (f *faultyStore) Begin(ctx context.Context, claim store.Claim) (store.Unit, *store.Held, error) {
	if err := f.askFault(ctx, 1); err != nil {
		return nil, nil, err
	}
	return f.Store.Begin(ctx, claim)
}

func (f *faultyStore) BeginBatch(ctx context.Context, claims []store.Claim) (store.Batch, []*store.Held, error) {
	if err := f.askFault(ctx, len(claims)); err != nil {
		return nil, nil, err
	}
	return f.Store.BeginBatch(ctx, claims)
}

func (f *faultyStore) askFault(ctx context.Context, claims int) error {
	f.mu.Lock()
	fault, before := f.fault, f.begun
	f.begun += claims
	isOver := f.left != nil && *f.left < claims
	if f.left != nil && !isOver {
		*f.left -= claims
	}
	f.mu.Unlock()
	if isOver {
		return store.ErrUnavailable
	}
	for n := 0; fault != nil && n < claims; n++ {
		if err := fault(ctx, before+n); err != nil {
			return err
		}
	}
	return nil
}

func (f *faultyStore) set(fault func(ctx context.Context, claimsBefore int) error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.fault, f.begun, f.left = fault, 0, nil
}

func setup(t *testing.T, sender webhook.Sender, change func(*webhook.Config)) *bed {
	t.Helper()
	b := &bed{t: t, store: &faultyStore{Store: memory.New()}, config: webhook.Config{
		Name: "endpoint", Topic: "events", Sender: sender, Now: func() time.Time { return noon },
	}}
	if change != nil {
		change(&b.config)
	}
	b.restart()
	return b
}

// restart makes the ingest anew, on the same store.
func (b *bed) restart() {
	b.t.Helper()
	var err error
	b.Ingest, err = webhook.New(b.store, b.config)
	require.NoError(b.t, err)
}

// post delivers a request and returns the answer.
func (b *bed) post(request *http.Request) *httptest.ResponseRecorder {
	b.t.Helper()
	answer := httptest.NewRecorder()
	b.ServeHTTP(answer, request)
	return answer
}

// status checks what a request is answered with.
func (b *bed) status(want int, request *http.Request) *httptest.ResponseRecorder {
	b.t.Helper()
	answer := b.post(request)
	require.Equal(b.t, want, answer.Code)
	return answer
}

// stores posts a request twice, and checks how many events are new.
func (b *bed) stores(events int, request *http.Request) {
	b.t.Helper()
	body, err := io.ReadAll(request.Body)
	require.NoError(b.t, err)
	before := len(b.stored())
	for range 2 {
		request.Body = io.NopCloser(bytes.NewReader(body))
		b.status(http.StatusOK, request)
	}
	require.Equal(b.t, events, len(b.stored())-before, "new events")
}

// posting is a POST with headers, which are given as names and values in turn.
func posting(target, body string, header ...string) *http.Request {
	r := httptest.NewRequest(http.MethodPost, target, strings.NewReader(body))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	return r
}

// stored are the messages in the outbox, in the order of their storing.
func (b *bed) stored() []store.Message {
	b.t.Helper()
	opening, err := b.store.Open(b.t.Context(), nil)
	require.NoError(b.t, err)
	numbered := make(map[int64]store.Message)
	for bucket := range store.Buckets {
		pages, err := b.store.Read(b.t.Context(),
			[]store.Cursor{{Bucket: bucket, Prev: "0", Cur: opening.Cur, High: opening.High}}, store.Limit{Messages: 10_000, Bytes: 1 << 30})
		require.NoError(b.t, err)
		for _, one := range pages[0].Messages {
			numbered[one.Number] = one.Message
		}
	}
	messages := make([]store.Message, 0, len(numbered))
	for number := int64(1); len(messages) < len(numbered); number++ {
		if one, found := numbered[number]; found {
			messages = append(messages, one)
		}
	}
	return messages
}

// payloads are those of the stored messages.
func (b *bed) payloads() []string {
	b.t.Helper()
	payloads := []string{}
	for _, one := range b.stored() {
		payloads = append(payloads, string(one.Payload))
	}
	return payloads
}
