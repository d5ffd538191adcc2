package memory_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/memory"
	"github.com/oncebox/oncebox/test/random/world/site"
	simulated "github.com/oncebox/oncebox/test/random/world/site/memory"
)

type Order struct {
	ID string `once:"key,nofingerprint"`
}

// serve runs a shop for a time, or until it is killed. An order starts a saga, whose event is shipped.
func serve(ctx context.Context, at site.Site, link site.Link, length time.Duration) error {
	defer link.Close()
	s := oncebox.New(link.Database().(oncebox.Database[*memory.Tx]), oncebox.Config{
		Broker: link.Broker(), NoSignals: true, NoMetrics: true, Logger: slog.New(slog.DiscardHandler),
	})
	checkout := oncebox.AddSaga(s, saga.Definition[Order]{Name: "checkout", Steps: []saga.Step[Order]{{
		Name: "confirm", Do: oncebox.Step(s, func(ctx context.Context, _ *memory.Tx, o *Order) error { return oncebox.Publish(ctx, "confirmed", *o) }),
	}}})
	oncebox.Handle(s, "selling", "orders", func(ctx context.Context, tx *memory.Tx, o Order) error {
		if _, err := checkout.Start(ctx, dedup.Key{Scope: dedup.Global, ID: o.ID}, o); err != nil {
			return err
		}
		return at.Book(ctx, tx, "sold")
	})
	oncebox.Handle(s, "shipping", "confirmed", func(ctx context.Context, tx *memory.Tx, _ Order) error { return at.Book(ctx, tx, "shipped") })
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		select {
		case <-link.Killed():
		case <-time.After(length):
		case <-ctx.Done():
		}
	}()
	return s.Run(ctx)
}

func TestSite_AServiceSurvivesAFaultAtAnyCall(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(site.Link, int){
		"kill before": func(l site.Link, n int) { l.KillAt(n, true) },
		"kill after":  func(l site.Link, n int) { l.KillAt(n, false) },
		"lost answer": site.Link.LoseAnswer,
	} {
		for n := 1; n <= 120; n++ {
			synctest.Test(t, func(t *testing.T) {
				at := simulated.Open(0)
				defer at.Close()
				at.Send("orders", site.Message{ID: "1", Payload: []byte(`{"ID":"1"}`)})
				link := at.Link(0)
				fault(link, n)
				_ = serve(t.Context(), at, link, 10*time.Second) // a fault may end its start
				require.NoError(t, serve(t.Context(), at, at.Link(0), 5*time.Minute))
				require.Equal(t, []string{"sold", "shipped"}, at.Books(0), "%s at call %d", name, n)
			})
		}
	}
}
