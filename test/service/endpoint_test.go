package service_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/sealed"
	"github.com/oncebox/oncebox/store/postgres"
)

func addEndpoint(s *oncebox.Service[pgx.Tx], name string) http.Handler {
	return s.Endpoint(httpguard.Config{Name: name, Scope: httpguard.Everyone, PredictableKeys: true}, func(w http.ResponseWriter, r *http.Request, tx pgx.Tx) {
		var number int
		order := strings.TrimPrefix(r.URL.Path, "/")
		err := tx.QueryRow(r.Context(), `INSERT INTO public.book (line) VALUES ($1) RETURNING number`, order).Scan(&number)
		switch {
		case err != nil, oncebox.Publish(r.Context(), "orders", OrderPlaced{order, 1}) != nil:
			w.WriteHeader(http.StatusInternalServerError)
		case order == "refused":
			w.WriteHeader(http.StatusBadRequest)
		}
		_, _ = fmt.Fprint(w, "number ", number)
	})
}

func ordering(order string) func() *http.Request {
	return func() *http.Request {
		r := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/"+order, nil)
		r.Header.Set(httpguard.DefaultHeader, order)
		return r
	}
}

func TestEndpoint_CommitsItsRowItsEventAndItsEncryptedAnswerTogether(t *testing.T) {
	b := setup(t)
	keys, err := sealed.New()
	require.NoError(t, err)
	s := open(b, oncebox.Pool(b.db.Pool, postgres.Config{Schema: b.db.Schema, Encryption: keys}), b.config(tables()))
	endpoint := addEndpoint(s.Service, "orders")
	oncebox.Handle(s.Service, "billing", "orders", notePlaced)
	s.start()
	for i, order := range []string{"refused", "refused", "o1", "o1"} {
		answer := httptest.NewRecorder()
		endpoint.ServeHTTP(answer, ordering(order)())
		require.Equal(t, fmt.Sprint("number ", 1+i/2), answer.Body.String())
	}
	s.await("billing claimed", 1)
	require.Equal(t, []string{"o1", "placed o1 1"}, s.book())
	require.Equal(t, b.column(`SELECT xmin::text FROM public.book WHERE line = 'o1'`), b.column(`
		SELECT xmin::text FROM `+b.db.Schema+`.idempotency_store WHERE status = 'COMPLETED' AND position('number' IN response_body) = 0`))
	require.NotContains(t, b.log.String(), "outside of its claim")
}

func TestEndpoint_Survives(t *testing.T) {
	b := setup(t)
	consumertest.EndpointSurvives(t, func(t *testing.T) consumertest.EndpointCase {
		b.exec(`TRUNCATE public.book`)
		return consumertest.EndpointCase{
			Handler: addEndpoint(b.shop().Service, t.Name()), Request: ordering("o1"), Refused: ordering("refused"),
			Effects: func() any { return b.book() },
		}
	})
}
