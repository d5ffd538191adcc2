package postgres_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/internal/testing/embedpg"
	"github.com/oncebox/oncebox/migrations"
	"github.com/oncebox/oncebox/store/postgres"
)

// What a handler writes is committed together with its claim, so a message that is redelivered finds it done.
func ExampleNew() {
	ctx := context.Background()
	pool, drop := migratedDatabase(ctx) // after `oncebox migrate up`
	defer drop()
	if _, err := pool.Exec(ctx, `CREATE TABLE invoice (order_id text)`); err != nil {
		panic(err)
	}

	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	bill := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		tx, err := postgres.TxFrom(msg.Context())
		if err != nil {
			return nil, err
		}
		_, err = tx.Exec(msg.Context(), `INSERT INTO invoice (order_id) VALUES ($1)`, msg.Metadata.Get("order_id"))
		return nil, err
	})

	for range 2 {
		order := message.NewMessage("", nil)
		order.Metadata.Set("order_id", "o1")
		_, err := bill(order)
		fmt.Println("acked:", err == nil)
	}
	var invoices int
	err = pool.QueryRow(ctx, `SELECT count(*) FROM invoice`).Scan(&invoices)
	fmt.Println("invoices:", invoices, err)
	// Output:
	// acked: true
	// acked: true
	// invoices: 1 <nil>
}

// A write whose answer the handler does not need travels with COMMIT.
func ExampleQueue() {
	ctx := context.Background()
	pool, drop := migratedDatabase(ctx) // after `oncebox migrate up`
	defer drop()
	if _, err := pool.Exec(ctx, `CREATE TABLE invoice (order_id text)`); err != nil {
		panic(err)
	}

	st, err := postgres.New(pool, postgres.Config{})
	if err != nil {
		panic(err)
	}
	billing, err := consumer.New(st, consumer.Config{Name: "billing", Key: consumer.Metadata("order_id")})
	if err != nil {
		panic(err)
	}
	bill := billing.Middleware(func(msg *message.Message) ([]*message.Message, error) {
		return nil, postgres.Queue(msg.Context(), `INSERT INTO invoice (order_id) VALUES ($1)`, msg.Metadata.Get("order_id"))
	})

	order := message.NewMessage("", nil)
	order.Metadata.Set("order_id", "o1")
	_, err = bill(order)
	fmt.Println("acked:", err == nil)
	var invoices int
	err = pool.QueryRow(ctx, `SELECT count(*) FROM invoice`).Scan(&invoices)
	fmt.Println("invoices:", invoices, err)
	// Output:
	// acked: true
	// invoices: 1 <nil>
}

// In tests, the pool refuses handlers that should have used their transaction.
func ExampleGuardPool() {
	ctx := context.Background()
	unguarded := testDatabase(ctx)
	defer unguarded.Close()

	config := unguarded.Config()
	postgres.GuardPool(config)
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		panic(err)
	}
	defer pool.Close()

	bill := func(ctx context.Context) error {
		_, err := pool.Exec(ctx, `INSERT INTO invoice (order_id) VALUES ('o1')`)
		return err
	}
	tx, err := pool.Begin(ctx)
	if err != nil {
		panic(err)
	}
	defer tx.Rollback(ctx)
	fmt.Println(bill(postgres.WithTx(ctx, tx)))
	// Output: acquire connection: pool is used inside a handler: use the transaction of postgres.TxFrom, or of SQLTxFrom
}

var exampleServer = sync.OnceValues(func() (*embedpg.Server, error) {
	return embedpg.Start(context.Background(), embedpg.Config{})
})

// testDatabase is a real Postgres for the examples.
func testDatabase(ctx context.Context) *pgxpool.Pool {
	server, err := exampleServer()
	if err != nil {
		panic(err)
	}
	pool, err := pgxpool.New(ctx, server.DSN)
	if err != nil {
		panic(err)
	}
	return pool
}

// migratedDatabase is a database of its own, with the tables of oncebox.
func migratedDatabase(ctx context.Context) (pool *pgxpool.Pool, drop func()) {
	server := testDatabase(ctx)
	name := "example_" + strings.ToLower(rand.Text())
	if _, err := server.Exec(ctx, `CREATE DATABASE `+name); err != nil {
		panic(err)
	}
	config := server.Config()
	config.ConnConfig.Database = name
	pool, err := pgxpool.NewWithConfig(ctx, config)
	if err != nil {
		panic(err)
	}
	err = pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		return migrations.Up(ctx, conn.Conn(), migrations.Options{})
	})
	if err != nil {
		panic(err)
	}
	return pool, func() {
		pool.Close()
		if _, err := server.Exec(ctx, `DROP DATABASE `+pgx.Identifier{name}.Sanitize()); err != nil {
			panic(err)
		}
		server.Close()
	}
}
