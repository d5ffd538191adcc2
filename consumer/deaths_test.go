package consumer_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// Suspects take turns in the whole process, so these tests don't run beside others.

// crowd counts the handlers that run at once.
type crowd struct{ now, most atomic.Int32 }

func (c *crowd) handle(*message.Message) ([]*message.Message, error) {
	now := c.now.Add(1)
	defer c.now.Add(-1)
	for most := c.most.Load(); now > most && !c.most.CompareAndSwap(most, now); {
		most = c.most.Load()
	}
	time.Sleep(50 * time.Millisecond)
	return nil, nil
}

// redeliverAll delivers the messages "0" to "3" at once, as a broker does after a death.
func redeliverAll(t *testing.T, handler message.HandlerFunc) {
	t.Helper()
	var all sync.WaitGroup
	for i := range 4 {
		all.Go(func() {
			msg := message.NewMessage(strconv.Itoa(i), nil)
			consumer.FeedbackFor(msg)
			flow.NoteOf(msg).Again = true
			_, err := handler(msg)
			assert.NoError(t, err)
		})
	}
	all.Wait()
}

func claimOfUUID(t *testing.T, i int) store.RecordClaim {
	t.Helper()
	key := dedup.Key{Scope: dedup.Global, ID: strconv.Itoa(i)}
	id, err := dedup.NewClaimID("books", key)
	require.NoError(t, err)
	return store.RecordClaim{Claim: store.Claim{ID: id, Consumer: store.Consumer{Name: "books", Retention: time.Hour}}, Key: key, Lease: time.Second}
}

func TestDeaths_LeasedSuspectsRecoverOneAtATime(t *testing.T) {
	for deaths, want := range map[int]int32{1: 4, 2: 1} {
		synctest.Test(t, func(t *testing.T) {
			st := memory.New()
			for i := range 4 {
				lease, _, err := st.Take(t.Context(), claimOfUUID(t, i))
				if st.Advance(time.Minute); err == nil && deaths == 2 {
					_, err = st.Reclaim(t.Context(), claimOfUUID(t, i), lease.LockVersion)
				}
				require.NoError(t, err)
			}
			st.Advance(time.Minute)
			books, err := consumer.NewLeased(st, consumer.LeasedConfig{
				Config: consumer.Config{Name: "books", Key: consumer.MessageUUID()}, Recovery: consumer.SafeToRepeat(time.Hour),
			})
			require.NoError(t, err)
			var running crowd
			redeliverAll(t, books.Middleware(running.handle))
			require.Equal(t, want, running.most.Load(), "after %d deaths", deaths)
		})
	}
}

// markCounter counts the marks of runs, and fails them if it has an error.
type markCounter struct {
	*memory.Store
	marks atomic.Int32
	err   error
}

func (m *markCounter) BeginRuns(ctx context.Context, of store.Consumer, claims []dedup.ClaimID, alone bool) ([]int, error) {
	if m.marks.Add(1); m.err != nil {
		return nil, m.err
	}
	return m.Store.BeginRuns(ctx, of, claims, alone)
}

func (m *markCounter) handler(t *testing.T, handle message.HandlerFunc) message.HandlerFunc {
	t.Helper()
	books, err := consumer.New(m, consumer.Config{Name: "books", Key: consumer.MessageUUID()})
	require.NoError(t, err)
	return books.Middleware(handle)
}

func TestDeaths_OnlyMessagesThatWereRunningAtADeathRunOneAtATime(t *testing.T) {
	for died, want := range map[bool]int32{false: 4, true: 1} {
		synctest.Test(t, func(t *testing.T) {
			st := &markCounter{Store: memory.New()}
			for i := 0; i < 4 && died; i++ {
				_, err := st.Store.BeginRuns(t.Context(), store.Consumer{}, []dedup.ClaimID{claimOfUUID(t, i).ID}, false)
				require.NoError(t, err)
			}
			var running crowd
			redeliverAll(t, st.handler(t, running.handle))
			require.Equal(t, want, running.most.Load())
			deaths, err := st.BeginRuns(t.Context(), store.Consumer{}, []dedup.ClaimID{claimOfUUID(t, 0).ID}, false)
			require.NoError(t, err)
			require.Equal(t, []int{0}, deaths, "its mark is gone")
		})
	}
}

func TestDeaths_FirstDeliveriesAreNotMarkedAndDuplicatesOnlyWhileTheyAreRead(t *testing.T) {
	st := &markCounter{Store: memory.New()}
	handler := st.handler(t, func(*message.Message) ([]*message.Message, error) { return nil, nil })
	for i := range 4 {
		msg := message.NewMessage(strconv.Itoa(i), nil)
		consumer.FeedbackFor(msg)
		_, err := handler(msg)
		require.NoError(t, err)
	}
	require.Zero(t, st.marks.Load())
	redeliverAll(t, handler)
	require.EqualValues(t, 4, st.marks.Load())
}

func TestDeaths_WithoutTheirTableMessagesRunAsBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running crowd
		redeliverAll(t, (&markCounter{Store: memory.New(), err: store.ErrNoTables}).handler(t, running.handle))
		require.EqualValues(t, 4, running.most.Load())
	})
}

// cutOff is a store whose database goes away while a handler runs.
type cutOff struct {
	*memory.Store
	away atomic.Bool
}

func (c *cutOff) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	if c.away.Load() {
		return store.ErrUnavailable
	}
	return c.Store.EndRuns(ctx, claims)
}

func TestDeaths_AnOutageIsNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := &cutOff{Store: memory.New()}
		books, err := consumer.New(st, consumer.Config{Name: "books", Key: consumer.MessageUUID(), MaxAttempts: 3})
		require.NoError(t, err)
		handler := books.Middleware(func(*message.Message) ([]*message.Message, error) {
			st.away.Store(true)
			return nil, dedup.NotNow(errors.New("the database has gone"))
		})
		for range 6 {
			msg := message.NewMessage("0", nil)
			consumer.FeedbackFor(msg)
			flow.NoteOf(msg).Again = true
			st.away.Store(false)
			_, err := handler(msg)
			require.ErrorContains(t, err, "the database has gone", "it is no dead letter")
		}
	})
}

// slowMarks is a store that takes a second to remove marks, and knows how many each claim has.
type slowMarks struct {
	*memory.Store

	mu    sync.Mutex
	marks map[dedup.ClaimID]int
}

func (s *slowMarks) BeginRuns(ctx context.Context, of store.Consumer, claims []dedup.ClaimID, alone bool) ([]int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	deaths, err := s.Store.BeginRuns(ctx, of, claims, alone)
	for i, before := range deaths {
		if alone || before == 0 {
			s.marks[claims[i]]++
		}
	}
	return deaths, err
}

func (s *slowMarks) EndRuns(ctx context.Context, claims []dedup.ClaimID) error {
	time.Sleep(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, claim := range claims {
		delete(s.marks, claim)
	}
	return s.Store.EndRuns(ctx, claims)
}

// requireNoneBlamed fails if a death now would be the third of any claim but the one that runs.
func (s *slowMarks) requireNoneBlamed(t *testing.T, running dedup.ClaimID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for claim, marks := range s.marks {
		assert.False(t, claim != running && marks > 1, "a death in this handler would be blamed on a neighbour")
	}
}

func TestDeaths_NoRedeliveryRunsWhileItsDeathWouldBeBlamedOnASuspect(t *testing.T) {
	for name, c := range map[string]struct{ suspects, attempts int }{
		"a suspect's mark is removed late":     {4, 10},
		"the guilty message is no suspect yet": {1, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				st := &slowMarks{Store: memory.New(), marks: make(map[dedup.ClaimID]int)}
				for i := range c.suspects {
					_, err := st.BeginRuns(t.Context(), store.Consumer{}, []dedup.ClaimID{claimOfUUID(t, i).ID}, false)
					require.NoError(t, err)
				}
				books, err := consumer.New(st, consumer.Config{Name: "books", Key: consumer.MessageUUID(), MaxAttempts: c.attempts, BusyHold: time.Minute})
				require.NoError(t, err)
				redeliverAll(t, books.Middleware(func(msg *message.Message) ([]*message.Message, error) {
					time.Sleep(50 * time.Millisecond)
					number, err := strconv.Atoi(msg.UUID)
					st.requireNoneBlamed(t, claimOfUUID(t, number).ID)
					return nil, err
				}))
				require.Empty(t, st.marks)
			})
		})
	}
}
