package dynamodb_test

import (
	"bytes"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/dynamotest"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

// cost returns the requests of do, and how many items of the table they have read.
func (b *bed) cost(do func()) (requests, read int) {
	var asked, items atomic.Int64
	b.wire.Edit(func(request dynamotest.Request, answer []byte) []byte {
		if asked.Add(1); !bytes.Contains(request.Body, []byte(`"IndexName"`)) {
			items.Add(int64(bytes.Count(answer, []byte(`"val"`))))
		}
		return answer
	})
	defer b.wire.Edit(nil)
	do()
	return int(asked.Load()), int(items.Load())
}

func (b *bed) sendCopies(count int, message store.Message) {
	for some := range slices.Chunk(slices.Repeat([]store.Message{message}, count), 90) {
		b.send(some...)
	}
}

var reminder = store.Message{Topic: "reminders", Delay: 30 * 24 * time.Hour}

func TestOutbox_LooksAndPollsDoNotReadAllThatWaits(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	b.sendCopies(150, note("a", ""))
	r := b.relay()
	var parked []store.Parked
	for i, one := range r.next() {
		parked = append(parked, store.Parked{Outgoing: one, Dead: i == 0})
	}
	require.NoError(t, r.Park(t.Context(), r.cursor, parked))
	b.sendCopies(150, reminder)
	_, read := b.cost(func() {
		state, err := b.State(t.Context())
		require.NoError(t, err)
		require.Equal(t, []int64{1, 99, 100}, []int64{state.Dead, state.Parked, state.Delayed})
	})
	require.Equal(t, 200+1+store.Buckets, read)

	poll := func() store.Holdup {
		held, err := b.Parked(t.Context(), r.cursor.Bucket, 10)
		require.NoError(t, err)
		require.Equal(t, []string{"a"}, held.Keys)
		return held
	}
	poll()
	poll()
	_, read = b.cost(func() { require.Empty(t, poll().Due) })
	require.Equal(t, 1, read)
	require.NoError(t, b.another().DropParked(t.Context(), store.Order{Number: parked[0].Number, Who: "ops", Why: "test"}))
	require.Len(t, poll().Due, 1, "an operator's change shows at once")
}

func TestOverview_AsksOnlyTheGroupsThatHaveMoreLetters(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	look := func(from, to int) (requests int) {
		for i := from; i < to; i++ {
			require.NoError(t, b.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: fmt.Sprint(i)}))
		}
		requests, _ = b.cost(func() {
			view, err := b.Overview(t.Context())
			require.NoError(t, err)
			require.EqualValues(t, to, view.Consumers[0].Letters)
		})
		return requests
	}
	require.Equal(t, look(0, 1)+1, look(1, 120))
}

func TestRecord_DoesNotHoldALargeAnswerForWhichEachDuplicateWouldPay(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	lease, answer := b.own("1"), store.Answer{Code: 200, Body: bytes.Repeat([]byte("report"), 200)}
	require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Answer: answer}, nil))
	require.Equal(t, []string{fmt.Sprintf("a%x", lease.ClaimID[:])}, b.holding("report"))
	held, err := b.Find(t.Context(), lease.ClaimID, "")
	require.NoError(t, err)
	require.Equal(t, answer, held.Answer)
}

func TestListCalled_ReadsOnlyRecentRecords(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	call := func(lease store.RecordLease, step string) {
		_, err := b.OpenCall(t.Context(), lease, provider.Call{Provider: "bank", Step: step, Key: "k", Window: time.Hour})
		require.NoError(t, err)
	}
	pay := func(prefix string) (ids []dedup.ClaimID) {
		for i := range 8 {
			lease := b.own(fmt.Sprint(prefix, i))
			call(lease, "charge")
			switch ids = append(ids, lease.ClaimID); i % 4 {
			case 1:
				require.NoError(t, b.ReleaseRecord(t.Context(), lease, store.Release{Repeatable: true}))
			case 2:
				require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{}, nil))
			case 3:
				require.NoError(t, b.SettleRecord(t.Context(), lease, store.Ending{Class: dedup.ClassPermanent}, nil))
			}
		}
		return ids
	}
	pay("old")
	long := b.own("long")
	call(long, "authorize")
	b.Advance(time.Minute)
	since, err := b.Now(t.Context())
	require.NoError(t, err)
	b.Advance(time.Minute)
	call(long, "capture")
	wanted := append(pay("new"), long.ClaimID)
	slices.SortFunc(wanted, func(a, b dedup.ClaimID) int { return bytes.Compare(a[:], b[:]) })
	for i := range 100 {
		b.own(fmt.Sprint("without a call", i))
	}
	list := func(limit int) (ids []dedup.ClaimID) {
		for which, more := (store.CallQuery{Provider: "bank", Since: since}), true; more; {
			page, err := b.ListCalled(t.Context(), which, limit)
			require.NoError(t, err)
			for _, one := range page {
				ids, which.After = append(ids, one.ClaimID), one.ClaimID
			}
			more = len(page) == limit
		}
		return ids
	}
	_, read := b.cost(func() { require.Equal(t, wanted, list(100)) })
	require.Equal(t, len(wanted)+1, read, "and the consumer")
	b.unannounce()
	require.Equal(t, wanted, list(2))
}

func TestOverview_DoesNotReadTheReportsOfAllInstancesThatHaveEnded(t *testing.T) {
	t.Parallel()
	b := open(t, dynamodb.Config{})
	for i := range byte(100) {
		require.NoError(t, b.ReportConsumer(t.Context(), store.Report{Process: [16]byte{i + 1}, Consumer: billing, Clock: time.Now()}))
	}
	b.Advance(time.Hour)
	require.NoError(t, b.ReportConsumer(t.Context(), store.Report{Process: [16]byte{255}, Consumer: billing, Clock: time.Now()}))
	_, read := b.cost(func() {
		_, err := b.Overview(t.Context())
		require.NoError(t, err)
	})
	require.Less(t, read, 50)
}

func TestOverview_CostsLittleRightAfterABurstOfInstances(t *testing.T) {
	t.Parallel()
	observer := billing
	observer.Shadow = true
	for name, report := range map[string]store.Report{
		"a consumer":  {Consumer: billing},
		"an observer": {Consumer: observer},
		"a job":       {Consumer: billing, Settings: store.Settings{Job: &store.JobReport{Schedule: "@daily"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := open(t, dynamodb.Config{})
			for i := range byte(80) {
				sent := report
				sent.Process, sent.Clock, sent.Stamp = [16]byte{i + 1}, time.Now(), time.Now()
				switch i {
				case 3:
					sent.Stamp = sent.Stamp.Add(-5 * time.Hour)
				case 7:
					sent.Settings.Types = "of another deployment"
				}
				require.NoError(t, b.ReportConsumer(t.Context(), sent))
			}
			_, read := b.cost(func() {
				view, err := b.Overview(t.Context())
				require.NoError(t, err)
				require.Equal(t, 5*time.Hour, view.Consumers[0].Behind.Round(time.Hour))
			})
			require.Less(t, read, 50)
			deployments, err := b.FindReports(t.Context(), "", store.ReportsDistinct)
			require.NoError(t, err)
			require.Len(t, deployments, 2)
		})
	}
}
