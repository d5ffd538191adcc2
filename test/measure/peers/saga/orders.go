package main

import (
	"context"
	"errors"
	"fmt"
)

// order is what a saga is about.
type order struct {
	ID    int64
	SKU   int64
	Cents int64
	Fails bool // for good, in its third step
}

// orders makes count of them. The share that fails is spread evenly.
func orders(count int, failing float64) []order {
	all := make([]order, count)
	for i := range all {
		fails := int(float64(i+1)*failing) > int(float64(i)*failing)
		all[i] = order{ID: int64(i), SKU: int64(i % skus), Cents: 1999, Fails: fails}
	}
	return all
}

// exec runs a statement in the transaction that a step's peer gives it.
type exec func(ctx context.Context, sql string, args ...any) (affected int64, err error)

// one runs a statement that changes one row.
func (do exec) one(ctx context.Context, sql string, args ...any) error {
	affected, err := do(ctx, sql, args...)
	if err == nil && affected != 1 {
		err = fmt.Errorf("%d rows instead of one", affected)
	}
	return err
}

const reserveStock = `
WITH taken AS (UPDATE ` + shop + `.stock SET available = available - 1 WHERE sku = $2 AND available > 0 RETURNING sku)
INSERT INTO ` + shop + `.reservation (order_id, sku) SELECT $1, sku FROM taken`

func reserve(ctx context.Context, do exec, o order) error {
	return do.one(ctx, reserveStock, o.ID, o.SKU)
}

const releaseStock = `
WITH given AS (DELETE FROM ` + shop + `.reservation WHERE order_id = $1 RETURNING sku)
UPDATE ` + shop + `.stock SET available = available + 1 FROM given WHERE stock.sku = given.sku`

func release(ctx context.Context, do exec, o order) error {
	return do.one(ctx, releaseStock, o.ID)
}

const pay = `INSERT INTO ` + shop + `.payment (order_id, cents) VALUES ($1, $2)`

func charge(ctx context.Context, do exec, o order) error {
	return do.one(ctx, pay, o.ID, o.Cents)
}

func refund(ctx context.Context, do exec, o order) error {
	return do.one(ctx, pay, o.ID, -o.Cents)
}

const place = `INSERT INTO ` + shop + `.placed (order_id) VALUES ($1)`

var errRefused = errors.New("the order is refused")

func confirm(ctx context.Context, do exec, o order) error {
	if o.Fails {
		return errRefused
	}
	return do.one(ctx, place, o.ID)
}
