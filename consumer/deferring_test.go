package consumer_test

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/internal/flow"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/engine/defaults"
	"github.com/oncebox/oncebox/internal/engine/feedback"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// partition is a subscriber that delivers one message at a time, and a nacked one again in place. A message's ID is like
// "a1": its letter is its ordering key.
type partition struct {
	sent  chan string
	acked atomic.Int32
	// copies are delivered in place of the IDs under which they are stored.
	copies sync.Map
}

func (p *partition) Close() error { return nil }

func (p *partition) Subscribe(ctx context.Context, _ string) (<-chan *message.Message, error) {
	out := make(chan *message.Message)
	go func() {
		defer close(out)
		for {
			select {
			case id := <-p.sent:
				for acked := false; !acked && ctx.Err() == nil; {
					acked = p.deliver(ctx, id, out)
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	return out, nil
}

func (p *partition) deliver(ctx context.Context, id string, out chan<- *message.Message) (acked bool) {
	msg := message.NewMessage(id, []byte(id))
	if other, ok := p.copies.Load(id); ok {
		msg = other.(*message.Message).Copy()
	}
	msg.SetContext(ctx)
	delay := consumer.WithNackDelay(msg)
	out <- msg
	select {
	case <-msg.Acked():
		p.acked.Add(1)
		return true
	case <-msg.Nacked():
	}
	select {
	case <-time.After(delay.Or(time.Second)):
	case <-ctx.Done():
	}
	return false
}

func letterKey(msg *message.Message) string { return strings.TrimRight(msg.UUID, "0123456789") }

// deferrer is a consumer of either kind.
type deferrer interface {
	Middleware(next message.HandlerFunc) message.HandlerFunc
	Defer(sub message.Subscriber, config consumer.DeferConfig) (message.Subscriber, error)
}

// ledger is a program with one consumer that defers, in a bubble of synctest.
type ledger struct {
	t      *testing.T
	leased bool
	store  *memory.Store
	from   *partition
	config consumer.Config
	defers consumer.DeferConfig
	around func(own, handler message.HandlerFunc) message.HandlerFunc // in place of own, the wrapped handler

	mu     sync.Mutex
	fails  map[string]error
	done   []string
	events []consumer.Event
}

// eachLedger runs a test with a transactional consumer and with a leased one.
func eachLedger(t *testing.T, test func(t *testing.T, l *ledger)) {
	t.Helper()
	t.Parallel()
	for name, leased := range map[string]bool{"transactional": false, "leased": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := &ledger{t: t, leased: leased, store: memory.New(), from: &partition{sent: make(chan string, 10_000)}, fails: make(map[string]error)}
				l.defers.OrderingKey, l.defers.OnDead = letterKey, consumer.ContinueKey
				l.config = consumer.Config{Name: "books", Key: consumer.MessageUUID(), Logger: slog.New(slog.DiscardHandler), OnEvent: l.note}
				test(t, l)
			})
		})
	}
}

func (l *ledger) note(_ context.Context, event consumer.Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, event)
}

func (l *ledger) count(kind consumer.EventKind) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(l.events), func(one consumer.Event) bool { return one.Kind != kind }))
}

// fail makes a message fail, or with "*" all of them. A nil error ends that.
func (l *ledger) fail(id string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fails[id] = dedup.NoEffect(err)
}

func (l *ledger) handle(msg *message.Message) ([]*message.Message, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := errors.Join(l.fails[msg.UUID], l.fails["*"]); err != nil {
		return nil, err
	}
	l.done = append(l.done, string(msg.Payload))
	return nil, nil
}

func (l *ledger) consumer() (made deferrer) {
	var err error
	if l.leased {
		made, err = consumer.NewLeased(l.store, consumer.LeasedConfig{Config: l.config, Recovery: consumer.SafeToRepeat(24 * time.Hour)})
	} else {
		made, err = consumer.New(l.store, l.config)
	}
	require.NoError(l.t, err)
	return made
}

// start runs a process until the function that it returns is called, or the test ends.
func (l *ledger) start() (stop func()) {
	books := l.consumer()
	sub, err := books.Defer(l.from, l.defers)
	require.NoError(l.t, err)
	router, err := message.NewRouter(message.RouterConfig{}, watermill.NopLogger{})
	require.NoError(l.t, err)
	handler := books.Middleware(l.handle)
	if l.around != nil {
		handler = l.around(handler, l.handle)
	}
	router.AddHandler("books", "orders", sub, "", nil, handler)
	ctx, cancel := context.WithCancel(context.WithoutCancel(l.t.Context()))
	var running sync.WaitGroup
	running.Go(func() { _ = router.Run(ctx) }) // the books show whether it has run
	stop = func() { cancel(); running.Wait() }
	l.t.Cleanup(stop)
	return stop
}

func (l *ledger) send(ids ...string) {
	for _, id := range ids {
		l.from.sent <- id
	}
}

// after lets time pass, and returns what has been done.
func (l *ledger) after(d time.Duration) []string {
	time.Sleep(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.done)
}

func (l *ledger) onlyLetter() store.LetterOrder {
	letters, err := l.store.Letters(l.t.Context(), "books", 10)
	require.NoError(l.t, err)
	require.Len(l.t, letters, 1)
	return store.LetterOrder{Letter: letters[0].ID, Who: "operator", Why: "fixed"}
}

func (l *ledger) redrive() {
	_, err := l.store.Redrive(l.t.Context(), store.RedriveOrder{LetterOrder: l.onlyLetter()})
	require.NoError(l.t, err)
}

var errNoAccount = errors.New("no such account")

func TestDefer_AFailureDelaysOnlyItsKeyAlsoOverARestart(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.fail("a1", dedup.RetryAfter(errNoAccount, 10*time.Minute))
		stop := l.start()
		l.send("a1", "b1", "a2", "a1", "b2", "a3", "a2")
		require.Equal(t, []string{"b1", "b2"}, l.after(time.Second))
		require.EqualValues(t, 7, l.from.acked.Load())
		require.True(t, l.events[0].Deferred)

		stop()
		l.fail("a1", nil)
		l.start()
		require.Len(t, l.after(9*time.Minute), 2, "the delay that it asked for is kept")
		require.Equal(t, []string{"b1", "b2", "a1", "a2", "a3"}, l.after(time.Minute))
		l.send("a4")
		require.Len(t, l.after(0), 6, "its key flows again")
		require.Equal(t, []int{4, 0}, []int{l.count(consumer.EventDeferred), l.count(consumer.EventDuplicate)})
	})
}

func TestDefer_ShortDelaysStayWithTheSubscriber(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.defers.After = 5 * time.Second
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1", "b1")
		require.Empty(t, l.after(5*time.Second))
		require.Equal(t, []string{"b1"}, l.after(3*time.Second))
	})
}

func TestDefer_AnOutageOfADependencyIsNotDeferred(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.fail("a1", dedup.NotNow(errNoAccount))
		l.start()
		l.send("a1", "b1")
		require.Empty(t, l.after(time.Hour))
		require.Zero(t, l.from.acked.Load())
	})
}

func TestDefer_LaterMessagesPassADeadLetterAndItsRedriveIsNotPublished(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1", "a2")
		require.Equal(t, []string{"a2"}, l.after(time.Hour))
		require.Equal(t, defaults.MaxAttempts-1, l.count(consumer.EventFailed))

		l.fail("a1", nil)
		l.fail("a3", dedup.RetryAfter(errNoAccount, time.Minute))
		l.send("a3")
		l.after(0)
		l.fail("a3", nil)
		l.redrive()
		require.Equal(t, []string{"a2", "a3", "a1"}, l.after(time.Hour), "it joins the end of its key")
	})
}

func TestDefer_ADeadLetterHoldsItsKeyForLongerThanClaimsAreKept(t *testing.T) {
	for name, want := range map[string][]string{"redrive": {"b1", "a1", "a2"}, "drop": {"b1", "a2"}} {
		t.Run(name, func(t *testing.T) {
			eachLedger(t, func(t *testing.T, l *ledger) {
				began := time.Now()
				l.defers.OnDead, l.defers.PollEvery, l.config.Retention = consumer.HoldKey, 30*time.Second, time.Hour
				l.config.Stamp = func(*message.Message) time.Time { return began }
				l.fail("a1", dedup.Permanent(errNoAccount))
				l.start()
				l.send("a1", "a2", "b1", "a1")
				require.Equal(t, []string{"b1"}, l.after(3*time.Hour))
				_, err := l.store.Sweep(t.Context(), store.SweepOrder{Part: store.SweepClaims, Rows: 100, Outage: time.Minute})
				require.NoError(t, err)

				if l.fail("a1", nil); name == "drop" {
					require.NoError(t, l.store.DropLetter(t.Context(), l.onlyLetter()))
				} else {
					l.redrive()
				}
				require.Equal(t, want, l.after(time.Minute))
			})
		})
	}
}

func TestDefer_AReusedKeyDoesNotVanishBehindOthers(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			return dedup.Key{Scope: dedup.Global, ID: msg.UUID[:2]}, nil
		})
		l.config.Fingerprint = func(msg *message.Message) (dedup.Fingerprint, error) {
			return dedup.Schema{Action: "book", Fields: []dedup.Field{{Name: "id"}}}.Fingerprint(map[string]dedup.Value{"id": dedup.String(msg.UUID)})
		}
		l.defers.OnDead = consumer.HoldKey
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1", "a2", "a20", "a3")
		l.after(0)
		l.fail("a1", nil)
		require.Equal(t, []string{"a1", "a2", "a3"}, l.after(time.Minute), "and it holds nothing")
		l.onlyLetter()
	})
}

func TestDefer_LettersFromBeforeAreRedrivenInTurn(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.defers.OnDead = consumer.HoldKey
		l.start()
		l.after(time.Second)
		for _, id := range []string{"a1", "a2", "b1", "a3", "b2"} {
			letter := store.DeadLetter{Consumer: store.Consumer{Name: "books", Retention: time.Hour}, Class: dedup.ClassInvalidKey, Topic: "orders", MessageID: id, Payload: []byte(id)}
			require.NoError(t, l.store.Quarantine(t.Context(), letter))
			_, err := l.store.Redrive(t.Context(), store.RedriveOrder{LetterOrder: store.LetterOrder{Letter: letter.ID(), Who: "operator", Why: "fixed"}})
			require.NoError(t, err)
		}
		l.fail("a1", errNoAccount)
		require.Equal(t, []string{"b1", "b2"}, l.after(30*time.Second))
		require.Equal(t, []string{"b1", "b2"}, l.after(time.Hour), "and the new letter holds its own key")
	})
}

func TestDefer_BeyondItsLimitMessagesStayWithTheBrokerInOrder(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.defers.Limit = 2
		l.fail("a1", dedup.RetryAfter(errNoAccount, time.Hour))
		l.start()
		l.send("a1", "a2", "a3", "b1")
		require.Empty(t, l.after(time.Minute))
		require.EqualValues(t, 2, l.from.acked.Load())
		l.fail("a1", nil)
		// Once there is room, a3 may be deferred behind a2, and then b1 passes it.
		require.Contains(t, [][]string{{"a1", "a2", "a3", "b1"}, {"a1", "a2", "b1", "a3"}, {"a1", "b1", "a2", "a3"}}, l.after(time.Hour))
	})
}

func TestDefer_TheBrakeDoesNotMakeAPartitionWaitForALongDelay(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.start()
		for i := range 70 {
			l.fail(strconv.Itoa(i)+"x1", dedup.RetryAfter(errNoAccount, time.Hour))
			l.send(strconv.Itoa(i) + "x1")
		}
		l.send("a1")
		require.Empty(t, l.after(20*time.Second))
		require.Equal(t, []string{"a1"}, l.after(20*time.Second))
	})
}

func TestDefer_AnOutageMakesNoMoreDeadLettersThanWithout(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.fail("*", errNoAccount)
		l.start()
		for i := range 2000 {
			l.send(strconv.Itoa(i) + "x1")
		}
		l.after(170 * time.Second)
		require.Zero(t, l.count(consumer.EventDead), "without deferral it is one")
		braking := func() bool {
			reports, err := l.store.Reports(t.Context(), 1)
			require.NoError(t, err)
			return reports[0].Settings.Braking
		}
		require.True(t, braking(), "operators are told")
		l.fail("*", nil)
		require.Len(t, l.after(time.Minute), 2000)
		require.False(t, braking())
	})
}

func TestDefer_ARetryPassesOuterMiddlewareAsItFirstDid(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc {
			return func(msg *message.Message) ([]*message.Message, error) {
				slices.Reverse(msg.Payload) // as decrypting in place does
				return own(msg.CopyWithContext())
			}
		}
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1", "a2")
		l.after(0)
		l.fail("a1", nil)
		require.Equal(t, []string{"1a", "2a"}, l.after(time.Minute))
	})
}

func TestDefer_AKeyThatHasChangedMakesADeadLetterInsteadOfASecondIntent(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Key = consumer.KeyFunc(l.config.Key.Key) // only a change inside a function is not refused
		l.fail("a1", errNoAccount)
		stop := l.start()
		l.send("a1")
		l.after(0)
		stop()
		l.fail("a1", nil)
		l.config.Key = consumer.KeyFunc(func(*message.Message) (dedup.Key, error) { return dedup.Key{Scope: dedup.Global, ID: "new"}, nil })
		l.start()
		require.Empty(t, l.after(time.Minute))
		l.redrive()
		require.Equal(t, []string{"a1"}, l.after(time.Minute))
	})
}

func (l *ledger) other(handler message.HandlerFunc) message.HandlerFunc {
	mail, err := consumer.New(l.store, consumer.Config{Name: "mail", Key: consumer.MessageUUID(), Logger: l.config.Logger})
	require.NoError(l.t, err)
	return mail.Middleware(handler)
}

func TestDefer_AConsumerAroundTheOneThatDefersIsRefused(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc { return l.other(own) }
		l.start()
		l.send("a1")
		require.Empty(t, l.after(time.Hour))
		require.Zero(t, l.from.acked.Load())
	})
}

func TestDefer_AConsumerAfterTheOneThatDefersWaitsForTheRetryAndSkipsARedrive(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		var mailed atomic.Int32
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc {
			mail := l.other(func(*message.Message) ([]*message.Message, error) { mailed.Add(1); return nil, nil })
			return inTurn(own, mail)
		}
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1")
		l.after(10 * time.Second)
		require.Zero(t, mailed.Load())
		l.after(time.Hour)
		require.EqualValues(t, 1, mailed.Load())

		claim, err := dedup.NewClaimID("mail", dedup.Key{Scope: dedup.Global, ID: "a1"})
		require.NoError(t, err)
		require.NoError(t, l.store.ForgetClaim(t.Context(), store.ClaimOrder{ClaimID: claim, Who: "sweeper", Why: "old"}))
		l.fail("a1", nil)
		l.redrive()
		require.Equal(t, []string{"a1"}, l.after(time.Minute))
		require.EqualValues(t, 1, mailed.Load())
	})
}

func TestDefer_AConsumerAfterOneThatHoldsKeysIsRefusedAndLosesNothing(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		mailed := &ledger{t: t}
		log := new(loopStore)
		l.config.Logger = slog.New(slog.NewTextHandler(log, nil))
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc {
			mail := l.other(mailed.handle)
			return func(msg *message.Message) ([]*message.Message, error) {
				_, err := own(msg)
				if err == nil {
					_, err = mail(msg)
				}
				return nil, err
			}
		}
		l.defers.OnDead = consumer.HoldKey
		l.fail("a1", dedup.Permanent(errNoAccount))
		stop := l.start()
		l.send("a1")
		l.after(time.Minute)
		require.Contains(t, log.said(), "use ContinueKey")
		require.Zero(t, l.from.acked.Load())
		stop()

		l.defers.OnDead = consumer.ContinueKey
		l.start()
		l.send("a1", "a2") // as the broker does, which has had no ack
		l.after(time.Minute)
		l.fail("a1", nil)
		l.redrive()
		require.Equal(t, []string{"a1", "a2"}, l.after(time.Minute))
		require.Equal(t, []string{"a1", "a2"}, mailed.after(0))
	})
}

func TestDefer_ADuplicateOfTheOneThatDefersDoesNotOvertakeInTheNextConsumer(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Key = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
			return dedup.Key{Scope: dedup.Global, ID: msg.UUID[:2]}, nil
		})
		mailed := &ledger{t: t}
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc {
			mail := l.other(mailed.handle)
			return inTurn(own, mail)
		}
		l.fail("a2", errNoAccount)
		l.start()
		l.send("a1", "a2", "a10", "b1")
		require.Equal(t, []string{"a1", "b1"}, mailed.after(0))
		l.fail("a2", nil)
		require.Equal(t, []string{"a1", "b1", "a2", "a10"}, mailed.after(time.Minute))
		require.Equal(t, []string{"a1", "b1", "a2"}, l.after(0))
	})
}

func TestDefer_RefusesWhatCannotWork(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		books := l.consumer()
		_, err := books.Defer(nil, consumer.DeferConfig{After: -1, OnDead: "wait", Limit: -1, Concurrency: -1, PollEvery: time.Hour})
		for _, field := range []string{"subscriber", "After", "OnDead", "Limit", "Concurrency", "PollEvery"} {
			require.ErrorContains(t, err, field+":")
		}
		_, err = books.Defer(l.from, consumer.DeferConfig{})
		require.ErrorContains(t, err, "OrderingKey: missing")
		sub, err := books.Defer(l.from, l.defers)
		require.NoError(t, err)
		_, err = books.Defer(sub, l.defers)
		require.ErrorContains(t, err, "defers already")
		_, err = sub.Subscribe(t.Context(), "orders")
		require.NoError(t, err)
		_, err = sub.Subscribe(t.Context(), "orders")
		require.ErrorContains(t, err, "already defers the messages of topic orders")
		require.NoError(t, sub.Close())

		hidden, err := consumer.New(struct{ store.Inbox }{l.store}, l.config)
		require.NoError(t, err)
		_, err = hidden.Defer(l.from, l.defers)
		require.ErrorContains(t, err, "store.Deferring")
		l.config.Mode = dedup.Observe
		_, err = l.consumer().Defer(l.from, l.defers)
		require.ErrorContains(t, err, "Mode")
	})
}

// digitVersion takes the entity of "a12" from its letter, and its version from its first digit.
func digitVersion(msg *message.Message) (string, int64, error) {
	version, err := strconv.ParseInt(msg.UUID[1:2], 10, 64)
	return msg.UUID[:1], version, err
}

func TestVersion_WhatIsOlderThanTheLastAppliedIsAckedAndNotRun(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Version = digitVersion
		l.fail("a9", dedup.Permanent(errNoAccount))
		l.start()
		l.send("a9", "a3", "a2", "b1", "a31", "a4", "ax")
		require.Equal(t, []string{"a3", "b1", "a31", "a4"}, l.after(0))
		require.Equal(t, []int{1, 2}, []int{l.count(consumer.EventStale), l.count(consumer.EventDead)})
		require.EqualValues(t, 7, l.from.acked.Load())

		_, err := consumer.New(struct{ store.Inbox }{l.store}, l.config)
		require.ErrorContains(t, err, "store.Versioned")
	})
}

func TestVersion_AStaleMessageDoesNotTakeTheKeyOfADeferredOne(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Version, l.config.Key = digitVersion, lastDigit
		l.fail("a62", errNoAccount)
		l.start()
		l.send("a51", "a62", "a42")
		l.after(0)
		l.fail("a62", nil)
		require.Equal(t, []string{"a51", "a62"}, l.after(time.Minute))
	})
}

// lastDigit finds a key in an ID such as "a51", and none in "a5".
var lastDigit = consumer.KeyFunc(func(msg *message.Message) (dedup.Key, error) {
	return dedup.Key{Scope: dedup.Global, ID: msg.UUID[2:]}, nil
})

// inTurn returns a handler that calls two others.
func inTurn(first, second message.HandlerFunc) message.HandlerFunc {
	return func(msg *message.Message) ([]*message.Message, error) {
		if _, err := first(msg); err != nil {
			return nil, err
		}
		return second(msg)
	}
}

// nextConsumerGetsInOrder sends messages while the first fails, and checks their order in a consumer after the ledger's.
func (l *ledger) nextConsumerGetsInOrder(ids ...string) {
	l.t.Helper()
	mailed := &ledger{t: l.t}
	l.around = func(own, _ message.HandlerFunc) message.HandlerFunc { return inTurn(own, l.other(mailed.handle)) }
	l.fail(ids[0], errNoAccount)
	l.start()
	l.send(ids...)
	l.after(0)
	l.fail(ids[0], nil)
	require.Equal(l.t, ids, mailed.after(time.Minute))
}

func TestDefer_AMessageWithoutAKeyDoesNotOvertakeInTheNextConsumer(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.config.Key = lastDigit
		l.nextConsumerGetsInOrder("a11", "a2", "a33")
		l.onlyLetter()
	})
}

func TestDefer_AnObservedConsumerAfterTheOneThatDefersRunsOnlyWithTheRetry(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		mailed := &ledger{t: t}
		mail, err := consumer.New(l.store, consumer.Config{Name: "mail", Key: consumer.MessageUUID(), Mode: dedup.Observe})
		require.NoError(t, err)
		l.around = func(own, _ message.HandlerFunc) message.HandlerFunc {
			return inTurn(own, mail.Middleware(mailed.handle))
		}
		l.fail("a1", errNoAccount)
		l.start()
		l.send("a1", "a2")
		l.after(0)
		l.fail("a1", nil)
		require.Equal(t, []string{"a1", "a2"}, mailed.after(time.Minute))
	})
}

// inPlace returns a message as lanes deliver it from an offset.
func inPlace(id string, offset uint64, sent time.Time) *message.Message {
	msg := message.NewMessage(id, []byte(id))
	consumer.WithStamp(msg, sent, "kafka")
	flow.NoteOf(msg).Place = feedback.SourceOf("bookings/0").At(offset)
	return msg
}

func TestReread_DoesNotStoreADroppedLetterAgain(t *testing.T) {
	eachLedger(t, func(t *testing.T, l *ledger) {
		l.fail("a1", dedup.Permanent(errNoAccount))
		handler, sent := l.consumer().Middleware(l.handle), time.Now()
		deliver := func(offset uint64, sent time.Time) {
			_, err := handler(inPlace("a1", offset, sent))
			require.NoError(t, err)
			l.after(time.Minute)
		}
		deliver(7, sent)
		require.NoError(t, l.store.DropLetter(t.Context(), l.onlyLetter()))
		deliver(7, sent)
		require.Equal(t, 1, l.count(consumer.EventDead))
		deliver(8, time.Now())
		l.onlyLetter()
	})
}

func TestReread_OpensNoGenerationButAMessageThatWasSentAgainDoes(t *testing.T) {
	t.Parallel()
	paying, err := consumer.NewLeased(memory.New(), consumer.LeasedConfig{
		Config: consumer.Config{Name: "paying", Key: consumer.MessageUUID()}, Recovery: consumer.Manual(), AfterFailure: consumer.RetryFailure,
	})
	require.NoError(t, err)
	var charged []uint64
	for _, offset := range []uint64{7, 7, 300, 7, 300, 301} {
		_, err := paying.Middleware(func(*message.Message) ([]*message.Message, error) {
			charged = append(charged, offset)
			return nil, dedup.Permanent(errNoAccount)
		})(inPlace("a1", offset, time.Now()))
		require.NoError(t, err)
	}
	require.Equal(t, []uint64{7, 300, 301}, charged)
}
