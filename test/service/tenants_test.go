package service_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/shards"
	"github.com/oncebox/oncebox/store/postgres"
)

type TenantOrder struct {
	Tenant  string `json:"tenant"`
	OrderID string `json:"order_id" once:"key,nofingerprint"`
}

// billTenant is the example of docs/scale.md.
func billTenant(ctx context.Context, tx pgx.Tx, o TenantOrder) error {
	schema := pgx.Identifier{"tenant_" + o.Tenant}.Sanitize()
	if _, err := tx.Exec(ctx, `SELECT set_config('search_path', $1, true)`, schema); err != nil {
		return err
	}
	if _, err := tx.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ($1)`, o.OrderID); err != nil {
		return err
	}
	return oncebox.Publish(ctx, "invoices", Invoiced{o.Tenant + "/" + o.OrderID})
}

func TestTenants_WithASchemaEachShareOneSchemaOfOncebox(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{0, 100} {
		t.Run(fmt.Sprint("batch ", batch), func(t *testing.T) {
			const tenants = 200
			b := setup(t)
			var orders []any
			var tables, books []string
			for i := range tenants {
				tables = append(tables, fmt.Sprintf(`CREATE SCHEMA tenant_%d; CREATE TABLE tenant_%[1]d.invoice (order_id text)`, i))
				books = append(books, fmt.Sprintf(`SELECT string_agg(order_id, ' ' ORDER BY order_id) FROM tenant_%d.invoice`, i))
				orders = append(orders, TenantOrder{fmt.Sprint(i), "o1"}, TenantOrder{fmt.Sprint(i), "o2"}, TenantOrder{fmt.Sprint(i), "o1"})
			}
			b.exec(strings.Join(tables, ";"))
			s := b.shop()
			oncebox.Describe(s.Service, oncebox.Type[TenantOrder]{Tenant: func(o TenantOrder) string { return o.Tenant }})
			oncebox.Handle(s.Service, "billing", "orders", billTenant)
			oncebox.Handle(s.Service, "mailing", "invoices", func(ctx context.Context, tx pgx.Tx, _ Invoiced) error {
				_, err := tx.Exec(ctx, `INSERT INTO public.book (line) VALUES (current_setting('search_path'))`)
				return err
			})
			s.Configure(func(c *oncebox.Settings) { c.Batch = batch })
			s.start()
			send(s, "orders", orders...)
			s.await("billing duplicate", tenants)
			s.await("mailing claimed", 2*tenants)
			for _, book := range b.column(strings.Join(books, " UNION ALL ")) {
				require.Equal(t, "o1 o2", book)
			}
			require.Len(t, b.book(), 2*tenants)
			require.NotContains(t, strings.Join(b.book(), " "), "tenant", "no tenant's path is left on a connection")
			require.NotContains(t, b.log.String(), "has failed")
		})
	}
}

func TestTenant_IsShownWithTheLatestCauseOfItsWait(t *testing.T) {
	b := setup(t)
	s := b.shop()
	oncebox.Describe(s.Service, oncebox.Type[TenantOrder]{Tenant: func(o TenantOrder) string { return o.Tenant }})
	var runs atomic.Int64
	oncebox.Handle(s.Service, "billing", "orders", func(_ context.Context, _ pgx.Tx, o TenantOrder) error {
		if runs.Add(1) == 1 {
			return errors.New("no account")
		}
		errQuota := fmt.Errorf("%s has used its quota of 500", o.Tenant)
		return dedup.RetryAfter(dedup.NotNow(errQuota), time.Hour)
	})
	s.start()
	send(s, "orders", TenantOrder{"acme", "o1"}, TenantOrder{"acme", "o2"})
	b.until("both wait for the quota", func() bool {
		lanes, err := s.Store().(*postgres.Store).ListLanes(t.Context(), "", 10)
		require.NoError(t, err)
		groups := triage.GroupLanes(lanes)
		return len(groups) == 1 && groups[0].Tenant == "acme" && groups[0].Cause == "# has used its quota of #" && groups[0].Messages == 2
	})
}

func TestShards_GiveAServiceItsShareOfConnections(t *testing.T) {
	b := setup(t)
	const share = 3
	dsn := pgtest.Empty(t)
	var running, most atomic.Int64
	services := make(chan *shop[pgx.Tx], 1)
	all, err := shards.New(shards.Config{
		Connections: share, Logger: b.config(nil).Logger,
		Databases: func(context.Context) ([]shards.Database, error) {
			return []shards.Database{{Name: "eu1", Address: dsn}}, nil
		},
		Run: func(ctx context.Context, db shards.Database) error {
			config := b.config(tables())
			config.Migrate = true
			s := open(b, oncebox.Postgres(db.Address), config)
			oncebox.Handle(s.Service, "billing", "orders", func(ctx context.Context, tx pgx.Tx, _ OrderPlaced) error {
				most.Store(max(most.Load(), running.Add(1)))
				defer running.Add(-1)
				_, err := tx.Exec(ctx, `SELECT pg_sleep(0.05)`)
				return err
			})
			s.Configure(func(c *oncebox.Settings) { c.Concurrency = 8 })
			services <- s
			return s.Run(ctx)
		},
	})
	require.NoError(t, err)
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan error)
	go func() { stopped <- all.Run(ctx) }()
	s := <-services
	b.until("it has started", func() bool { return strings.Contains(b.log.String(), "service has started") })
	conn, err := pgx.Connect(ctx, dsn)
	require.NoError(t, err)
	_, err = conn.Exec(ctx, `INSERT INTO public.watermill_orders (payload)
		SELECT convert_to(json_build_object('order_id', i::text, 'cents', 1)::text, 'UTF8') FROM generate_series(1, 40) AS i`)
	require.NoError(t, errors.Join(err, conn.Close(ctx)))
	s.await("billing claimed", 40)
	stop()
	require.NoError(t, <-stopped)
	require.LessOrEqual(t, most.Load(), int64(share), "each running handler holds a connection")
	require.Contains(t, b.log.String(), "Concurrency is cut")
}
