package consumertest_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"runtime"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/store/postgres"
)

type typedOrder struct {
	ID string `json:"id" once:"key,nofingerprint"`
}

type typedRefund typedOrder

// serving makes a case of a service with one handler.
func serving[T any](handle func(ctx context.Context, tx pgx.Tx, order T) error, ignored ...string) func(*testing.T, *consumertest.Database, *consumertest.Case) {
	return func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
		s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{}), oncebox.Config{})
		oncebox.Handle(s, "billing", "orders", handle)
		s.Configure(func(c *oncebox.Settings) { c.Ignore = ignored })
		*c = consumertest.Case{Harness: consumertest.Service(t, s, "billing", nil), Message: consumertest.Value(t, s, typedOrder{"o1"})}
	}
}

var faultyServices = map[string]fault{
	"gives its events random IDs": {"first delivery", "The handler gives its messages other IDs on each run", serving(func(ctx context.Context, _ pgx.Tx, o typedOrder) error {
		return oncebox.Publish(ctx, "invoices", o, func(m *outbox.Message) { m.ID = rand.Text() })
	})},
	"gives its events random keys too": {"first delivery", "make them with oncebox.StableID", serving(func(ctx context.Context, _ pgx.Tx, _ typedOrder) error {
		return oncebox.Publish(ctx, "invoices", typedOrder{rand.Text()}, func(m *outbox.Message) { m.ID = rand.Text() })
	})},
	"takes the keys of its events from a sequence": {"crash before COMMIT", "the numbers of a sequence", func(t *testing.T, db *consumertest.Database, c *consumertest.Case) {
		_, err := db.Pool.Exec(t.Context(), `DROP SEQUENCE IF EXISTS public.invoice_numbers; CREATE SEQUENCE public.invoice_numbers`)
		require.NoError(t, err)
		serving(func(ctx context.Context, tx pgx.Tx, _ typedOrder) error {
			var invoice typedOrder
			if err := tx.QueryRow(ctx, `SELECT nextval('public.invoice_numbers')::text`).Scan(&invoice.ID); err != nil {
				return err
			}
			return oncebox.Publish(ctx, "invoices", invoice)
		})(t, db, c)
	}},
	"starts its saga outside the transaction": {
		"crash before COMMIT", "sagas started: 1", leaving("saga", func(context.Context) context.Context { return context.Background() }),
	},
	"has a type without a key": {"first delivery", "it has no key", serving(func(context.Context, pgx.Tx, order) error { return nil })},
	"handles another type":     {"first delivery", "has no handler", serving(func(context.Context, pgx.Tx, typedRefund) error { return nil })},
	"ignores its type":         {"first delivery", "The consumer ignores the message", serving(func(context.Context, pgx.Tx, typedRefund) error { return nil }, "*")},
}

// ending records how a test is ended.
type ending struct {
	testing.TB
	how string
}

func (e *ending) Skipf(format string, args ...any)  { e.end("skipped: ", format, args) }
func (e *ending) Fatalf(format string, args ...any) { e.end("failed: ", format, args) }

func (e *ending) end(how, format string, args []any) {
	e.how = how + fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestPostgres_AMissingServerIsNeverSkippedInCI(t *testing.T) {
	for _, name := range []string{consumertest.DSNVariable, "TF_BUILD", "JENKINS_URL", "TEAMCITY_VERSION", "CODEBUILD_BUILD_ID"} {
		t.Setenv(name, "")
	}
	for ci, want := range map[string]string{"": "skipped", "false": "skipped", "true": "failed", "1": "failed"} {
		t.Setenv("CI", ci)
		test, ended := &ending{TB: t}, make(chan struct{})
		go func() { defer close(ended); consumertest.Postgres(test, createTables) }()
		<-ended
		require.Contains(t, test.how, want+": there is no Postgres")
	}
}
