package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
)

// schemaSQL makes a column's own tables.
const schemaSQL = `
CREATE SCHEMA %[1]s;
CREATE TABLE %[1]s.invoice (account int NOT NULL, number bigint NOT NULL, order_id text NOT NULL, cents bigint NOT NULL, PRIMARY KEY (account, number));
CREATE TABLE %[1]s.account (id int PRIMARY KEY, balance bigint NOT NULL DEFAULT 0, invoices bigint NOT NULL DEFAULT 0);
INSERT INTO %[1]s.account (id) SELECT generate_series(1, %[2]d);
CREATE TABLE %[1]s.tried (number int PRIMARY KEY);`

// OrderPlaced is the message that all columns get. Only oncebox reads the tags "once".
type OrderPlaced struct {
	ID      string `json:"order_id" once:"key"`
	Account int    `json:"account" once:"same"`
	Cents   int64  `json:"cents" once:"same"`
	Number  int    `json:"number"` // decides its fate
}

// InvoiceIssued announces an invoice. Each account's invoices are numbered from 1, and their events are to stay in order.
type InvoiceIssued struct {
	Order   string `json:"order_id"`
	Account int    `json:"account" once:"order"`
	Number  int64  `json:"number"`
	Cents   int64  `json:"cents"`
}

// errNotNow is what the first delivery of some orders fails with.
var errNotNow = errors.New("the tax service does not answer")

// biller is the business: an invoice and a balance, in one transaction.
type biller struct {
	settings settings
	schema   string
	tries    *pgxpool.Pool // outside the transaction, which a failure rolls back
}

// bill does the work of one order in tx, and returns the event that announces it.
func (b biller) bill(ctx context.Context, tx pgx.Tx, o OrderPlaced) (InvoiceIssued, error) {
	issued, fate := InvoiceIssued{Order: o.ID, Account: o.Account, Cents: o.Cents}, makeOrder(b.settings, o.Number)
	if err := pretendToWork(ctx, fate.Takes); err != nil {
		return issued, err
	}
	err := tx.QueryRow(ctx, `UPDATE `+b.schema+`.account SET balance = balance + $1, invoices = invoices + 1 WHERE id = $2 RETURNING invoices`,
		o.Cents, o.Account).Scan(&issued.Number)
	if err != nil {
		return issued, fmt.Errorf("update balance: %w", err)
	}
	if fate.FailsFirst {
		first, err := b.tries.Exec(ctx, `INSERT INTO `+b.schema+`.tried (number) VALUES ($1) ON CONFLICT DO NOTHING`, o.Number)
		if err != nil {
			return issued, fmt.Errorf("note the try: %w", err)
		}
		if first.RowsAffected() == 1 {
			return issued, errNotNow
		}
	}
	_, err = tx.Exec(ctx, `INSERT INTO `+b.schema+`.invoice (account, number, order_id, cents) VALUES ($1, $2, $3, $4)`,
		issued.Account, issued.Number, issued.Order, issued.Cents)
	if err != nil {
		return issued, fmt.Errorf("insert invoice: %w", err)
	}
	return issued, nil
}

func pretendToWork(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
