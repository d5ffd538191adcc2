package service_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/httpguard"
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
