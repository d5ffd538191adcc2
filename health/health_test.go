package health_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/store/postgres"
)

// probe asks a handler and returns its status and what it has said.
func probe(t *testing.T, handler http.HandlerFunc) (int, health.Report) {
	t.Helper()
	w := httptest.NewRecorder()
	handler(w, httptest.NewRequest(http.MethodGet, "/", nil))
	var report health.Report
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &report))
	return w.Code, report
}

// always looks each time that it is asked.
var always = health.Config{Every: time.Nanosecond, Timeout: 10 * time.Second}

func open(t *testing.T, st health.Store, config health.Config) *health.Health {
	t.Helper()
	h, err := health.New(st, config)
	require.NoError(t, err)
	return h
}

func TestReady_OnceTheStoreHasItsTables(t *testing.T) {
	t.Parallel()
	db := pgtest.Open(t)
	st, err := postgres.New(db.Pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	h := open(t, st, always)
	status, report := probe(t, h.Ready)
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Equal(t, health.Report{Degraded: []health.Trouble{{Kind: health.StoreUnusable}}}, report)
	status, _ = probe(t, h.Live)
	require.Equal(t, http.StatusOK, status)

	require.NoError(t, db.Pool.AcquireFunc(t.Context(), func(conn *pgxpool.Conn) error {
		return migrations.Up(t.Context(), conn.Conn(), migrations.Options{Schema: db.Schema})
	}))
	for _, handler := range []http.HandlerFunc{h.Ready, h.Details} {
		status, report = probe(t, handler)
		require.Equal(t, http.StatusOK, status)
		require.Equal(t, health.Report{Ready: true, Degraded: []health.Trouble{}}, report)
	}
}

func TestReady_WhileAllConnectionsAreAtWorkUnlessTheDatabaseIsAway(t *testing.T) {
	t.Parallel()
	db := pgtest.Migrated(t)
	var away atomic.Bool
	config := db.Pool.Config()
	dial := config.ConnConfig.DialFunc
	config.ConnConfig.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if away.Load() {
			return nil, errors.New("nobody answers")
		}
		return dial(ctx, network, address)
	}
	config.MaxConns = 2
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	st, err := postgres.New(pool, postgres.Config{Schema: db.Schema})
	require.NoError(t, err)
	for range config.MaxConns {
		conn, err := pool.Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
	}
	h := open(t, st, always)
	status, _ := probe(t, h.Ready)
	require.Equal(t, http.StatusOK, status)
	away.Store(true)
	status, report := probe(t, h.Ready)
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Equal(t, health.StoreUnavailable, report.Degraded[0].Kind)
}

// busyStore has no connection to spare, and can't open another.
type busyStore struct{ *strangeStore }

func (busyStore) AllInUse() int                { return 4 }
func (busyStore) Command(...string) (_ string) { return "" }

func TestReady_AStoreThatCantBeAskedBesideItsWorkIsBelievedForAMinute(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := busyStore{&strangeStore{Store: memory.New()}}
		h := open(t, st, health.Config{})
		ready := func() int {
			status, _ := probe(t, h.Ready)
			return status
		}
		require.Equal(t, http.StatusOK, ready())
		st.hangs = true
		time.Sleep(50 * time.Second)
		require.Equal(t, http.StatusOK, ready())
		time.Sleep(10 * time.Second)
		require.Equal(t, http.StatusServiceUnavailable, ready())
	})
}

// strangeStore says what it is told to, and counts how often it is asked.
type strangeStore struct {
	*memory.Store
	asked atomic.Int64
	err   error
	hangs bool
	state store.OutboxState
	old   time.Duration

	unresolved int64 // of the first consumer
}

func (s *strangeStore) Reports(ctx context.Context, limit int) ([]store.Reported, error) {
	s.asked.Add(1)
	if s.hangs {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	listed, _ := s.Store.Reports(ctx, limit)
	return listed, s.err
}

func (s *strangeStore) State(context.Context) (store.OutboxState, error) { return s.state, s.err }

func (s *strangeStore) Overview(ctx context.Context) (store.Overview, error) {
	view, err := s.Store.Overview(ctx)
	view.OldestTransaction = s.old
	if len(view.Consumers) > 0 {
		view.Consumers[0].Unresolved = s.unresolved
	}
	return view, err
}

func TestReady_NotWithoutAStoreAndTellsNothingOfIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := &strangeStore{Store: memory.New(), err: errors.Join(store.ErrUnavailable, errors.New("dial db.internal as admin"))}
		h := open(t, st, health.Config{})
		for range 10 {
			w := httptest.NewRecorder()
			h.Ready(w, httptest.NewRequest(http.MethodGet, "/", nil))
			require.Equal(t, http.StatusServiceUnavailable, w.Code)
			require.JSONEq(t, `{"ready": false, "degraded": [{"kind": "store_unavailable"}]}`, w.Body.String())
		}
		require.EqualValues(t, 1, st.asked.Load(), "probes cost nothing")

		st.hangs, st.err = true, nil
		time.Sleep(5 * time.Second)
		began := time.Now()
		status, _ := probe(t, h.Ready)
		require.Equal(t, http.StatusServiceUnavailable, status)
		require.Less(t, time.Since(began), time.Second, "as long as Kubernetes waits")

		st.hangs = false
		time.Sleep(5 * time.Second)
		status, _ = probe(t, h.Ready)
		require.Equal(t, http.StatusOK, status)
	})
}

func TestReady_ListsWhatIsDegradedAndStaysReady(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		st := &strangeStore{Store: memory.New(), state: store.OutboxState{Relays: 1, Dead: 1}}
		h := open(t, st, health.Config{})
		status, report := probe(t, h.Ready)
		require.Equal(t, http.StatusOK, status)
		require.Len(t, report.Degraded, 1)
		require.Equal(t, health.OutboxDead, report.Degraded[0].Kind)

		st.state.Dead = 0
		time.Sleep(30 * time.Second)
		_, report = probe(t, h.Ready)
		require.Equal(t, health.Report{Ready: true, Degraded: []health.Trouble{}}, report)
	})
}

func TestDetails_NameWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	st := &strangeStore{Store: memory.New()}
	billing, shipping := store.Consumer{Name: "billing", Retention: time.Hour}, store.Consumer{Name: "shipping", Retention: time.Hour}
	config := always
	h := open(t, st, config)
	config.Unready = []health.Kind{health.NoRelay}
	strict := open(t, st, config)
	kinds := func() (found []string) {
		status, report := probe(t, h.Details)
		require.Equal(t, http.StatusOK, status)
		require.True(t, report.Ready, "it can do its work all the same")
		for _, one := range report.Degraded {
			found = append(found, string(one.Kind)+" "+one.Of)
		}
		return found
	}
	require.NoError(t, st.Quarantine(t.Context(), store.DeadLetter{Consumer: billing, Class: dedup.ClassInvalidKey}))
	require.Equal(t, []string{"dead_letters billing"}, kinds())
	st.Advance(time.Hour)
	require.Empty(t, kinds(), "somebody has left it there")

	id := dedup.ClaimID{1}
	_, err := st.OpenSaga(t.Context(), store.SagaOpening{
		ID: id, Saga: shipping, Definition: 1, Key: dedup.Key{Scope: dedup.Global, ID: "1"}, Data: []byte(`{}`),
		State: store.SagaState{Status: store.SagaStuck, Step: "pay", Generation: 1},
	})
	require.NoError(t, err)
	st.Advance(time.Hour)
	require.Equal(t, []string{"sagas_parked shipping", "sagas_waiting shipping"}, kinds())
	_, err = st.TakeSagas(t.Context(), store.SagaWanted{Name: shipping.Name, Definition: 1, Limit: 1, Lease: 48 * time.Hour})
	require.NoError(t, err)
	require.Equal(t, []string{"sagas_parked shipping"}, kinds(), "a runner has taken it")

	st.state.Buckets = []store.BucketState{{Oldest: 2 * time.Second}, {Oldest: time.Hour}}
	st.old = 2 * time.Hour
	require.Equal(t, []string{"outbox_behind ", "no_relay ", "sagas_parked shipping", "long_transaction "}, kinds())
	status, report := probe(t, strict.Ready)
	require.Equal(t, http.StatusServiceUnavailable, status)
	require.Len(t, report.Degraded, 4)
	require.Equal(t, health.NoRelay, report.Degraded[1].Kind)

	st.state, st.old, st.unresolved = store.OutboxState{Relays: 1, Dead: 1}, 0, 2
	require.Equal(t, []string{"outbox_dead ", "outcomes_unknown billing", "sagas_parked shipping"}, kinds())

	st.state, st.unresolved = store.OutboxState{}, 0
	st.Advance(24 * time.Hour)
	require.Len(t, kinds(), 1+len(store.SweepParts()), "nothing was ever swept")
	status, _ = probe(t, strict.Ready)
	require.Equal(t, http.StatusOK, status)
}

// deferringStore has a consumer whose deferred messages no process retries.
type deferringStore struct {
	*memory.Store
	unretried time.Duration
}

func (s *deferringStore) Deferrals(context.Context) ([]store.Deferrals, error) {
	return []store.Deferrals{{Consumer: "billing", Messages: 1, Keys: 1, Unretried: s.unretried}}, nil
}

func TestDetails_NameWhatTheRulesOfStuckFind(t *testing.T) {
	t.Parallel()
	st, config := &deferringStore{Store: memory.New(), unretried: time.Minute}, always
	config.Unready = []health.Kind{"deferred_unretried"}
	h := open(t, st, config)
	status, _ := probe(t, h.Ready)
	require.Equal(t, http.StatusOK, status)

	st.unretried = 10 * time.Minute
	status, _ = probe(t, h.Ready)
	require.Equal(t, http.StatusServiceUnavailable, status)
	_, report := probe(t, h.Details)
	require.Equal(t, []health.Trouble{{
		Kind: "deferred_unretried", Of: "billing", Detail: "deferred messages are due, and no process has retried them for 10m0s",
	}}, report.Degraded)
}

func TestNew_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	_, err := health.New(nil, health.Config{})
	require.ErrorContains(t, err, "store: missing")
	_, err = health.New(memory.New(), health.Config{Every: -1, Unready: []health.Kind{"tired"}})
	require.ErrorContains(t, err, "Every")
	require.ErrorContains(t, err, "Unready")
}
