package databases_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"

	"github.com/oncebox/oncebox/store/postgres"
)

func TestBun_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	db := shop.sql(t, "pgx")
	orm := bun.NewDB(db, pgdialect.New())

	shop.billsOnce(t, shop.onSQL(t, db), func(ctx context.Context, o order) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		_, err = orm.NewInsert().Conn(tx).Model(&Invoice{OrderID: o.ID, Cents: o.Cents}).Exec(ctx)
		return err
	})
}

// As docs/databases.md says. When this fails, that page has a trap less.
func TestBun_ATxOfOursHasNoDatabase(t *testing.T) {
	t.Parallel()
	shop := open(t)
	require.NoError(t, inClaim(t, shop.onSQL(t, shop.sql(t, "pgx")), func(ctx context.Context) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		require.Panics(t, func() { _, _ = bun.Tx{Tx: tx}.NewInsert().Model(&Invoice{OrderID: "o1"}).Exec(ctx) })
		return nil
	}))
}
