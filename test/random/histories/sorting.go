package main

import (
	"context"

	"github.com/oncebox/oncebox/internal/triage"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/postgres"
)

// -against leaves this file out for a release that lacks what it calls.
func init() {
	sortLetters = func(ctx context.Context, st *postgres.Store, letters []store.StoredLetter) error {
		forecasts, err := st.Forecast(ctx, letters)
		triage.SortForRedrive(forecasts)
		for i, one := range forecasts {
			letters[i] = one.Letter
		}
		return err
	}
}
