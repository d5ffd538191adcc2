package run

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/jobs"
)

func (s shop) reserve(ctx context.Context, _ pgx.Tx, _ placed) (string, error) {
	_, err := s.pool.Exec(ctx, `INSERT INTO reservation VALUES (1)`) // finds pool-in-handler
	return "", err
}

func (s shop) refund(ctx context.Context, _ placed, _ string) (string, error) { // has no transaction
	_, err := s.pool.Exec(ctx, `SELECT 1`)
	return "", err
}

func (s shop) unbook(ctx context.Context, _ pgx.Tx, _ placed, _ string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO refund VALUES (1)`) // finds pool-in-handler
	return err
}

func (s shop) addSaga(to *oncebox.Service[pgx.Tx]) {
	oncebox.HandleCommand[any](to, "stock", "depot", s.reserve, nil)
	oncebox.HandleCommandLeased(to, "till", "till", consumer.Manual(), s.charge, nil, s.refund, s.unbook)
	oncebox.Step(to, func(ctx context.Context, _ pgx.Tx, _ *placed) error {
		_, err := s.pool.Exec(ctx, `INSERT INTO sale VALUES (1)`) // finds pool-in-handler
		return err
	})
	oncebox.AddJob(to, jobs.Config{}, func(ctx context.Context, _ pgx.Tx, _ time.Time) error {
		_, err := s.pool.Exec(ctx, `INSERT INTO report VALUES (1)`) // finds pool-in-handler
		return err
	})
}
