package outbox_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// roundSink keeps the numbers of each bucket's last round together with its messages, as a
// sink does whose broker has transactions.
type roundSink struct {
	memorySink
	mu    sync.Mutex
	round map[int]int64
	sent  map[int]map[int64]bool
}

var _ outbox.Resumer = (*roundSink)(nil)

func (s *roundSink) Publish(ctx context.Context, page outbox.Page) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sent[page.Bucket] == nil || s.round[page.Bucket] != page.Round {
		s.round[page.Bucket], s.sent[page.Bucket] = page.Round, make(map[int64]bool)
	}
	results := make([]error, len(page.Messages))
	for i, one := range page.Messages {
		if s.sent[page.Bucket][one.Number] {
			continue
		}
		alone := page
		alone.Messages = page.Messages[i : i+1]
		if results[i] = s.memorySink.Publish(ctx, alone)[0]; results[i] == nil {
			s.sent[page.Bucket][one.Number] = true
		}
	}
	return results
}

func (s *roundSink) Resume(_ context.Context, from outbox.Takeover) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.round[from.Bucket] = 0 // the new owner's first
	return nil
}

func (s *roundSink) Mark(int) string { return "" }

// unsaving is a store that saves no cursor for a while.
type unsaving struct {
	store.Outbox
	left atomic.Int64
}

func (u *unsaving) Save(ctx context.Context, c store.Cursor) error {
	if u.left.Add(-1) >= 0 {
		return errBroken
	}
	return u.Outbox.Save(ctx, c)
}

func (u *unsaving) SaveAndRead(ctx context.Context, c store.Cursor, limit store.Limit) (store.Page, error) {
	if u.left.Add(-1) >= 0 {
		return store.Page{}, errBroken
	}
	return u.Outbox.SaveAndRead(ctx, c, limit)
}

func TestRelay_ASinkThatKeepsTheNumbersOfARoundGetsEachMessageOnce(t *testing.T) {
	t.Parallel()
	b := setup(t)
	sink := &roundSink{round: make(map[int]int64), sent: make(map[int]map[int64]bool)}
	st := &unsaving{Outbox: b.st}
	st.left.Store(6)
	var want []string
	for i := range 50 {
		b.append(text("a", fmt.Sprint(i)))
		want = append(want, fmt.Sprint(i))
	}
	b.runOn(st, sink, func(c *outbox.RelayConfig) { c.PageMessages = 7 })
	b.eventually(func() bool { return len(sink.payloads()) >= 50 && st.left.Load() < 0 }, func() string { return fmt.Sprint(sink.payloads()) })
	require.Equal(t, want, sink.payloads())
}

// watching notes of each message whether its page may hold what a former owner has left.
type watching struct {
	memorySink
	mu        sync.Mutex
	inherited []bool
}

func (s *watching) Publish(ctx context.Context, page outbox.Page) []error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for range page.Messages {
		s.inherited = append(s.inherited, page.Inherited)
	}
	return s.memorySink.Publish(ctx, page)
}

func TestRelay_SaysWhenWhatAFormerOwnerLeftIsBehind(t *testing.T) {
	t.Parallel()
	b := setup(t)
	sink := &watching{}
	for i := range 3 {
		if b.append(text("a", fmt.Sprint(i))); i == 0 { // only the relay's first window is inherited
			b.runOn(b.st, sink, nil)
		}
		b.eventually(func() bool { return len(sink.payloads()) > i }, func() string { return fmt.Sprint(sink.payloads()) })
	}
	sink.mu.Lock()
	defer sink.mu.Unlock()
	require.True(t, sink.inherited[0])
	require.False(t, sink.inherited[2])
}

// stuckSink can't look after what most buckets' former owners have left, and takes long to say so.
type stuckSink struct {
	memorySink
	failed sync.Map // buckets
}

func (s *stuckSink) Resume(ctx context.Context, from outbox.Takeover) error {
	if from.Bucket == 0 {
		return nil
	}
	if _, before := s.failed.LoadOrStore(from.Bucket, true); before {
		<-ctx.Done()
	}
	return errBroken
}

func (s *stuckSink) Mark(int) string { return "" }

func TestRelay_BucketsThatCantBeginHoldUpNoOther(t *testing.T) {
	t.Parallel()
	b := setup(t)
	sink := &stuckSink{}
	b.runOn(b.st, sink, nil)
	b.eventually(func() bool {
		stuck := 0
		sink.failed.Range(func(any, any) bool { stuck++; return true })
		return stuck == 15
	}, func() string { return fmt.Sprint(b.owners()) })
	for i := range 100 {
		b.append(text(fmt.Sprint("key-", i), fmt.Sprint(i)))
	}
	free := b.db.Counts(t, `SELECT 'free', count(*)::int FROM %s WHERE bucket = 0`, "outbox")["free"]
	require.NotZero(t, free)
	b.eventually(func() bool { return len(sink.payloads()) == free }, func() string { return fmt.Sprint(len(sink.payloads()), " of ", free) })
}
