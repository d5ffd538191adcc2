package memory_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/repair"
	"github.com/oncebox/oncebox/internal/repair/erasure"
	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

var billing = store.Consumer{Name: "billing", Retention: time.Hour}

func claimOf(id byte) store.Claim { return store.Claim{ID: dedup.ClaimID{id}, Consumer: billing} }

// begin opens a unit that has written and sent a text.
func begin(t *testing.T, st *memory.Store, id byte, text string, delay time.Duration) store.Unit {
	t.Helper()
	unit, held, err := st.Begin(t.Context(), claimOf(id))
	require.NoError(t, err)
	require.Nil(t, held)
	ctx := unit.Context(t.Context())
	require.NoError(t, backend(st).Write(ctx, text))
	require.NoError(t, st.Append(ctx, store.Message{Topic: "notes", Payload: []byte(text), Delay: delay}))
	return unit
}

func TestClone_HasOnlyWhatIsCommitted(t *testing.T) {
	t.Parallel()
	st := memory.New()
	require.NoError(t, begin(t, st, 1, "before", time.Hour).Commit(t.Context()))
	open := begin(t, st, 2, "during", time.Hour)
	clone := st.Clone()
	require.NoError(t, open.Commit(t.Context()))

	require.NoError(t, begin(t, clone, 2, "instead", 0).Commit(t.Context()))
	require.Equal(t, []string{"before", "instead"}, clone.Keys())
	require.Equal(t, []string{"before", "during"}, st.Keys())
	_, err := clone.FindClaim(t.Context(), claimOf(1).ID)
	require.NoError(t, err)
	state, err := clone.State(t.Context())
	require.NoError(t, err)
	require.EqualValues(t, 1, state.Delayed)
}

func TestOutbox_HasItsOwnOriginWhichACloneKeeps(t *testing.T) {
	t.Parallel()
	originOf := func(st *memory.Store) string {
		lease, err := st.Lease(t.Context(), store.LeaseRequest{Relay: store.RelayID{1}, For: time.Minute})
		require.NoError(t, err)
		return lease.Origin
	}
	st := memory.New()
	require.NotEqual(t, originOf(st), originOf(memory.New()))
	require.Equal(t, originOf(st), originOf(st.Clone()))
}

func TestClone_IsNoticedByAService(t *testing.T) {
	t.Parallel()
	type Order struct {
		ID string `once:"key,nofingerprint"`
	}
	synctest.Test(t, func(t *testing.T) {
		serve := func(st *memory.Store) string {
			var log strings.Builder
			s := oncebox.New(oncebox.On(memory.Backend{Store: st}), oncebox.Config{
				Broker: new(consumertest.Broker), NoSignals: true, NoMetrics: true, Logger: slog.New(slog.NewTextHandler(&log, nil)),
			})
			oncebox.Handle(s, "billing", "orders", func(context.Context, *memory.Tx, Order) error { return nil })
			ctx, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(time.Minute, cancel).Stop()
			require.NoError(t, s.Run(ctx))
			synctest.Wait()
			return log.String()
		}
		st := memory.New()
		require.NotContains(t, serve(st)+serve(st), "it is a copy")
		require.Contains(t, serve(st.Clone()), "it is a copy")
	})
}

func TestErase_ReachesEachKindOfContentAndSparesAClone(t *testing.T) {
	t.Parallel()
	const ada = "ada@example.com"
	ctx, st, key, data := t.Context(), memory.New(), dedup.Key{Scope: ada, ID: ada}, []byte(`"`+ada+`"`)
	require.NoError(t, begin(t, st, 1, ada, time.Hour).Commit(ctx))
	require.NoError(t, st.Quarantine(ctx, store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, Payload: data}))
	_, err := st.Defer(ctx, store.Deferred{ID: [16]byte{1}, Lane: [16]byte{1}, Consumer: billing, Payload: data}, 0)
	require.NoError(t, err)
	lease, _, err := st.Take(ctx, store.RecordClaim{Claim: claimOf(2), Key: key, Lease: time.Hour, NewKeys: 1})
	require.NoError(t, err)
	_, err = st.OpenCall(ctx, lease, provider.Call{Provider: "bank", Step: "pay", Operation: "POST /" + ada, Key: "k", Window: time.Hour})
	require.NoError(t, err)
	require.NoError(t, st.SettleRecord(ctx, lease, store.Ending{Answer: store.Answer{Body: data}, Who: "ann", Why: ada}, nil))
	running := store.SagaState{Status: store.SagaRunning, Step: "pay"}
	_, err = st.OpenSaga(ctx, store.SagaOpening{ID: dedup.ClaimID{3}, Saga: billing, Definition: 1, Key: key, State: running, Data: data})
	require.NoError(t, err)
	_, err = st.ChangeSaga(ctx, store.SagaLock{ID: dedup.ClaimID{3}}, func(context.Context, store.Saga) (store.SagaChange, error) {
		return store.SagaChange{State: store.SagaState{Status: store.SagaCompleted}, Definition: 1, Data: data, Event: "skip", Who: "ann", Why: ada}, nil
	})
	require.NoError(t, err)

	person, err := erasure.NewPerson([]string{ada})
	require.NoError(t, err)
	erase := func(st *memory.Store) (kinds []string) {
		result, err := erasure.Action{Erase: repair.Erase{Order: repair.Order{Who: "bob", Why: "a request"}, Drop: true, Wait: -1}, Person: person}.Do(ctx, roles.Of(st))
		require.NoError(t, err)
		for _, one := range result.Findings {
			require.Equal(t, erasure.Erased, one.Outcome, one.Kind)
			kinds = append(kinds, one.Kind)
		}
		return kinds
	}
	for _, one := range []*memory.Store{st, st.Clone()} {
		require.ElementsMatch(t, []string{
			"delayed message", "deferred message", "dead letter", "saga", "saga's log entry", "record", "call", "count of new keys", "entry of the trail",
		}, erase(one))
		require.Empty(t, erase(one))
	}
}

func TestWatchOutbox_IsQuietUntilAMessageIsDue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, began := memory.New(), time.Now()
		news, stop := st.WatchOutbox(t.Context(), store.Opening{}, time.Second)
		defer stop()
		time.Sleep(time.Minute)
		require.NoError(t, begin(t, st, 1, "late", time.Hour).Commit(t.Context()))
		time.Sleep(time.Minute)
		st.Advance(30 * time.Minute)
		<-news
		require.Equal(t, 31*time.Minute, time.Since(began))
	})
}

func TestLetters_OfOneInstantAreRedrivenInTheirOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st, want, got := memory.New(), "abcdefgh", ""
		for _, id := range want {
			require.NoError(t, st.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey, MessageID: string(id)}))
		}
		letters, err := st.Letters(t.Context(), billing.Name, 10)
		require.NoError(t, err)
		forecasts, err := st.Forecast(t.Context(), letters)
		require.NoError(t, err)
		triage.SortForRedrive(forecasts)
		for _, one := range forecasts {
			got += one.Letter.MessageID
		}
		require.Equal(t, want, got)
	})
}

func TestSweep_DeletesMarksAndReportsButNotTheAttemptsOfALetter(t *testing.T) {
	t.Parallel()
	ctx, st := t.Context(), memory.New()
	letter := store.DeadLetter{Consumer: billing, ClaimID: claimOf(1).ID}
	_, err := st.Fail(ctx, store.Failure{Claim: claimOf(1), Class: dedup.ClassPermanent, MaxAttempts: 1, Letter: letter})
	require.NoError(t, err)
	_, err = st.BeginRuns(ctx, billing, []dedup.ClaimID{{2}}, false)
	require.NoError(t, err)
	for _, process := range [][16]byte{{1}, {2}} {
		require.NoError(t, st.ReportConsumer(ctx, store.Report{Process: process, Consumer: billing}))
		st.Advance(48 * time.Hour)
	}
	swept, err := st.Sweep(ctx, store.SweepOrder{Part: store.SweepRemains, Rows: 10})
	require.NoError(t, err)
	require.EqualValues(t, 2, swept.Removed, "the mark and the earlier report")
}
