package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
)

// Reserve is the command to set an order's pieces aside.
type Reserve struct {
	OrderID, Item string
	Pieces        int
	ClosedUntil   time.Time // delays it, so that some are overtaken by their release
}

// Release undoes a [Reserve].
type Release struct{ OrderID string }

// addDepot adds the receiver of both commands. A Reserve whose Release has come never runs.
func addDepot(s *oncebox.Service[pgx.Tx], at place) {
	oncebox.HandleCommand(s, "stock", at.Name("depot"), reserve, release)
}

// reserve takes an order's pieces from the stock.
func reserve(ctx context.Context, tx pgx.Tx, r Reserve) (none struct{}, err error) {
	if wait := time.Until(r.ClosedUntil); wait > 0 {
		return none, dedup.RetryAfter(errors.New("the depot is closed"), wait)
	}
	taken, err := tx.Exec(ctx, `
		WITH taken AS (UPDATE stock SET pieces = pieces - $3 WHERE item = $2 AND pieces >= $3 RETURNING item)
		INSERT INTO reservation (order_id, item, pieces) SELECT $1, item, $3 FROM taken`, r.OrderID, r.Item, r.Pieces)
	if err == nil && taken.RowsAffected() == 0 {
		err = dedup.Permanent(errors.New("out of stock")) // the saga gets a refusal
	}
	return none, err
}

// release puts an order's pieces back.
func release(ctx context.Context, tx pgx.Tx, r Release, _ struct{}) error {
	_, err := tx.Exec(ctx, `
		WITH released AS (DELETE FROM reservation WHERE order_id = $1 RETURNING item, pieces)
		UPDATE stock SET pieces = stock.pieces + released.pieces FROM released WHERE stock.item = released.item`, r.OrderID)
	return err
}
