package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/store/postgres"
)

// figures are what a way came to.
type figures struct {
	took               time.Duration
	wal                float64 // bytes beside those of the writers
	before, during     latencies
	doubled, deadlocks int64
}

type latencies struct {
	p99, slowest time.Duration
	rate         float64
}

func measure(ctx context.Context, s settings, by way) (f figures, err error) {
	b, err := openBed(ctx, s, by.timed)
	if err != nil {
		return f, err
	}
	defer b.close()
	w, err := startWriters(ctx, b, s.writers)
	if err != nil {
		return f, err
	}
	defer func() { err = errors.Join(err, w.stop()) }()

	hold(ctx, s.before/4) // caches
	w.taken()
	written, err := b.wal(ctx)
	if err != nil {
		return f, err
	}
	hold(ctx, s.before)
	f.before = summarise(w.taken(), s.before)
	after, err := b.wal(ctx)
	if err != nil {
		return f, err
	}
	perMessage := (after - written) / (f.before.rate * s.before.Seconds())

	deadlocksBefore, err := b.deadlocks(ctx)
	if err != nil {
		return f, err
	}
	began := time.Now()
	if err := by.remove(ctx, b); err != nil {
		return f, err
	}
	f.took = time.Since(began)
	f.during = summarise(w.taken(), f.took)
	ended, err := b.wal(ctx)
	if err != nil {
		return f, err
	}
	f.wal = max(0, ended-after-perMessage*f.during.rate*f.took.Seconds())
	if f.deadlocks, err = b.deadlocks(ctx); err != nil {
		return f, err
	}
	f.deadlocks -= deadlocksBefore
	f.doubled, err = b.doubled(ctx)
	return f, err
}

// wal is how much the server has written so far.
func (b *bed) wal(ctx context.Context) (bytes float64, err error) {
	err = b.pool.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn() - '0/0'::pg_lsn`).Scan(&bytes)
	return bytes, err
}

func (b *bed) deadlocks(ctx context.Context) (count int64, err error) {
	err = b.pool.QueryRow(ctx, `SELECT deadlocks FROM pg_stat_database WHERE datname = current_database()`).Scan(&count)
	return count, err
}

// doubled counts orders that took effect more than once.
func (b *bed) doubled(ctx context.Context) (orders int64, err error) {
	err = b.pool.QueryRow(ctx, `SELECT count(*) FROM (SELECT FROM `+schema+`.effect GROUP BY order_id HAVING count(*) > 1) AS doubled`).Scan(&orders)
	return orders, err
}

func summarise(all []time.Duration, over time.Duration) latencies {
	if len(all) == 0 {
		return latencies{}
	}
	slices.Sort(all)
	return latencies{p99: all[len(all)*99/100], slowest: all[len(all)-1], rate: float64(len(all)) / over.Seconds()}
}

func hold(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// writers handle orders until they are stopped, some of them once more.
type writers struct {
	running sync.WaitGroup
	end     context.CancelFunc

	mu     sync.Mutex // guards the rest
	took   []time.Duration
	failed error
}

func startWriters(ctx context.Context, b *bed, count int) (*writers, error) {
	box, err := consumer.New(b.store, consumer.Config{Name: billing.Name, Key: consumer.NoMessages(), Retention: billing.Retention})
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(ctx)
	w := &writers{end: end}
	var orders atomic.Int64
	body := strings.Repeat("x", 300)
	for range count {
		w.running.Go(func() {
			for ctx.Err() == nil {
				order := orders.Add(1)
				if order > 1000 && rand.IntN(20) == 0 {
					order -= rand.Int64N(1000) // a redelivery
				}
				began := time.Now()
				_, err := box.Do(context.WithoutCancel(ctx), dedup.Key{Scope: dedup.Global, ID: strconv.FormatInt(order, 10)}, func(ctx context.Context) error {
					tx, err := postgres.TxFrom(ctx)
					if err == nil {
						_, err = tx.Exec(ctx, `INSERT INTO `+schema+`.effect (order_id, body) VALUES ($1, $2)`, order, body)
					}
					return err
				})
				w.note(time.Since(began), err)
			}
		})
	}
	return w, nil
}

func (w *writers) note(took time.Duration, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.took = append(w.took, took)
	if err != nil && !errors.Is(err, consumer.ErrBusy) {
		w.failed = err
	}
}

// taken returns the latencies since the last call.
func (w *writers) taken() []time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.took
	w.took = nil
	return all
}

func (w *writers) stop() error {
	w.end()
	w.running.Wait()
	return w.failed
}
