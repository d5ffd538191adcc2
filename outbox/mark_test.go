package outbox_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store"
)

// markingSink marks how many messages it has published. A sink like it looks for unsaved messages only behind the mark.
type markingSink struct {
	memorySink
	resumed sync.Map // marks, by bucket
}

func (s *markingSink) Resume(_ context.Context, from outbox.Takeover) error {
	s.resumed.Store(from.Bucket, from.Mark)
	return nil
}

func (s *markingSink) Mark(int) string { return strconv.Itoa(len(s.messages())) }

// markedBed has a bucket with a parked message "held", which a stopped relay has left.
type markedBed struct {
	*bed
	to     *markingSink
	bucket int
	free   string // another key of the bucket
	passed int
}

func newMarkedBed(t *testing.T, refusal error) *markedBed {
	b := &markedBed{bed: setup(t), to: &markingSink{}, bucket: store.Message{Key: "held"}.Bucket()}
	for i := 0; b.free == "" || (store.Message{Key: b.free}).Bucket() != b.bucket; i++ {
		b.free = fmt.Sprint("free", i)
	}
	b.to.failWith(func(one store.Outgoing) error {
		if one.Key == "held" {
			return refusal
		}
		return nil
	})
	stop := b.runOn(b.st, b.to, nil)
	b.append(outbox.Message{Topic: "other", Key: "held", Payload: []byte("held")})
	b.eventually(func() bool { state := b.state(); return state.Parked+state.Dead == 1 }, func() string { return fmt.Sprint(b.state()) })
	stop()
	return b
}

func (b *markedBed) state() store.OutboxState {
	state, err := b.st.State(b.t.Context())
	require.NoError(b.t, err)
	return state
}

// pass has a new relay publish three windows of the bucket, and stop. It returns the mark that the relay found.
func (b *markedBed) pass() (found any) {
	defer b.runOn(b.st, b.to, nil)()
	for range 3 {
		b.passed++
		payload := strconv.Itoa(b.passed)
		b.append(text(b.free, payload))
		b.eventually(func() bool { return slices.Contains(b.to.payloads(), payload) }, func() string { return fmt.Sprint(b.to.payloads()) })
	}
	found, _ = b.to.resumed.Load(b.bucket)
	return found
}

func TestRelay_KeepsTheMarkBeforeParkedMessagesThatAFormerOwnerMayHavePublished(t *testing.T) {
	t.Parallel()
	b := newMarkedBed(t, outbox.ErrTopicOutage)
	first := b.pass()
	require.Equal(t, first, b.pass(), "the third owner would not look where the first one may have published")

	b.to.failWith(nil)
	stop := b.runOn(b.st, b.to, nil)
	b.eventually(func() bool { return b.state().Parked == 0 }, func() string { return fmt.Sprint(b.state()) })
	stop()
	b.pass()
	require.NotEqual(t, first, b.pass(), "the mark stays behind for ever")
}

// renewing counts the requests for leases.
type renewing struct {
	store.Outbox
	leases atomic.Int32
}

func (r *renewing) Lease(ctx context.Context, request store.LeaseRequest) (store.Lease, error) {
	defer r.leases.Add(1)
	return r.Outbox.Lease(ctx, request)
}

func TestRelay_KeepsThatMarkWhenOnlyOtherBucketsHaveMessages(t *testing.T) {
	t.Parallel()
	b := newMarkedBed(t, outbox.ErrTopicOutage)
	st := &renewing{Outbox: b.st}
	stop := b.runOn(st, b.to, nil)
	require.NotEqual(t, b.bucket, store.Message{Key: "elsewhere"}.Bucket())
	for _, payload := range []string{"a", "b"} {
		b.append(text("elsewhere", payload))
		b.eventually(func() bool { return slices.Contains(b.to.payloads(), payload) }, func() string { return fmt.Sprint(b.to.payloads()) })
		before := st.leases.Load()
		b.eventually(func() bool { return st.leases.Load() > before }, func() string { return "no lease was renewed" })
	}
	stop()
	first, _ := b.to.resumed.Load(b.bucket)
	require.Equal(t, first, b.pass())
}

func TestRelay_MovesTheMarkPastADeadMessage(t *testing.T) {
	t.Parallel()
	b := newMarkedBed(t, dedup.Permanent(errBroken))
	require.NotEqual(t, b.pass(), b.pass())
}
