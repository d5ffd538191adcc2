package service_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store"
)

// acceptedName returns the name that a refusal asks for in Accept.
func acceptedName(t *testing.T, refusal error) []string {
	t.Helper()
	require.ErrorContains(t, refusal, "Accept")
	return regexp.MustCompile(`Accept: "([^"]+)"`).FindStringSubmatch(refusal.Error())[1:]
}

func gitLabPush(id string) *http.Request {
	request := httptest.NewRequestWithContext(context.Background(), http.MethodPost, "/", strings.NewReader(`{}`))
	request.Header.Set("X-Gitlab-Token", "a-token-for-the-test")
	request.Header.Set("X-Gitlab-Event", "Push Hook")
	request.Header.Set("Idempotency-Key", id)
	return request
}

func TestNames_OfEndpointsWebhooksAndJobsAreUnderContract(t *testing.T) {
	// Each adds a part, and returns what gives it a key.
	for kind, add := range map[string]func(s *shop[pgx.Tx], name string) (use func()){
		"endpoint": func(s *shop[pgx.Tx], name string) func() {
			endpoint := addEndpoint(s.Service, name)
			return func() { endpoint.ServeHTTP(httptest.NewRecorder(), ordering(name)()) }
		},
		"webhook": func(s *shop[pgx.Tx], name string) func() {
			endpoint := s.Webhook(webhook.Config{Name: name, Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")})
			return func() { endpoint.ServeHTTP(httptest.NewRecorder(), gitLabPush(name)) }
		},
		"job": func(s *shop[pgx.Tx], name string) func() {
			oncebox.AddJob(s.Service, jobs.Config{Name: name, Every: time.Second}, func(context.Context, pgx.Tx, time.Time) error { return nil })
			return func() {}
		},
	} {
		t.Run(kind, func(t *testing.T) {
			b := setup(t)
			deploy := func(name string, settings func(*oncebox.Settings)) error {
				s := b.shop()
				use := add(s, name)
				s.Configure(settings, name)
				if refusal := s.try(); refusal != nil {
					return refusal
				}
				use()
				b.until("it has reported", func() bool {
					reports, err := s.Store().Reports(t.Context(), 10)
					return err == nil && slices.ContainsFunc(reports, func(report store.Reported) bool { return report.Consumer.Name == name })
				})
				return s.stop()
			}
			unchanged := func(*oncebox.Settings) {}
			require.NoError(t, deploy("orders", unchanged))
			refusal := deploy("purchases", unchanged)
			require.ErrorContains(t, refusal, `"purchases" is new, and this service lacks ["orders"]`)
			require.NoError(t, deploy("returns", func(c *oncebox.Settings) { c.Beside = []string{"orders"} }))
			require.NoError(t, deploy("purchases", func(c *oncebox.Settings) { c.Accept = acceptedName(t, refusal) }))
			require.NoError(t, deploy("purchases", unchanged))
			require.ErrorContains(t, deploy("purchases", func(c *oncebox.Settings) { c.MaxAttempts = 3 }), "takes only Accept and Beside")
		})
	}
}

func TestNames_OfPerformersAreUnderContract(t *testing.T) {
	b := setup(t)
	// deploy has a version of the saga for each performer, which begin with first.
	deploy := func(accept []string, first int, performers ...string) error {
		s := b.shop()
		s.Configure(func(c *oncebox.Settings) { c.Accept = accept })
		var checkout *saga.Saga[OrderPlaced]
		for i, name := range performers {
			charge := saga.Leased(s.Performer(name, consumer.SafeToRepeat(time.Hour)), func(context.Context, *OrderPlaced) error {
				return dedup.NotNow(errors.New("the provider is down"))
			})
			checkout = oncebox.AddSaga(s.Service, saga.Definition[OrderPlaced]{Name: "checkout", Version: first + i, Steps: []saga.Step[OrderPlaced]{{Name: "charge", Do: charge}}})
		}
		if refusal := s.try(); refusal != nil {
			return refusal
		}
		_, err := checkout.Start(t.Context(), dedup.Key{Scope: dedup.Global, ID: "o1"}, OrderPlaced{"o1", 1})
		return errors.Join(err, s.stop())
	}
	require.NoError(t, deploy(nil, 1, "till"))
	require.ErrorContains(t, deploy(nil, 1, "payments"), `version 1 has the performer "till" for its step charge`)
	refusal := deploy(nil, 2, "payments")
	require.ErrorContains(t, refusal, `"payments" would call again`)
	require.NoError(t, deploy(nil, 1, "till", "payments"), "each version keeps its performer")
	require.NoError(t, deploy(acceptedName(t, refusal), 2, "payments"))
	require.NoError(t, deploy(nil, 3, "cashier"), "version 2 has no instance")
}

func TestWebhook_GivesATypedHandlerTheIDOfItsEventAsTheKey(t *testing.T) {
	type push struct{}
	b := setup(t)
	s := b.shop()
	endpoint := s.Webhook(webhook.Config{Name: "gitlab", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")})
	oncebox.Describe(s.Service, oncebox.Type[push]{Name: "Push Hook"})
	oncebox.Handle(s.Service, "builds", "hooks", func(ctx context.Context, tx pgx.Tx, _ push) error { return write(ctx, tx, "pushed") })
	s.start()
	for _, id := range []string{"1", "2"} {
		endpoint.ServeHTTP(httptest.NewRecorder(), gitLabPush(id))
	}
	s.await("builds claimed", 2)
	b.exec(`INSERT INTO public.watermill_hooks (uuid, metadata, payload) SELECT 'copy', metadata, payload FROM public.watermill_hooks`)
	s.await("builds duplicate", 2)
	require.Equal(t, []string{"pushed", "pushed"}, b.book())
}
