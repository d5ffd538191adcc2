package databases_test

import (
	"context"
	"testing"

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
