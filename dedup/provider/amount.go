package provider

import (
	"context"
	"errors"
	"strings"

	"github.com/oncebox/oncebox/internal/money/currency"
)

// Amount is the money that a call is meant to move. The zero Amount means that none was stated.
type Amount struct {
	// Minor is the amount in the currency's minor unit by ISO 4217: 1250 is 12.50 EUR, 1250 JPY or 1.250 KWD. It is
	// not negative, also for a refund or a payout.
	Minor int64
	// Currency is the ISO 4217 code, in capitals.
	Currency string
}

// String returns the amount in major units, as in "12.50 EUR", or "" if none was stated.
func (a Amount) String() string {
	if a.Currency == "" {
		return ""
	}
	return currency.Format(a.Minor, currency.Exponent(a.Currency), a.Currency)
}

func (a Amount) validate() error {
	if a.Minor < 0 {
		return errors.New("Amount: is negative; state a refund or a payout without a sign")
	}
	if a.Currency == "" || currency.Code(a.Currency) != a.Currency {
		return errors.New("Amount: the currency is no ISO 4217 code of three letters, such as EUR")
	}
	return nil
}

type amountKey struct{}

// WithAmount returns a context whose calls are meant to move this amount. It is stored with each of them, and
// `oncebox reconcile` compares it with the provider's report. It is not sent, and changes neither keys nor parameters.
//
// minor is in the minor unit of ISO 4217, even where the provider counts otherwise: Stripe for ISK, UGX and MGA, and
// Adyen for CLP, CVE, IDR and ISK. code is the currency's three letters, in either case. With a negative amount or any
// other code, calls fail without being made.
func WithAmount(ctx context.Context, minor int64, code string) context.Context {
	return context.WithValue(ctx, amountKey{}, Amount{minor, strings.ToUpper(code)})
}

func amountFrom(ctx context.Context) (Amount, error) {
	amount, stated := ctx.Value(amountKey{}).(Amount)
	if !stated {
		return Amount{}, nil
	}
	return amount, amount.validate()
}
