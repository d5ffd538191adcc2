package monitoring_test

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/internal/testing/fakeprovider"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/test/kit/pgproxy"
)

// reuseKeys gets one key for many amounts.
func (s *service) reuseKeys() {
	config := s.settings("payments")
	var err error
	config.Fingerprint, err = consumer.JSONFingerprint(dedup.Schema{Action: "pay", Fields: []dedup.Field{{Name: "cents"}}})
	require.NoError(s.t, err)
	payments, id := s.leased(s.store, consumer.LeasedConfig{Config: config, Recovery: consumer.Manual()}), news()
	deliver(s.t.Context(), payments, id, `{"cents": 100}`, succeed)
	s.often(often, func(ctx context.Context) { deliver(ctx, payments, id, `{"cents": 200}`, succeed) })
}

// flood is a client that uses a new key for each try.
func (s *service) flood() {
	uploads := s.leased(s.store, consumer.LeasedConfig{Config: s.settings("uploads"), Recovery: consumer.Abandon(), NewKeys: 1})
	s.often(often, func(ctx context.Context) {
		_, _ = uploads.Do(ctx, consumer.Request{Key: dedup.Key{Scope: "ada", ID: news()}}, func(context.Context) (store.Answer, error) {
			return store.Answer{}, nil
		})
	})
}

// freezeOwners has processes that are cut off from their database, and have their result when others
// have taken over.
func (s *service) freezeOwners() {
	var proxy *pgproxy.Proxy
	cutOff := s.on(proxied(s.t, &proxy)(s.db))
	config := consumer.LeasedConfig{Config: s.settings("mails"), Recovery: consumer.SafeToRepeat(time.Hour), Lease: time.Second}
	frozen, other := s.leased(cutOff, config), s.leased(s.store, config)
	s.often(often, func(ctx context.Context) {
		// As many at once as an alert takes: on a busy machine the next ones may come after its window.
		ids := []string{news(), news(), news(), news(), news(), news()}
		reached, taken := make(chan struct{}, len(ids)), make(chan struct{})
		var working sync.WaitGroup
		for _, id := range ids {
			working.Go(func() {
				for ran := false; !ran && ctx.Err() == nil; { // its database may still be away from the last time
					deliver(ctx, frozen, id, "{}", func(context.Context) error {
						ran = true
						reached <- struct{}{}
						<-taken
						return nil
					})
				}
			})
		}
		for range ids {
			select {
			case <-reached:
			case <-ctx.Done():
			}
		}
		proxy.GoAway()
		for _, id := range ids {
			for done := false; !done && ctx.Err() == nil; {
				deliver(ctx, other, id, "{}", func(context.Context) error { done = true; return nil })
				_ = lasting(often / 4)(ctx)
			}
		}
		proxy.ComeBack()
		close(taken)
		working.Wait()
	})
}

// waitTooLong has a provider whose answers get lost, and comes back when it may have forgotten.
func (s *service) waitTooLong() {
	bank, err := fakeprovider.Start(provider.StripeV1(), fakeprovider.Config{})
	require.NoError(s.t, err)
	s.t.Cleanup(bank.Close)
	transport, err := provider.NewTransport(provider.StripeV1(), provider.TransportConfig{})
	require.NoError(s.t, err)
	config := s.settings("charges")
	config.HandlerTimeout = often / 2
	charges := s.leased(s.store, consumer.LeasedConfig{Config: config, Recovery: consumer.SafeToRepeat(often)})
	charge := func(ctx context.Context) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL+"/v1/charges", strings.NewReader("amount=100"))
		if err != nil {
			return err
		}
		answer, err := (&http.Client{Transport: transport}).Do(request)
		if err != nil {
			return err
		}
		return answer.Body.Close()
	}
	s.often(often, func(ctx context.Context) {
		id := news()
		bank.Plan("", fakeprovider.LoseAnswer)
		deliver(ctx, charges, id, "{}", charge)
		_ = lasting(2 * often)(ctx)
		deliver(ctx, charges, id, "{}", charge)
	})
}
