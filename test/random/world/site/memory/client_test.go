package memory

import (
	"context"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/storetest"
)

var (
	claim  = store.Claim{ID: dedup.ClaimID{1}, Consumer: store.Consumer{Name: "billing", Retention: time.Hour}}
	record = store.RecordClaim{Claim: claim, Key: dedup.Key{Scope: dedup.Global, ID: "1"}, Lease: time.Minute, Holder: [16]byte{1}}
)

func connect() *link { return Open(0).Link(0).(*link) }

func (l *link) book(ctx context.Context, line string) error {
	tx, err := memory.TxFrom(ctx)
	if err != nil {
		return err
	}
	return l.site.Book(ctx, tx, line)
}

func TestClient_KeepsTheContract(t *testing.T) {
	t.Parallel()
	storetest.Run(t, func(*testing.T) storetest.Backend {
		l := connect()
		c := l.client
		return storetest.Backend{
			Inbox: c, Letters: c, Outbox: c, Operator: c, Records: c, Calls: c, Resolver: c, Sagas: c, Repairs: c, Watched: c, Sweeping: c,
			References: true, Amounts: true, Expects: true, Write: l.book,
			Advance: func(_ context.Context, d time.Duration) error { c.store.Advance(d); return nil },
			Read:    func(context.Context) ([]string, error) { return l.site.Books(0), nil },
			Abort: func(ctx context.Context) error {
				tx, err := memory.TxFrom(ctx)
				if err != nil {
					return err
				}
				return tx.Abort()
			},
		}
	})
}

func methodsOf(value any, except ...string) (names []string) {
	for method := range reflect.TypeOf(value).Methods() {
		if !slices.Contains(except, method.Name) {
			names = append(names, method.Name)
		}
	}
	return names
}

func TestClient_HasTheMethodsOfTheStore(t *testing.T) {
	t.Parallel()
	require.Equal(t, methodsOf(memory.Backend{}, "Advance", "Clone", "Keys", "Value"), methodsOf(new(client)))
	one, _, err := memory.New().Begin(t.Context(), claim)
	require.NoError(t, err)
	require.Equal(t, methodsOf(one), methodsOf(unit{}))
	many, _, err := memory.New().BeginBatch(t.Context(), []store.Claim{claim})
	require.NoError(t, err)
	require.Equal(t, methodsOf(many), methodsOf(batch{}))
	answering, _, err := memory.New().BeginRecord(t.Context(), record, nil)
	require.NoError(t, err)
	require.Equal(t, methodsOf(answering), methodsOf(recordUnit{}))
}

func TestClient_CanDieAtEveryCall(t *testing.T) {
	t.Parallel()
	local := []string{
		"Appended", "Bounds", "Classify", "MaxBatch", "MaxTimedRetention", "MaxUnits", "SagasDue", "TxFrom", "WatchContract", "WatchDeferred", "WatchOutbox",
	}
	for _, name := range methodsOf(new(client), local...) {
		l := connect()
		l.client.store = nil // a call that reaches it panics
		l.KillAt(1, true)
		method := reflect.ValueOf(l.client).MethodByName(name)
		arguments := []reflect.Value{reflect.ValueOf(t.Context())}
		for i := 1; i < method.Type().NumIn() && !method.Type().IsVariadic(); i++ {
			arguments = append(arguments, reflect.Zero(method.Type().In(i)))
		}
		results := method.Call(arguments)
		require.Equal(t, errBroken, results[len(results)-1].Interface(), name)
	}
}

// transactions are the ways to commit what a body writes. Each takes one lock, whichever client runs it.
var transactions = map[string]func(context.Context, *client, callback) error{
	"unit": func(ctx context.Context, c *client, body callback) error {
		open, _, _ := c.Begin(ctx, claim)
		_ = body(open.Context(ctx))
		return open.Commit(ctx)
	},
	"onward": func(ctx context.Context, c *client, body callback) error {
		open, _, _ := c.Begin(ctx, claim)
		_ = body(open.Context(ctx))
		_, err := open.(store.Onward).CommitAndBegin(ctx, store.Claim{ID: dedup.ClaimID{2}, Consumer: claim.Consumer})
		return err
	},
	"batch": func(ctx context.Context, c *client, body callback) error {
		open, _, _ := c.BeginBatch(ctx, []store.Claim{claim})
		_ = body(open.Context(ctx, 0))
		return open.Commit(ctx)
	},
	"endpoint": func(ctx context.Context, c *client, body callback) error {
		open, _, _ := c.BeginRecord(ctx, record, nil)
		_ = body(open.Context(ctx))
		return open.Settle(ctx, store.Ending{})
	},
	"record": func(ctx context.Context, c *client, body callback) error {
		lease, _, _ := c.Take(ctx, record)
		return c.SettleRecord(ctx, lease, store.Ending{}, body)
	},
	"saga": func(ctx context.Context, c *client, body callback) error {
		state, data := store.SagaState{Status: store.SagaRunning, Step: "pay"}, []byte("{}")
		_, _ = c.OpenSaga(ctx, store.SagaOpening{ID: claim.ID, Saga: claim.Consumer, Definition: 1, Key: record.Key, State: state, Data: data})
		_, err := c.ChangeSaga(ctx, store.SagaLock{ID: claim.ID}, func(ctx context.Context, _ store.Saga) (store.SagaChange, error) {
			return store.SagaChange{State: state, Definition: 1, Data: data, Event: "done"}, body(ctx)
		})
		return err
	},
}

func TestTransaction_MeetsFaults(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]struct {
		cause func(*link) // before two calls: a write and the commit
		err   error
		books []string // "other" is written by a second process, while the handler of the first still runs
	}{
		"kill":               {(*link).Kill, store.ErrUnavailable, []string{"other"}},
		"short outage":       {func(l *link) { l.site.DatabaseAway(0, true); l.site.DatabaseAway(0, false) }, store.ErrUnavailable, []string{"other"}},
		"lost write":         {func(l *link) { l.LoseAnswer(1) }, store.ErrUnavailable, []string{"other"}},
		"lost commit":        {func(l *link) { l.LoseAnswer(2) }, store.ErrUnknownOutcome, []string{"own"}},
		"kill before commit": {func(l *link) { l.KillAt(2, true) }, store.ErrUnknownOutcome, nil},
		"kill after commit":  {func(l *link) { l.KillAt(2, false) }, store.ErrUnknownOutcome, []string{"own"}},
	} {
		for kind, run := range transactions {
			t.Run(fault+" in "+kind, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					l := connect()
					other := l.site.Link(0).(*link)
					err := run(t.Context(), l.client, func(ctx context.Context) error {
						want.cause(l)
						if l.book(ctx, "own") != nil {
							require.NoError(t, run(t.Context(), other.client, func(ctx context.Context) error { return other.book(ctx, "other") }))
						}
						return nil
					})
					require.ErrorIs(t, err, want.err)
					require.Equal(t, want.books, l.site.Books(0))
					require.Empty(t, l.client.open)
				})
			})
		}
	}
}
