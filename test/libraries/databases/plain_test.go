package databases_test

import (
	"context"
	"testing"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	_ "github.com/lib/pq"              // the driver "postgres"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
)

func TestPgx_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	st, err := postgres.New(shop.pool, postgres.Config{Schema: shop.schema})
	require.NoError(t, err)

	shop.billsOnce(t, st, func(ctx context.Context, o order) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = tx.Exec(ctx, `INSERT INTO invoices (order_id, cents) VALUES ($1, $2)`, o.ID, o.Cents)
		return err
	})
}

func TestSQL_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			shop := open(t)
			shop.billsOnce(t, shop.onSQL(t, shop.sql(t, driver)), func(ctx context.Context, o order) error {
				tx, err := postgres.SQLTxFrom(ctx)
				if err != nil {
					return err
				}
				_, err = tx.ExecContext(ctx, `INSERT INTO invoices (order_id, cents) VALUES ($1, $2)`, o.ID, o.Cents)
				return err
			})
		})
	}
}
