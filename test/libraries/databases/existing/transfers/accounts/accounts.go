// Package accounts has the repository of a small bank, on GORM. It knows nothing of oncebox.
package accounts

import (
	"context"
	"errors"

	"gorm.io/gorm"
)

// Account has a balance in cents, which never goes below zero.
type Account struct {
	ID    string
	Cents int64
}

// Transfer moves cents. Its ID is its producer's, and is not unique in the table.
type Transfer struct {
	Row      int `json:"-" gorm:"primaryKey"`
	ID       string
	From, To string
	Cents    int64
}

// ErrNoFunds means that a transfer is refused.
var ErrNoFunds = errors.New("insufficient funds")

// Repository holds the handle of the database.
type Repository struct{ DB *gorm.DB }

// Book books a transfer in a transaction. It returns [ErrNoFunds], or an error of GORM.
func (r Repository) Book(ctx context.Context, one Transfer) error {
	return r.DB.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		taken := tx.Model(&Account{ID: one.From}).Where("cents >= ?", one.Cents).Update("cents", gorm.Expr("cents - ?", one.Cents))
		if taken.Error == nil && taken.RowsAffected == 0 {
			return ErrNoFunds
		}
		return errors.Join(taken.Error, tx.Model(&Account{ID: one.To}).Update("cents", gorm.Expr("cents + ?", one.Cents)).Error, tx.Create(&one).Error)
	})
}
