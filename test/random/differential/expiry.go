package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/oncebox/oncebox/consumer"
)

// To run the test on a release without time limits, empty this file.
func init() {
	limits := []*option{fault("time-limits", 6, func(w *wiring) {
		w.strikes = append(w.strikes, func(s *service) { _ = expire(context.Background(), s) }) // nothing is old yet
		w.afterwards = append(w.afterwards, ageAndExpire, replay)
	})}
	faults, allOptions = append(faults, limits...), append(allOptions, limits...)
	emptyRest += `; DELETE FROM oncebox.claim_audit`
}

// expire runs a sweeper that keeps letters, the trail and published messages for an hour.
func expire(ctx context.Context, s *service) error {
	sweeper, err := consumer.NewSweeper(s.bed.operator, consumer.SweeperConfig{
		Letters: time.Hour, Audit: time.Hour, Published: time.Hour, Pause: -1, Logger: slog.New(slog.DiscardHandler),
	})
	if err == nil {
		_, err = sweeper.Once(ctx)
	}
	return err
}

const (
	ageContent = `
UPDATE oncebox.dead_letter SET last_at = last_at - interval '2 hours';
UPDATE oncebox.outbox SET at = at - interval '2 hours'`
	ageTrail = `UPDATE oncebox.claim_audit SET at = at - interval '2 hours'`
	// countOverdue leaves out the letters of unknown outcomes, which stay.
	countOverdue = `
SELECT count(*) FROM oncebox.dead_letter
WHERE NOT EXISTS (SELECT FROM oncebox.idempotency_store WHERE claim_id = dead_letter.claim_id AND failure_class = 'indeterminate')`
)

// ageAndExpire lets the dead letters expire, and then what the trail has of them. Their messages still count as failed.
// No relay runs, so every event has to stay.
func ageAndExpire(ctx context.Context, s *service) (err error) {
	if _, s.expired, err = s.bed.letters(ctx, s.forgets); err != nil {
		return err
	}
	if err := errors.Join(s.bed.exec(ctx, ageContent), expire(ctx, s), s.bed.exec(ctx, ageTrail), expire(ctx, s)); err != nil {
		return err
	}
	var left int
	if err := s.bed.pool.QueryRow(ctx, countOverdue).Scan(&left); err != nil || left == 0 {
		return err
	}
	return fmt.Errorf("%d dead letters have outlived their time limit", left)
}
