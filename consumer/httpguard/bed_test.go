package httpguard_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/memory"
)

// The keys of the tests, which nobody could guess.
const (
	key      = "b0d3c1f4-6a52-4c8e-9f17-2d5e8a90b3c6"
	otherKey = "5e2f9a7c-08d1-4b36-a4ce-71f3d0b6985a"
)

// bed is a guarded endpoint on a memory store.
type bed struct {
	*httpguard.Guard
	t       *testing.T
	store   *faultyStore
	charges atomic.Int64
}

// faultyStore fails the next calls with what is put into it.
type faultyStore struct {
	*memory.Store
	mu                    sync.Mutex
	takes, settles, finds []error
	taken                 store.RecordClaim // the last one
}

func (f *faultyStore) next(faults *[]error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(*faults) == 0 {
		return nil
	}
	fault := (*faults)[0]
	*faults = (*faults)[1:]
	return fault
}

func (f *faultyStore) Take(ctx context.Context, claim store.RecordClaim) (store.RecordLease, *store.HeldRecord, error) {
	if err := f.next(&f.takes); err != nil {
		return store.RecordLease{}, nil, err
	}
	f.mu.Lock()
	f.taken = claim
	f.mu.Unlock()
	return f.Store.Take(ctx, claim)
}

func (f *faultyStore) SettleRecord(ctx context.Context, lease store.RecordLease, ending store.Ending, write func(context.Context) error) error {
	if err := f.next(&f.settles); err != nil {
		return err
	}
	return f.Store.SettleRecord(ctx, lease, ending, write)
}

func (f *faultyStore) Find(ctx context.Context, id dedup.ClaimID, scope string) (*store.HeldRecord, error) {
	if err := f.next(&f.finds); err != nil {
		return nil, err
	}
	return f.Store.Find(ctx, id, scope)
}

// userOf takes the user from a header, which stands for what authentication has found out.
func userOf(r *http.Request) (string, error) {
	if user := r.Header.Get("User"); user != "" {
		return user, nil
	}
	return "", errors.New("nobody is signed in")
}

func setup(t *testing.T, change func(*httpguard.Config)) *bed {
	t.Helper()
	b := &bed{t: t, store: &faultyStore{Store: memory.New()}}
	config := httpguard.Config{Name: "charges", Scope: userOf, Recovery: consumer.SafeToRepeat(24 * time.Hour)}
	if change != nil {
		change(&config)
	}
	var err error
	b.Guard, err = httpguard.New(b.store, config)
	require.NoError(t, err)
	return b
}

// charge is the endpoint.
func (b *bed) charge(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Location", "/charges/17")
	w.WriteHeader(http.StatusCreated)
	_, _ = w.Write([]byte(`{"id": 17, "secret": "nobody else sees it"}`))
	b.charges.Add(1)
}

// answering is an endpoint that counts, and answers with a code.
func (b *bed) answering(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		b.charges.Add(1)
		w.WriteHeader(code)
	}
}

// order is a request of Ada's; change may make it another one.
func order(key string, change func(*http.Request)) *http.Request {
	r := httptest.NewRequest(http.MethodPost, "/charges", strings.NewReader(`{"amount": 100, "currency": "EUR"}`))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("User", "ada")
	r.Header.Set("Idempotency-Key", key)
	if change != nil {
		change(r)
	}
	return r
}

func from(user string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("User", user) }
}

func (b *bed) send(r *http.Request, endpoint http.HandlerFunc) *httptest.ResponseRecorder {
	b.t.Helper()
	w := httptest.NewRecorder()
	b.Middleware(endpoint).ServeHTTP(w, r)
	return w
}

// refused checks that w is a problem of this status and code.
func refused(t *testing.T, w *httptest.ResponseRecorder, status int, code string) {
	t.Helper()
	var said struct {
		Title, Code, Detail string
		Status              int
	}
	require.Equal(t, "application/problem+json", w.Header().Get("Content-Type"), "%s", w.Body)
	require.NoError(t, json.Unmarshal(w.Body.Bytes(), &said))
	require.Equal(t, code, said.Code)
	require.Equal(t, []int{status, status}, []int{w.Code, said.Status})
	require.Equal(t, http.StatusText(status), said.Title)
	require.NotEmpty(t, said.Detail)
	for _, secret := range []string{key, otherKey, "nobody else sees it", "/charges/17", "ada", "bob"} {
		require.NotContains(t, w.Body.String(), secret)
	}
}

// replayed checks that w is the answer that first was.
func replayed(t *testing.T, first, w *httptest.ResponseRecorder) {
	t.Helper()
	require.Equal(t, "true", w.Header().Get("Idempotent-Replayed"), "%d %s", w.Code, w.Body)
	header := w.Header().Clone()
	header.Del("Idempotent-Replayed")
	require.Equal(t, first.Code, w.Code)
	require.Equal(t, first.Header(), header)
	require.Equal(t, first.Body.String(), w.Body.String())
}

func (b *bed) charged(times int) {
	b.t.Helper()
	require.EqualValues(b.t, times, b.charges.Load())
}

// record is what is stored for a key of Ada's.
func (b *bed) record(key string) *store.HeldRecord {
	b.t.Helper()
	claim, err := dedup.NewClaimID("charges", dedup.Key{Scope: "ada", ID: key})
	require.NoError(b.t, err)
	held, err := b.store.Find(context.WithoutCancel(b.t.Context()), claim, "")
	require.NoError(b.t, err)
	return held
}
