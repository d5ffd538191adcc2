package postgres

import "github.com/oncebox/oncebox/store"

var (
	_ store.Forecasting = (*Store)(nil)
	_ store.Forecasting = (*SQLStore)(nil)
)
