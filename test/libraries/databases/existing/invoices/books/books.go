// Package books has the repository of a small shop, on the queries of sqlc. It knows nothing of oncebox.
package books

import (
	"context"
	"database/sql"

	"github.com/oncebox/oncebox/test/libraries/databases/internal/sqlc/onsql"
)

// Repository holds the handle of the database.
type Repository struct{ DB *sql.DB }

// Invoice writes an invoice of so many cents, in a transaction. Its errors are those of the driver.
func (r Repository) Invoice(ctx context.Context, order string, cents int64) error {
	tx, err := r.DB.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := onsql.New(r.DB).WithTx(tx).CreateInvoice(ctx, onsql.CreateInvoiceParams{OrderID: order, Cents: cents}); err != nil {
		return err
	}
	return tx.Commit()
}
