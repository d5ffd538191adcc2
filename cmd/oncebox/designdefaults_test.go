package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/cmd/internal/cli"
)

const shopWithDefaults = `package main

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/sqlqueue"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/consumer/httpguard"
	"github.com/oncebox/oncebox/consumer/webhook"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/jobs"
)

type Order struct{ ID, Shop string }
type Event struct{ ID string }

func main() {
	s := oncebox.New(oncebox.Postgres(""), oncebox.Config{Broker: sqlqueue.Broker{}})
	oncebox.Describe(s, oncebox.Type[Order]{Key: func(o Order) string { return o.ID }, Tenant: func(o Order) string { return o.Shop }})
	oncebox.Describe(s, oncebox.Type[Event]{Key: func(e Event) string { return e.ID }})
	oncebox.HandleLeased(s, "paying", "orders", consumer.SafeToRepeat(23*time.Hour), func(context.Context, Order) (int, error) { return 0, nil }, nil)
	s.Configure(func(c *oncebox.Settings) { c.MaxAttempts = 4 }, "paying")
	oncebox.Handle(s, "refunds", "events", func(context.Context, pgx.Tx, Event) error { return nil })
	s.Webhook(webhook.Config{Name: "stripe", Topic: "events", Sender: webhook.Stripe("")})
	s.Guard(httpguard.Config{Name: "api", Recovery: consumer.Manual(), Expired: dedup.NewGeneration, PredictableKeys: true}, nil)
	s.Job(jobs.Config{Name: "nights", Recovery: jobs.SafeToRepeat, Do: func(context.Context, time.Time) error { return nil }})
}
`

func TestDesign_PrintsNoDefaultAsAFact(t *testing.T) {
	t.Setenv(cli.DSNVariable, "")
	dir := t.TempDir()
	t.Chdir(dir)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(shopWithDefaults), 0o600))
	_, out, errOut := execute(t, "", "design", ".", "--allow-unmet", "--detail", "full", "--layout", "single", "--out", "design.md")
	written, err := os.ReadFile("design.md")
	require.NoError(t, err, out+errOut)
	for _, want := range []string{
		"for 23 hours or 4 attempts, whichever ends first", "for at most 3 attempts",
		"for ever if no limit is known",
		"| the sender | each message type |", "| the message’s producer | each tenant and message type |", "The producers for `paying` make",
		"another process with the same schedule", "runs again only in `api`", "`api` has `PredictableKeys`",
	} {
		require.Contains(t, string(written), want, want)
	}
}
