package world

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/random/world/site"
)

// neighbours is the kind of the other shop's movements. They share the provider's keys with the mall's, and are not on its statement.
const neighbours = "neighbour"

// buyAtNeighbour has another shop take a payment. That shop has a database of its own, a cashier of the same name, and the same account.
func (w *world) buyAtNeighbour(key string) {
	link := w.site.Link(site.Neighbour)
	defer link.Close()
	var status int
	switch database := link.Database().(type) {
	case oncebox.Database[*memory.Tx]:
		status = serveAtNeighbour(w, database, key)
	case oncebox.Database[pgx.Tx]:
		status = serveAtNeighbour(w, database, key)
	}
	if status != http.StatusCreated {
		w.faults = append(w.faults, fault{vanished, "another shop on the account can't take a payment", key})
	}
}

// serveAtNeighbour runs the other shop for one request, and returns the status of its answer.
func serveAtNeighbour[Tx any](w *world, database oncebox.Database[Tx], key string) int {
	transport, err := provider.NewTransport(w.bank.profile, provider.TransportConfig{Base: faultlessLine{w.bank}})
	check(err)
	s := oncebox.New(database, oncebox.Config{Migrate: true, NoRelay: true, NoSignals: true, NoMetrics: true, Logger: w.logger().With("database", site.Neighbour)})
	config := httpguard.Config{Name: cashier, Scope: httpguard.Everyone, PredictableKeys: true, Recovery: consumer.Manual()}
	door := s.Guard(config, http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		if err := w.bank.post(provider.WithStep(r.Context(), "charge"), transport, lineOf(neighbours, key)); err != nil {
			http.Error(answer, err.Error(), http.StatusBadGateway)
			return
		}
		answer.WriteHeader(http.StatusCreated)
	}))
	running, stop := context.WithCancel(context.Background())
	defer stop()
	answer := httptest.NewRecorder()
	s.Go(func(ctx context.Context) error {
		defer stop()
		request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("{}"))
		request.Header.Set("Idempotency-Key", key)
		door.ServeHTTP(answer, request)
		return nil
	})
	check(s.Run(running))
	return answer.Code
}

// faultlessLine is a way to the bank that meets none of the story's outages and faults.
type faultlessLine struct{ bank *bank }

func (l faultlessLine) RoundTrip(request *http.Request) (*http.Response, error) {
	l.bank.mu.Lock()
	defer l.bank.mu.Unlock()
	recorder := httptest.NewRecorder()
	l.bank.fake.Handler().ServeHTTP(recorder, request)
	return recorder.Result(), nil
}
