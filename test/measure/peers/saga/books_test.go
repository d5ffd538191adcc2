package main

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBooks_ShowWhatIsWrong(t *testing.T) {
	b := &bed{dsn: os.Getenv("ONCEBOX_POSTGRES_DSN"), connections: 2}
	pool, _, err := openPool(t.Context(), b.dsn, b.connections)
	require.NoError(t, err)
	defer func() {
		pool.Close()
		require.NoError(t, b.drop(t.Context()))
	}()
	all := orders(4, 0.5) // the second and the last fail
	for name, statement := range map[string]string{
		"RightAsTheyAre":     ``,
		"ChargedTwice":       `INSERT INTO ` + shop + `.payment VALUES (0, 1999)`,
		"NotRefunded":        `DELETE FROM ` + shop + `.payment WHERE order_id = 1 AND cents < 0`,
		"ConfirmedTwice":     `INSERT INTO ` + shop + `.placed VALUES (0)`,
		"NotConfirmed":       `DELETE FROM ` + shop + `.placed WHERE order_id = 2`,
		"ReservationLeft":    `INSERT INTO ` + shop + `.reservation VALUES (1, 1)`,
		"StockNotGivenBack":  `UPDATE ` + shop + `.stock SET available = available - 1 WHERE sku = 1`,
		"OrderThatNobodyHas": `INSERT INTO ` + shop + `.placed VALUES (17)`,
	} {
		t.Run(name, func(t *testing.T) {
			require.NoError(t, openShop(t.Context(), pool))
			do := func(sql string, args ...any) {
				_, err := pool.Exec(t.Context(), sql, args...)
				require.NoError(t, err)
			}
			for _, o := range all {
				do(reserveStock, o.ID, o.SKU)
				do(pay, o.ID, o.Cents)
				if o.Fails {
					do(pay, o.ID, -o.Cents)
					do(releaseStock, o.ID)
				} else {
					do(place, o.ID)
				}
			}
			if statement == "" {
				require.NoError(t, checkBooks(t.Context(), pool, all))
				return
			}
			do(statement)
			require.ErrorContains(t, checkBooks(t.Context(), pool, all), "the books are wrong")
		})
	}
}
