package books

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/store/postgres"
)

type runner interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

type Books struct{ db runner }

func New(pool *pgxpool.Pool) Books { return Books{pool} }

func (b Books) Add(ctx context.Context) error {
	_, err := b.db.Exec(ctx, `INSERT INTO invoice VALUES (1)`) // finds pool-in-handler
	return err
}

func (b Books) Count(ctx context.Context) error {
	_, err := b.current(ctx).Exec(ctx, `UPDATE total SET n = n + 1`)
	return err
}

func (b Books) current(ctx context.Context) runner {
	if tx, err := postgres.TxFrom(ctx); err == nil {
		return tx
	}
	return b.db
}

func (b Books) Report(ctx context.Context) error { // no handler calls it
	_, err := b.db.Exec(ctx, `SELECT 1`)
	return err
}
