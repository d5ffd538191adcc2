package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/oncebox/oncebox/internal/testing/await"
)

// rests reports whether each process that runs has done what there is to do, so that nothing changes
// while somebody looks.
func (s *shop) rests(ctx context.Context) (bool, error) {
	for _, one := range []func(context.Context) (bool, error){s.billed, s.published, s.swept} {
		if rests, err := one(ctx); !rests || err != nil {
			return false, err
		}
	}
	return true, nil
}

func (s *shop) billed(ctx context.Context) (bool, error) {
	var bills int
	err := s.pool.QueryRow(ctx, `SELECT count(*) FROM invoice`).Scan(&bills)
	return bills == s.sold, err
}

// published also waits until it is known that a relay was killed.
func (s *shop) published(ctx context.Context) (bool, error) {
	state, err := s.store.State(ctx)
	if err != nil {
		return false, err
	}
	if s.processes["relay"] == nil {
		return state.Relays == 0, nil
	}
	for _, one := range state.Buckets {
		if !one.Owned || one.Oldest > 0 {
			return false, nil
		}
	}
	parked, err := s.store.ListParked(ctx, 0, 100, false)
	if err != nil || len(parked) == 0 {
		return err == nil, err
	}
	return parked[0].Dead, nil // the others wait for it: there is one key
}

func (s *shop) swept(ctx context.Context) (bool, error) {
	if s.processes["sweeper"] == nil {
		return true, nil
	}
	whole, err := s.store.Overview(ctx)
	for _, one := range whole.Sweeps {
		if !one.DoneAt.After(s.started["sweeper"]) {
			return false, err
		}
	}
	return true, err
}

// until waits for a fact.
func until(ctx context.Context, fact string, holds func() (bool, error)) error {
	if err := cmp.Or(await.Until(ctx, 20*time.Millisecond, holds), ctx.Err()); err != nil {
		return fmt.Errorf("wait until %s: %w", fact, err)
	}
	return nil
}

// root is the folder of the repository, in which or below which the program runs.
func root() string {
	for folder, _ := os.Getwd(); folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		if _, err := os.Stat(filepath.Join(folder, "go.work")); err == nil {
			return folder
		}
	}
	return "."
}
