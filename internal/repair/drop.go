package repair

import (
	"context"

	"github.com/oncebox/oncebox/internal/roles"
)

// Drop removes dead letters for good. Their claims stay.
type Drop struct {
	Order
	Letters
}

// Arguments implements [Action].
func (a Drop) Arguments() []string { return a.addTo(commandLine{"dead", "drop"}) }

// Do drops the letters. Those that have changed are refused in the result; errors are the store's.
func (a Drop) Do(ctx context.Context, st *roles.Store) (LetterResult, error) {
	return changeLetters(ctx, st, a)
}

// Start implements [LetterAction].
func (a Drop) Start(ctx context.Context, st *roles.Store, dry bool) (*LetterRun, error) {
	run, err := a.start(ctx, st, a.Order, nil)
	if err != nil {
		return nil, err
	}
	run.change = func(ctx context.Context, i int) error {
		if !dry {
			return st.Repairs.DropLetter(ctx, run.orders[i])
		}
		now, err := run.forecast(ctx, i)
		if err != nil {
			return err
		}
		return run.orders[i].Holds(now.Letter, now.Prospect)
	}
	return run, nil
}
