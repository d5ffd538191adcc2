package databases_test

import (
	"context"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
)

func TestSqlx_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			t.Parallel()
			shop := open(t)
			db := sqlx.NewDb(shop.sql(t, driver), driver)

			shop.billsOnce(t, shop.onSQL(t, db.DB), func(ctx context.Context, o order) error {
				tx, err := postgres.SQLTxFrom(ctx)
				if err != nil {
					return err
				}
				query, args, err := db.BindNamed(`INSERT INTO invoices (order_id, cents) VALUES (:id, :cents)`, o)
				if err != nil {
					return err
				}
				_, err = tx.ExecContext(ctx, query, args...)
				return err
			})
		})
	}
}

func TestSqlx_ReadsInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	db := sqlx.NewDb(shop.sql(t, "pgx"), "pgx")

	require.NoError(t, inClaim(t, shop.onSQL(t, db.DB), func(ctx context.Context) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, `INSERT INTO invoices (order_id, cents) VALUES ('o1', 100)`); err != nil {
			return err
		}
		claimed := sqlx.Tx{Tx: tx, Mapper: db.Mapper}
		var found []order
		err = claimed.SelectContext(ctx, &found, `SELECT order_id AS id, cents FROM invoices WHERE cents > $1`, 50)
		require.Equal(t, []order{{ID: "o1", Cents: 100}}, found)
		return err
	}))
}
