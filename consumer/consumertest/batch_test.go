package consumertest_test

import (
	"context"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/consumer/consumertest"
	"github.com/oncebox/oncebox/store/postgres"
)

type credit struct {
	ID      string `once:"key"`
	Account int    `once:"order"`
	Cents   int    `once:"same"`
}

func TestSurvives_ComparesABatchOfOneEntityWithItsMessages(t *testing.T) {
	t.Parallel()
	db := consumertest.Postgres(t, func(ctx context.Context, conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `CREATE TABLE balance (account int PRIMARY KEY, cents int)`)
		return err
	})
	const (
		each   = ` FROM unnest($1::int[], $2::int[]) AS credit (account, cents)`
		upsert = ` ON CONFLICT (account) DO UPDATE SET cents = balance.cents + excluded.cents`
		summed = `INSERT INTO balance SELECT account, sum(cents)` + each + ` GROUP BY 1` + upsert
	)
	for name, one := range map[string]struct {
		statement string
		sort      func([]credit) []credit
		says      string
	}{
		"summed":          {statement: summed},
		"sorted in place": {statement: summed, sort: func(all []credit) []credit { slices.Reverse(all); return all }},
		"one update":      {statement: `UPDATE balance SET cents = balance.cents + credit.cents` + each + ` WHERE balance.account = credit.account`, says: "sum them first"},
		"one upsert":      {statement: `INSERT INTO balance SELECT *` + each + upsert, says: "fail in one batch"},
		"a sorted copy": {statement: summed, says: "Pass ContextOf the index", sort: func(all []credit) []credit {
			all = slices.Clone(all)
			slices.Reverse(all)
			return all
		}},
	} {
		t.Run(name, func(t *testing.T) {
			judge := &verdict{TB: t}
			consumertest.CompareBatch(t, judge, func(t *testing.T) consumertest.Case {
				_, err := db.Pool.Exec(t.Context(), `TRUNCATE balance; INSERT INTO balance VALUES (1, 0)`)
				require.NoError(t, err)
				s := oncebox.New(oncebox.Pool(db.Pool, postgres.Config{}), oncebox.Config{})
				oncebox.HandleAll(s, "ledger", "credits", func(ctx context.Context, tx pgx.Tx, all []credit) error {
					if one.sort != nil {
						all = one.sort(all)
					}
					var accounts, cents []int
					for i, c := range all {
						accounts, cents = append(accounts, c.Account), append(cents, c.Cents)
						require.NoError(t, oncebox.Publish(oncebox.ContextOf(ctx, i), "credited", c))
					}
					_, err := tx.Exec(ctx, one.statement, accounts, cents)
					return err
				})
				return consumertest.Case{
					Harness: consumertest.Service(t, s, "ledger", nil), Message: consumertest.Value(t, s, credit{"c1", 1, 5}), Effects: db.Rows(`SELECT cents FROM balance`),
				}
			})
			require.Contains(t, judge.said, one.says)
			require.Equal(t, one.says == "", judge.said == "", judge.said)
		})
	}
}
