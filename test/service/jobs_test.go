package service_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

func TestAddJob_WritesAndPublishesOnceForEachTime(t *testing.T) {
	b := setup(t)
	for range 2 {
		s := b.shop()
		oncebox.AddJob(s.Service, jobs.Config{Name: "counting", Every: time.Second}, func(ctx context.Context, tx pgx.Tx, at time.Time) error {
			if err := write(ctx, tx, "counted", at.Unix()); err != nil {
				return err
			}
			return oncebox.Publish(ctx, "orders", OrderPlaced{at.Format(time.RFC3339), 1})
		})
		oncebox.Handle(s.Service, "billing", "orders", notePlaced)
		s.start()
	}
	b.until("three runs have published", func() bool { return len(b.column(`SELECT line FROM public.book WHERE line LIKE 'placed%'`)) >= 3 })
	require.Empty(t, b.column(`SELECT line FROM public.book GROUP BY line HAVING count(*) > 1`))
}

func TestJob_WithBadSQLHasFailedAndIsNoUnknownOutcome(t *testing.T) {
	t.Parallel()
	bad := func(ctx context.Context, tx pgx.Tx, _ time.Time) error {
		if err := write(ctx, tx, "half"); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `INSERT INTO missing_report VALUES ('secret')`)
		return err
	}
	for _, recovery := range []dedup.Recovery{"", dedup.SafeToRepeat, dedup.Manual} {
		t.Run("recovery "+string(recovery), func(t *testing.T) {
			s := setup(t).shop()
			config := jobs.Config{Name: "nightly", Every: time.Second, MaxAttempts: 1, Recovery: recovery}
			if recovery == "" {
				oncebox.AddJob(s.Service, config, bad)
			} else {
				config.Do = func(ctx context.Context, at time.Time) error {
					return consumer.Settle(ctx, func(ctx context.Context) error {
						tx, _ := postgres.TxFrom(ctx)
						return bad(ctx, tx, at)
					})
				}
				s.Job(config)
			}
			s.start()
			s.until("it has failed", func() bool { return s.needs()[triage.JobFailed] == "nightly: its last run has failed" })
			require.NoError(t, s.stop())
			unknown, err := s.Store().ListRecords(t.Context(), store.RecordQuery{Which: store.ChooseUnresolved}, 10)
			require.NoError(t, err)
			require.Empty(t, unknown)
			require.Regexp(t, `run of a job has failed.*known=true cause="ERROR: relation .*missing_report.*42P01`, s.log.String())
			require.Empty(t, s.book())
		})
	}
}

func TestWebhook_PassesTheTraceOfItsRequestOn(t *testing.T) {
	s, parents := setup(t).shop(), make(chan string, 1)
	hook := s.Webhook(webhook.Config{Name: "gitlab", Topic: "hooks", Sender: webhook.GitLab("a-token-for-the-test")})
	oncebox.Handle(s.Service, "building", "hooks", func(_ context.Context, _ pgx.Tx, event *message.Message) error {
		parents <- event.Metadata.Get("traceparent")
		return nil
	})
	s.Configure(func(c *oncebox.Settings) { c.Key = consumer.Metadata(webhook.HeaderID) })
	s.start()
	span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{7}, SpanID: trace.SpanID{7}})
	request := httptest.NewRequestWithContext(trace.ContextWithSpanContext(t.Context(), span), http.MethodPost, "/", strings.NewReader(`{}`))
	request.Header = http.Header{"Idempotency-Key": {"k1"}, "X-Gitlab-Token": {"a-token-for-the-test"}, "X-Gitlab-Event": {"Push Hook"}, "Content-Type": {"application/json"}}
	hook.ServeHTTP(httptest.NewRecorder(), request)
	require.Contains(t, await.Receive(t, patience, parents, "no event has come"), span.TraceID().String())
}
