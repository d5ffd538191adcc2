package main

import (
	"context"
	"errors"
	"fmt"
	"time"
)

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

// biller is the business: an invoice and a balance.
type biller struct {
	settings settings
	db       database
}

// bill does the work of one order, and returns the event that announces it.
func (b biller) bill(ctx context.Context, l ledger, o OrderPlaced) (issued InvoiceIssued, err error) {
	issued, fate := InvoiceIssued{Order: o.ID, Account: o.Account, Cents: o.Cents}, makeOrder(b.settings, o.Number)
	if err := pretendToWork(ctx, fate.Takes); err != nil {
		return issued, err
	}
	if !l.rollsBack() { // then it fails before it writes, to be fair
		if err := b.failOnce(ctx, fate); err != nil {
			return issued, err
		}
	}
	if issued.Number, err = l.credit(ctx, o.Account, o.Cents); err != nil {
		return issued, fmt.Errorf("update balance: %w", err)
	}
	if l.rollsBack() {
		if err := b.failOnce(ctx, fate); err != nil {
			return issued, err
		}
	}
	if err := l.addInvoice(ctx, issued); err != nil {
		return issued, fmt.Errorf("insert invoice: %w", err)
	}
	return issued, nil
}

// failOnce fails the first try of an order, if that is its fate.
func (b biller) failOnce(ctx context.Context, fate order) error {
	if !fate.FailsFirst {
		return nil
	}
	first, err := b.db.firstTry(ctx, fate.Number)
	if err != nil {
		return fmt.Errorf("note the try: %w", err)
	}
	if first {
		return errNotNow
	}
	return nil
}

func pretendToWork(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
