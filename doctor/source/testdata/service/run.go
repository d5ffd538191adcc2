package run

import (
	"context"
	"time"

	"github.com/ThreeDotsLabs/watermill/components/cqrs"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer"
)

type placed struct{}

type shop struct{ pool *pgxpool.Pool }

func (s shop) bill(ctx context.Context, tx pgx.Tx, _ placed) error {
	if _, err := tx.Exec(ctx, `INSERT INTO invoice VALUES (1)`); err != nil {
		return err
	}
	_, err := s.pool.Exec(ctx, `INSERT INTO parcel VALUES (1)`) // finds pool-in-handler
	return err
}

func (s shop) charge(ctx context.Context, _ placed) (string, error) { // has no transaction
	_, err := s.pool.Exec(ctx, `SELECT 1`)
	return "", err
}

func (s shop) book(ctx context.Context, _ pgx.Tx, _ placed, _ string) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO payment VALUES (1)`) // finds pool-in-handler
	return err
}

func (s shop) add(to *oncebox.Service[pgx.Tx]) {
	oncebox.Handle(to, "billing", "orders", s.bill)
	oncebox.HandleLeased(to, "payments", "orders", consumer.Manual(), s.charge, s.book)
	oncebox.Describe(to, oncebox.Type[placed]{Key: func(placed) string { return time.Now().String() }}) // finds varying-key
	_ = cqrs.CommandProcessorConfig{OnHandle: to.Commands(), AckCommandHandlingErrors: true}            // finds command-errors-acked
}
