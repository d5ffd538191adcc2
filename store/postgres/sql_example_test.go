package postgres_test

import (
	"database/sql"
	"os"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"; lib/pq will do as well
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/pgtest"
	"github.com/oncebox/oncebox/store/postgres"
)

// For code that uses database/sql or a library built on it: GORM, sqlx, sqlc, ent.
func ExampleNewSQL() {
	db, err := sql.Open("pgx", os.Getenv("ONCEBOX_POSTGRES_DSN"))
	if err != nil {
		panic(err)
	}
	defer db.Close()
	st, err := postgres.NewSQL(db, postgres.Config{})
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	// With a router it is AddMiddleware(billing.Middleware).
	handle := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		tx, err := postgres.SQLTxFrom(msg.Context())
		if err != nil {
			return nil, err
		}
		_, err = tx.ExecContext(msg.Context(), `INSERT INTO invoice (order_id) VALUES ($1)`, msg.Metadata.Get("order_id"))
		return nil, err
	})
	for range 2 { // the second is a duplicate
		order := message.NewMessage("", nil)
		order.Metadata.Set("order_id", "o1")
		if _, err := handle(order); err != nil {
			panic(err)
		}
	}
}

func TestExampleNewSQL_BillsAnOrderThatComesTwiceOnce(t *testing.T) {
	conn := pgtest.Example(t, `CREATE TABLE invoice (order_id text)`, ExampleNewSQL)
	var invoices int
	require.NoError(t, conn.QueryRow(t.Context(), `SELECT count(*) FROM invoice`).Scan(&invoices))
	require.Equal(t, 1, invoices)
}
