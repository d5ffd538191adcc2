package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/broker/kafka"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/deadline"
	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/measure/peers/internal/bed"
)

type notice struct {
	Tenant string `json:"tenant"`
	Number int    `json:"number" once:"key,nofingerprint"`
}

// troubles are what the handler answers for the tenant "big". Without an error, that tenant has no messages.
var troubles = []struct {
	name string
	err  error
}{
	{"none", nil},
	{"waiting", dedup.RetryAfter(dedup.NotNow(errors.New("over its quota")), time.Hour)},
	{"failing", errors.New("its key is revoked")},
}

// measureTenants compares the throughput of healthy tenants with and without a tenant in trouble.
func (b *bench) measureTenants(ctx context.Context, out io.Writer) error {
	rounds := make([][3]float64, b.rounds)
	for round := range rounds {
		for step := range troubles {
			i := (round + step) % len(troubles)
			rate, err := b.tenantsTurn(ctx, troubles[i].err)
			if err != nil {
				return fmt.Errorf("%s: %w", troubles[i].name, err)
			}
			rounds[round][i] = rate
		}
	}
	table, ratios := newTable(out, "\nanother tenant's messages\thealthy messages/s\tratio"), make([]float64, len(troubles))
	for i, one := range troubles {
		ratios[i] = bed.Median(rounds, func(of [3]float64) float64 { return of[i] / of[0] })
		fmt.Fprintf(table, "%s\t%.0f\t%.2f\t\n", one.name, bed.Median(rounds, func(of [3]float64) float64 { return of[i] }), ratios[i])
	}
	b.note("tenants", "%.2f/%.2f", ratios[1], ratios[2])
	return table.Flush()
}

// tenantsTurn returns how many healthy messages a service handles in a second, once it has deferred those of the tenant in trouble.
func (b *bench) tenantsTurn(ctx context.Context, trouble error) (rate float64, err error) {
	const schema, warmUp = "flow_tenants", 100
	healthy, troubled := b.calls*500, b.backlog/100
	if trouble == nil {
		troubled = 0
	}
	pool, err := b.NewTables(ctx, bed.Tables{Schema: schema, Create: `CREATE TABLE effect (number integer NOT NULL)`, Connections: 20})
	if err != nil {
		return 0, err
	}
	defer pool.Close()
	topic, err := b.NewTopic(ctx, b.partitions)
	if err != nil {
		return 0, err
	}
	record := func(tenant string, n int) *kgo.Record {
		return &kgo.Record{Topic: topic, Partition: int32(n % b.partitions), Value: fmt.Appendf(nil, `{"tenant":%q,"number":%d}`, tenant, n+1)} // 0 is no key
	}
	var claimed, deferred atomic.Int64
	s := oncebox.New(oncebox.Pool(pool, postgres.Config{Schema: schema}), oncebox.Config{
		Broker:  kafka.Broker{Addresses: strings.Join(b.Brokers, ",")},
		NoRelay: true, NoSweeper: true, NoMetrics: true, NoSignals: true, Logger: slog.New(slog.DiscardHandler),
	})
	oncebox.Describe(s, oncebox.Type[notice]{Tenant: func(n notice) string { return n.Tenant }})
	oncebox.Handle(s, "mailing", topic, func(ctx context.Context, tx pgx.Tx, n notice) error {
		if n.Tenant == "big" {
			return trouble
		}
		_, err := tx.Exec(ctx, `INSERT INTO effect VALUES ($1)`, n.Number)
		return err
	})
	group := b.NewGroup()
	s.Configure(func(c *oncebox.Settings) {
		c.Group, c.OnEvent = group, func(_ context.Context, event consumer.Event) {
			if event.Kind == consumer.EventClaimed {
				claimed.Add(1)
			} else if event.Deferred {
				deferred.Add(1)
			}
		}
	})
	running, stop := context.WithCancelCause(ctx)
	stopped := make(chan struct{})
	go func() { defer close(stopped); stop(s.Run(running)) }()
	defer func() { stop(nil); <-stopped }()
	await := func(count *atomic.Int64, want int) error {
		waiting, cancel := context.WithTimeout(running, 5*time.Minute)
		defer cancel()
		for count.Load() < int64(want) && waiting.Err() == nil {
			deadline.Sleep(waiting, time.Millisecond)
		}
		return context.Cause(waiting)
	}

	staged := make([]*kgo.Record, healthy)
	for n := range staged {
		staged[n] = record(fmt.Sprint("t", n%50), warmUp+n)
	}
	if err = errors.Join(
		b.Fill(ctx, warmUp, func(n int) *kgo.Record { return record("t", n) }), await(&claimed, warmUp),
		b.Fill(ctx, troubled, func(n int) *kgo.Record { return record("big", n) }), await(&deferred, troubled),
	); err != nil {
		return 0, err
	}
	release, err := b.Stage(ctx, staged)
	if err != nil {
		return 0, err
	}
	if err = errors.Join(release(), await(&claimed, warmUp+1)); err != nil {
		return 0, err
	}
	began := time.Now()
	if err = await(&claimed, warmUp+healthy); err != nil {
		return 0, err
	}
	rate = float64(healthy) / time.Since(began).Seconds()

	var rows, distinct, kept int
	err = pool.QueryRow(ctx, `SELECT count(*), count(DISTINCT number), (SELECT count(*) FROM inbox_deferred) FROM effect`).Scan(&rows, &distinct, &kept)
	found := books{lost: warmUp + healthy - distinct + troubled - kept, doubled: rows - distinct}
	if b.total.add(found); found != (books{}) {
		b.wrong = errors.Join(b.wrong, fmt.Errorf("tenants: %v", found))
	}
	return rate, err
}
