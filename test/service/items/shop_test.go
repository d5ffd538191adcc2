package items_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/nats"
	"github.com/oncebox/oncebox/console"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/dedup/provider"
	"github.com/oncebox/oncebox/health"
	"github.com/oncebox/oncebox/jobs"
	"github.com/oncebox/oncebox/store"
)

// Order is the one message of the shop. Customer stands for personal data.
type Order struct {
	ID       string `once:"key"`
	Cents    int64  `once:"same"`
	Customer string
}

const customer = "customer-4711"

// shop charges each order, and has a job. It refuses orders below 0 cents until it is lenient, and does not learn what became of
// those of 0 cents.
type shop[Tx any] struct {
	*oncebox.Service[Tx]
	t                   *testing.T
	topic               string
	log                 journal
	lenient             atomic.Bool
	charges, duplicates atomic.Int64
	key                 atomic.Value // of the last call without an answer
	swept               atomic.Bool
}

func newShop[Tx any](t *testing.T, st oncebox.Backend[Tx]) *shop[Tx] {
	s := &shop[Tx]{t: t, topic: "orders" + rand.Text()}
	s.Service = oncebox.New(oncebox.On(st), oncebox.Config{
		Broker: nats.Broker{URL: os.Getenv("ONCEBOX_NATS_URL"), Create: true}, Logger: slog.New(slog.NewTextHandler(&s.log, nil)),
		Migrate: true, NoSignals: true, Console: &console.Config{Timeout: patience}, Health: health.Config{Timeout: patience},
		Sweeper: consumer.SweeperConfig{OnEvent: func(_ context.Context, e consumer.SweepEvent) {
			s.swept.CompareAndSwap(false, e.Part == store.SweepRemains && e.Done)
		}},
	})
	oncebox.HandleLeased(s.Service, "paying", s.topic, consumer.Manual(), func(ctx context.Context, o Order) (int64, error) {
		switch {
		case o.Cents < 0 && !s.lenient.Load():
			return 0, dedup.Permanent(dedup.NoEffect(errors.New("it is negative")))
		case o.Cents == 0:
			attempt, err := provider.Begin(ctx, provider.StripeV1(), provider.AttemptConfig{Operation: "charge", Parameters: map[string]dedup.Value{"order": dedup.String(o.ID)}})
			if err == nil {
				s.key.Store(attempt.Key())
			}
			return 0, errors.Join(err, errors.New("no answer"))
		}
		return s.charges.Add(1), nil
	}, nil)
	s.Configure(func(c *oncebox.Settings) {
		c.NackDelay = -1
		c.OnEvent = func(_ context.Context, e consumer.Event) {
			if e.Kind == consumer.EventDuplicate {
				s.duplicates.Add(1)
			}
		}
	}, "paying")
	s.Job(jobs.Config{Name: "report", Every: time.Hour, Recovery: dedup.SafeToRepeat, Do: func(context.Context, time.Time) error { return nil }})
	return s
}

func (s *shop[Tx]) await(charges int64) {
	s.t.Helper()
	require.Eventually(s.t, func() bool { return s.charges.Load() == charges }, patience, glance)
}

// isCalm checks that nothing raises an alarm about a shop without messages.
func (s *shop[Tx]) isCalm(o operator) {
	t := s.t
	require.Eventually(t, s.swept.Load, patience, glance)
	require.NotRegexp(t, "level=(WARN|ERROR)", s.log.String())
	require.Contains(t, s.log.String(), "failed messages stay with the broker")
	require.NotContains(t, pageOf(t, s, "/details"), `"kind"`)
	var metrics string
	require.Eventually(t, func() bool { // a read can time out on a busy machine
		metrics = get(t, s, "/metrics").Body.String()
		return strings.Contains(metrics, "oncebox_store_up 1")
	}, patience, glance)
	require.NotRegexp(t, `oncebox_needs_operator\{.*\} [1-9]`, metrics)
	require.Contains(t, pageOf(t, s, "/console/"), "expires by itself")
	require.Equal(t, "nothing found\n", o.run(0, "doctor"))
	o.run(0, "stuck")
}

// retires retires a consumer whose service has stopped.
func (o operator) retires(name string) {
	require.Regexp(o.t, name+` +stopped`, o.run(0, "consumers"))
	o.run(0, "consumers", "retire", name, "--why", "removed")
	require.Regexp(o.t, name+` +retired`, o.run(0, "consumers"))
}

// trade leaves one order charged, one refused and one unknown. It returns the letter of the second.
func (s *shop[Tx]) trade(letters store.DeadLetters, place func(Order)) (refused string) {
	for _, one := range []Order{{"o1", 100, ""}, {"o1", 100, ""}, {"o2", -1, customer}, {"o3", 0, customer}} {
		place(one)
	}
	require.Eventually(s.t, func() bool {
		found, err := letters.Letters(s.t.Context(), "paying", 10)
		for _, one := range found {
			if one.Class == dedup.ClassPermanent {
				refused = dedup.ClaimID(one.ID).String()
			}
		}
		return err == nil && len(found) == 2 && s.duplicates.Load() > 0
	}, patience, glance)
	s.await(1)
	return refused
}

// isOperated runs the commands that are the same on both stores, after trade. It leaves only the refused letter.
func (s *shop[Tx]) isOperated(o operator, refused string) {
	t := s.t
	id, err := dedup.NewClaimID("paying", dedup.Key{Scope: "Order", ID: "o3"})
	require.NoError(t, err)
	unknown := id.String()
	require.Contains(t, o.run(3, "stuck"), "unknown outcome")
	require.Contains(t, o.run(0, "top", "--once"), "paying")
	require.Contains(t, o.run(0, "records", "list"), unknown)
	require.Contains(t, o.run(0, "story", unknown), "paying")
	require.Contains(t, o.run(0, "dead", "show", refused, "--payload"), customer)
	require.Contains(t, o.console(), "paying")
	for _, path := range []string{"letters", "list", "unknown", "trail", "story?id=" + unknown, "letter?id=" + refused} {
		pageOf(t, s, "/console/"+path)
	}
	report := filepath.Join(t.TempDir(), "report.csv")
	require.NoError(t, os.WriteFile(report, fmt.Appendf(nil, "object,idempotency_key,took_effect\np1,%s,true\n", s.key.Load()), 0o600))
	reconcile := []string{"reconcile", "--provider", provider.StripeV1().Name, "--export", report}
	require.Contains(t, o.run(3, reconcile...), "unrecorded")
	o.run(0, append(reconcile, "--apply", "--why", "is booked")...)
	require.Contains(t, o.run(0, "records", "show", unknown), "completed")
	require.Contains(t, o.run(0, "trail"), "is booked")
	o.run(0, "dead", "drop", "--class", "indeterminate", "--why", "is done")
	o.run(0, "sweep")
	require.Contains(t, o.run(1, "saga", "list"), "has no sagas")
	require.Contains(t, o.run(1, "deferred", "retry"), "stays with the broker")

	keys, err := o.keys.Rotate()
	require.NoError(t, err)
	require.Contains(t, o.withKeys(keys).run(1, "keyset", "rotate", "--keep", "0"), "dead letters: 1")
}

// isErased makes another letter, and erases its person.
func (s *shop[Tx]) isErased(o operator, letters store.DeadLetters, place func(Order)) {
	count := func() int {
		found, _ := letters.Letters(s.t.Context(), "paying", 10)
		return len(found)
	}
	s.lenient.Store(false)
	place(Order{"o4", -1, customer})
	require.Eventually(s.t, func() bool { return count() == 1 }, patience, glance)
	o.run(3, "erase", customer, "--why", "asked")
	o.run(0, "erase", customer, "--why", "asked", "--drop")
	require.Zero(s.t, count())
}
