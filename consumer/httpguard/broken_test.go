package httpguard_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMiddleware_AnAnswerThatARecoveredPanicHasCutIsNoSuccess(t *testing.T) {
	t.Parallel()
	panicking := func(media string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			defer func() {
				_ = recover()
				w.WriteHeader(http.StatusInternalServerError)
			}()
			w.Header().Set("Content-Type", media)
			io.WriteString(w, "data: half\n\n")
			w.(http.Flusher).Flush()
			panic("no stock")
		}
	}
	b := setup(t, manual)
	require.PanicsWithValue(t, http.ErrAbortHandler, func() { b.send(order(key, nil), panicking("text/event-stream")) })
	refused(t, b.send(order(otherKey, nil), panicking("text/plain")), http.StatusInternalServerError, "outcome_unknown")
	for _, one := range []string{key, otherKey} {
		refused(t, b.send(order(one, nil), b.charge), http.StatusConflict, "needs_reconciliation")
	}
}

func TestMiddleware_AWholeAnswerStandsAfterTheStatusOfATimeout(t *testing.T) {
	t.Parallel()
	b := setup(t, manual)
	first := b.send(order(key, nil), func(w http.ResponseWriter, r *http.Request) {
		b.charge(w, r)
		w.WriteHeader(http.StatusGatewayTimeout)
	})
	replayed(t, first, b.send(order(key, nil), b.charge))
}
