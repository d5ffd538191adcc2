package databases_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onpgx"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onsql"
)

func TestSqlcOnPgx_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	st, err := postgres.New(shop.pool, postgres.Config{Schema: shop.schema})
	require.NoError(t, err)

	shop.billsOnce(t, st, func(ctx context.Context, o order) error {
		tx, err := postgres.TxFrom(ctx)
		if err != nil {
			return err
		}
		return onpgx.New(tx).CreateInvoice(ctx, onpgx.CreateInvoiceParams{OrderID: o.ID, Cents: o.Cents})
	})
}

func TestSqlcOnSQL_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	shop.billsOnce(t, shop.onSQL(t, shop.sql(t, "pgx")), func(ctx context.Context, o order) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		return onsql.New(tx).CreateInvoice(ctx, onsql.CreateInvoiceParams{OrderID: o.ID, Cents: o.Cents})
	})
}
