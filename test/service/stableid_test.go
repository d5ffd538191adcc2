package service_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
)

func noteIDs(ctx context.Context, tx pgx.Tx) error {
	invoice, noInvoice := oncebox.StableID(ctx, "invoice")
	parcel, noParcel := oncebox.StableID(ctx, "parcel")
	return errors.Join(noInvoice, noParcel, write(ctx, tx, invoice), write(ctx, tx, parcel))
}

// stableIDsOf returns those of two orders and two requests in an empty database, sorted.
func stableIDsOf(t *testing.T, b *bed, batches bool) []string {
	t.Helper()
	s := b.shop()
	if batches {
		oncebox.HandleAll(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, all []OrderPlaced) (err error) {
			_, whose := oncebox.StableID(ctx, "invoice")
			assert.ErrorContains(t, whose, "ContextOf")
			for i := range all {
				err = errors.Join(err, noteIDs(oncebox.ContextOf(ctx, i), tx))
			}
			return err
		})
	} else {
		oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, _ OrderPlaced) error { return noteIDs(ctx, tx) })
	}
	endpoint := s.Endpoint(httpguard.Config{Name: "ordering", Scope: httpguard.Everyone, PredictableKeys: true}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		assert.NoError(t, noteIDs(r.Context(), tx))
		w.WriteHeader(http.StatusCreated)
	})
	send(s, "orders", OrderPlaced{"o1", 1}, OrderPlaced{"o2", 1})
	s.start()
	s.await("billing claimed", 2)
	for _, order := range []string{"o1", "o2"} {
		answer := httptest.NewRecorder()
		endpoint.ServeHTTP(answer, ordering(order)())
		require.Equal(t, http.StatusCreated, answer.Code, answer.Body)
	}
	return slices.Sorted(slices.Values(b.book()))
}

func TestStableID_DependsOnlyOnTheIntentAndTheName(t *testing.T) {
	first := stableIDsOf(t, setup(t), false)
	require.Len(t, slices.Compact(slices.Clone(first)), 8)
	require.NoError(t, uuid.Validate(first[0]))
	require.Equal(t, "0cbaf90e-b61f-841e-9618-68a50c49656c 273a47fc-3ecb-8fc5-8766-a66007788808", strings.Join(first[:2], " "), "they are the same in every release")
	t.Run("in a batch, in another database", func(t *testing.T) { require.Equal(t, first, stableIDsOf(t, setup(t), true)) })

	_, err := oncebox.StableID(t.Context(), "invoice")
	require.ErrorContains(t, err, "not that of a handler")
}

func TestStableID_OfAStepIsTheSameForAnInstanceThatIsStartedAgain(t *testing.T) {
	idsOf := func(b *bed) []string {
		m := &market{shop: b.shop()}
		m.checkout = oncebox.AddSaga(m.Service, saga.Definition[purchase]{Name: "checkout", Steps: []saga.Step[purchase]{
			{Name: "invoice", Do: oncebox.Step(m.Service, func(ctx context.Context, tx pgx.Tx, _ *purchase) error { return noteIDs(ctx, tx) })},
		}})
		m.start()
		m.begin("o1")
		m.begin("o2")
		m.until("both have ended", func() bool { return len(m.book()) == 4 })
		return slices.Compact(slices.Sorted(slices.Values(m.book())))
	}
	first := idsOf(setup(t))
	require.Len(t, first, 4)
	t.Run("in another database", func(t *testing.T) { require.Equal(t, first, idsOf(setup(t))) })
}

func TestStableID_OfAJobIsTheSameInEachRunForOneTime(t *testing.T) {
	s, runs := setup(t).shop(), make(chan [2]string, 100)
	var failed atomic.Bool
	oncebox.AddJob(s.Service, jobs.Config{Name: "counting", Every: time.Second}, func(ctx context.Context, _ pgx.Tx, at time.Time) error {
		id, err := oncebox.StableID(ctx, "report")
		select {
		case runs <- [2]string{at.String(), id}:
		default:
		}
		if !failed.Swap(true) {
			return errors.New("not yet")
		}
		return err
	})
	s.start()
	ids, count := make(map[string]string), 0
	for ; len(ids) < 2 || count == len(ids); count++ {
		run := await.Receive(t, patience, runs, "a run of the job")
		require.NoError(t, uuid.Validate(run[1]))
		if earlier, again := ids[run[0]]; again {
			require.Equal(t, earlier, run[1])
		} else {
			require.NotContains(t, slices.Collect(maps.Values(ids)), run[1])
		}
		ids[run[0]] = run[1]
	}
}
