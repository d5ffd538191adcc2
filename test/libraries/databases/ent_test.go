package databases_test

import (
	"context"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/store/postgres"
	"github.com/oncebox/oncebox/test/libraries/databases/internal/ent"
)

// claimed is ent's driver for a transaction that ends elsewhere.
type claimed struct{ entsql.Conn }

func (claimed) Dialect() string                          { return dialect.Postgres }
func (claimed) Close() error                             { return nil }
func (c claimed) Tx(context.Context) (dialect.Tx, error) { return dialect.NopTx(c), nil }

func TestEnt_WritesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	shop.billsOnce(t, shop.onSQL(t, shop.sql(t, "pgx")), func(ctx context.Context, o order) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		client := ent.NewClient(ent.Driver(claimed{entsql.Conn{ExecQuerier: tx}}))
		return client.Invoice.Create().SetID(o.ID).SetCents(o.Cents).Exec(ctx)
	})
}

func TestEnt_UpdatesInTheClaim(t *testing.T) {
	t.Parallel()
	shop := open(t)
	require.NoError(t, inClaim(t, shop.onSQL(t, shop.sql(t, "pgx")), func(ctx context.Context) error {
		tx, err := postgres.SQLTxFrom(ctx)
		if err != nil {
			return err
		}
		client := ent.NewClient(ent.Driver(claimed{entsql.Conn{ExecQuerier: tx}}))
		if err := client.Invoice.Create().SetID("o1").SetCents(100).Exec(ctx); err != nil {
			return err
		}
		// ent does this in a transaction of its own.
		return client.Invoice.UpdateOneID("o1").SetCents(200).Exec(ctx)
	}))
	require.Equal(t, 1, shop.invoices(t))
}
