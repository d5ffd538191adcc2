package databases_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/oncebox/oncebox/store/postgres"
)

// Invoice is a row of invoices, for GORM and bun.
type Invoice struct {
	OrderID string `gorm:"primaryKey" bun:",pk"`
	Cents   int64
}

func TestGORM_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]*gorm.Config{
		"as it comes":                     {},
		"with prepared statements":        {PrepareStmt: true},
		"without transactions of its own": {SkipDefaultTransaction: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			shop := open(t)
			db := shop.sql(t, "pgx")
			orm, err := gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), config)
			require.NoError(t, err)

			shop.billsOnce(t, shop.onSQL(t, db), func(ctx context.Context, o order) error {
				tx, err := postgres.SQLTxFrom(ctx)
				if err != nil {
					return err
				}
				claimed := orm.Session(&gorm.Session{NewDB: true, Context: ctx})
				claimed.Statement.ConnPool = tx
				return claimed.Create(&Invoice{OrderID: o.ID, Cents: o.Cents}).Error
			})
		})
	}
}

func TestGORM_ItsTransactionsAreSavepoints(t *testing.T) {
	t.Parallel()
	shop := open(t)
	db := shop.sql(t, "pgx")
	orm, err := gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), &gorm.Config{Logger: logger.Discard})
	require.NoError(t, err)

	require.NoError(t, inClaim(t, shop.onSQL(t, db), func(ctx context.Context) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		claimed := orm.Session(&gorm.Session{NewDB: true, Context: ctx})
		claimed.Statement.ConnPool = tx
		if err := claimed.Create(&Invoice{OrderID: "o1"}).Error; err != nil {
			return err
		}
		err = claimed.Transaction(func(nested *gorm.DB) error {
			return nested.Create(&[]Invoice{{OrderID: "o2"}, {OrderID: "o1"}}).Error
		})
		if err == nil {
			return errors.New("o1 is billed twice")
		}
		return claimed.Create(&Invoice{OrderID: "o3"}).Error
	}))
	require.Equal(t, 2, shop.invoices(t), "o1 and o3")
}
