package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/oncebox/oncebox/internal/testing/await"
	"github.com/oncebox/oncebox/store"
)

// result is what has become of the orders.
type result struct {
	orders                int
	lost, doubled, buried int
	back                  time.Duration
}

// until asks again and again until the answer is yes. What fails meanwhile does so because of the trouble.
func until(ctx context.Context, is func() (bool, error)) error {
	return await.DespiteErrors(ctx, 20*time.Millisecond, is)
}

// handledSince reports whether an order has its invoice and its event that came when there were so many before it.
func (s *shop) handledSince(ctx context.Context, before int) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	var is bool
	if err := s.watch.QueryRow(ctx, `SELECT EXISTS (SELECT FROM invoice WHERE number >= $1)`, before).Scan(&is); err != nil || !is {
		return false, err
	}
	asked := time.Now()
	state, err := s.store.State(ctx)
	for _, one := range state.Buckets {
		if one.Oldest > time.Since(asked)+time.Second {
			return false, err
		}
	}
	return err == nil && state.Parked == 0, err
}

// count waits until all orders are handled, or given up, and counts what was lost and doubled.
func (s *shop) count(ctx context.Context, found *result) error {
	s.endOrders()
	found.orders = s.ordered()
	err := until(ctx, func() (bool, error) { return s.settled(ctx, found) })
	if err != nil {
		fmt.Printf("not all orders have become something in time: %v\n", err)
	}
	s.endServices()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	rows, doubled := 0, 0
	if err := s.watch.QueryRow(ctx, `SELECT count(DISTINCT number), count(*) - count(DISTINCT number) FROM invoice WHERE number < $1`, found.orders).Scan(&rows, &doubled); err != nil {
		return err
	}
	told, err := s.server.Read(ctx, events)
	if err != nil {
		return fmt.Errorf("read events: %w", err)
	}
	seen := make(map[int]bool)
	for _, payload := range told {
		number, err := strconv.Atoi(string(payload))
		switch {
		case err != nil:
			return err
		case seen[number]:
			doubled++
		case number < found.orders:
			seen[number] = true
		}
	}
	found.doubled = doubled
	found.lost = found.orders - rows + max(0, rows-len(seen)) - found.buried
	return nil
}

// settled reports whether each order has an invoice or was given up, and each event has left. It counts what
// was given up.
func (s *shop) settled(ctx context.Context, found *result) (bool, error) {
	// Invariant: the outbox is looked at last. An invoice that comes after that has an event that has not left.
	var rows int
	if err := s.watch.QueryRow(ctx, `SELECT count(DISTINCT number) FROM invoice WHERE number < $1`, found.orders).Scan(&rows); err != nil {
		return false, err
	}
	letters, err := s.store.Letters(ctx, "billing", 1000)
	if err != nil {
		return false, err
	}
	state, err := s.store.State(ctx)
	if err != nil {
		return false, err
	}
	found.buried = len(letters) + int(state.Dead)
	waiting := slices.ContainsFunc(state.Buckets, func(one store.BucketState) bool { return one.Oldest != 0 })
	return rows+len(letters) >= found.orders && state.Parked == 0 && !waiting, nil
}
