package httpguard_test

import (
	crypto "crypto/rand"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// clients is how many of them post at once.
const clients = 200

// BenchmarkMiddleware has clients post orders to a real server on a real Postgres: without the
// guard; each with a new key, whose order is written with the answer, or by the unguarded handler itself; and all with
// one of a thousand keys. A key must have one effect.
func BenchmarkMiddleware(b *testing.B) {
	s := openShop(b)
	guarded := s.Middleware(http.HandlerFunc(s.place))
	repeated := func() string { return fmt.Sprintf("%s-%03d", key, rand.IntN(1000)) }
	for _, c := range []struct {
		name     string
		endpoint http.Handler
		next     func() string
	}{
		{"unguarded", http.HandlerFunc(s.placeUnguarded), crypto.Text},
		{"new keys", guarded, crypto.Text},
		{"same handler", s.Middleware(http.HandlerFunc(s.placeUnguarded)), crypto.Text},
		{"repeated keys", guarded, repeated},
	} {
		b.Run(c.name, func(b *testing.B) {
			server := httptest.NewServer(c.endpoint)
			defer server.Close()
			server.Client().Transport.(*http.Transport).MaxIdleConnsPerHost = clients

			var mu sync.Mutex
			took := make(map[string][]time.Duration)
			b.SetParallelism(max(1, clients/runtime.GOMAXPROCS(0)))
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					began := time.Now()
					kind := post(b, server, c.next())
					mu.Lock()
					took[kind] = append(took[kind], time.Since(began))
					mu.Unlock()
				}
			})
			for kind, all := range took {
				slices.Sort(all)
				b.ReportMetric(float64(all[len(all)/2].Microseconds())/1000, kind+"-p50-ms")
				b.ReportMetric(float64(all[len(all)*99/100].Microseconds())/1000, kind+"-p99-ms")
			}
			orders, keys := s.placed(b)
			require.Equal(b, keys, orders)
			b.ReportMetric(float64(orders)/float64(keys), "effects/key")
		})
	}
}

func (s shop) placeUnguarded(w http.ResponseWriter, r *http.Request) {
	_, err := s.Pool.Exec(r.Context(), `INSERT INTO `+s.Schema+`.placed (key) VALUES ($1)`, r.Header.Get("Idempotency-Key"))
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	w.WriteHeader(http.StatusCreated)
}

// post says what kind of answer it got.
func post(b *testing.B, server *httptest.Server, key string) string {
	r, err := http.NewRequestWithContext(b.Context(), http.MethodPost, server.URL+"/orders", strings.NewReader(`{"item": "book"}`))
	if err != nil {
		b.Error(err)
		return "failed"
	}
	r.Header.Set("Idempotency-Key", key)
	r.Header.Set("User", "ada")
	answer, err := server.Client().Do(r)
	if err != nil {
		b.Error(err)
		return "failed"
	}
	defer answer.Body.Close()
	_, _ = io.Copy(io.Discard, answer.Body)
	switch {
	case answer.StatusCode != http.StatusCreated:
		b.Errorf("status %d", answer.StatusCode)
		return "failed"
	case answer.Header.Get("Idempotent-Replayed") == "":
		return "first"
	}
	return "replay"
}
