package main

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"

	"github.com/oncebox/oncebox/store"
)

// client is a raw client of a broker.
type client interface {
	// send begins to publish a row, and may wait for room. Readers call it at the same time.
	send(context.Context, store.Message) error
	// wait returns when everything that was sent is confirmed.
	wait(context.Context) error
	close()
}

// reader reads all buckets of the outbox at once, each in order, as the relay does. One after
// another, they would keep a fast client waiting.
type reader struct {
	pool *pgxpool.Pool
	last [store.Buckets]int64
}

func (l *ledger) openReader(ctx context.Context) (*reader, error) {
	config := l.pool.Config()
	config.MaxConns = store.Buckets
	// As the relay does: there are no statistics, without which the whole table is sorted.
	for _, plan := range []string{"enable_seqscan", "enable_bitmapscan", "enable_sort"} {
		config.ConnConfig.RuntimeParams[plan] = "off"
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	return &reader{pool: pool}, err
}

// each visits everything that came since the last time.
func (r *reader) each(ctx context.Context, visit func(context.Context, store.Message) error) (count int, err error) {
	var visited atomic.Int64
	var reading errgroup.Group
	for bucket := range r.last {
		reading.Go(func() error {
			for {
				page, err := r.read(ctx, bucket)
				if err != nil {
					return fmt.Errorf("read outbox: %w", err)
				}
				for _, one := range page {
					if err := visit(ctx, one); err != nil {
						return err
					}
				}
				visited.Add(int64(len(page)))
				if len(page) < pageMessages {
					return nil
				}
			}
		})
	}
	err = reading.Wait()
	return int(visited.Load()), err
}

// read returns the next page. The messages of a turn all fit into the outbox's first slot.
func (r *reader) read(ctx context.Context, bucket int) ([]store.Message, error) {
	rows, err := r.pool.Query(ctx, `
SELECT id, message_id, topic, ordering_key, headers::text, payload
FROM `+schema+`.outbox_slot_0
WHERE bucket = $1 AND id > $2
ORDER BY bucket, id
LIMIT $3`, bucket, r.last[bucket], pageMessages)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (one store.Message, err error) {
		var headers []byte
		if err := row.Scan(&r.last[bucket], &one.ID, &one.Topic, &one.Key, &headers, &one.Payload); err != nil {
			return one, err
		}
		return one, json.Unmarshal(headers, &one.Headers)
	})
}

// raw measures messages a second through a raw client.
func (l *ledger) raw(ctx context.Context, to target, messages int) (float64, error) {
	client, err := to.dial(ctx)
	if err != nil {
		return 0, err
	}
	defer client.close()
	rows, err := l.openReader(ctx)
	if err != nil {
		return 0, err
	}
	defer rows.pool.Close()
	var began time.Time
	for _, some := range []int{warming, messages} {
		if err := l.fill(ctx, to.topic, some); err != nil {
			return 0, err
		}
		began = time.Now()
		sent, err := rows.each(ctx, client.send)
		if err != nil {
			return 0, err
		}
		if err := client.wait(ctx); err != nil {
			return 0, err
		}
		if sent != some {
			return 0, fmt.Errorf("raw client has sent %d of %d messages", sent, some)
		}
	}
	return float64(messages) / time.Since(began).Seconds(), nil
}
