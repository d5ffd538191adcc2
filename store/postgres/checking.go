package postgres

import "github.com/oncebox/oncebox/store"

var (
	_ store.Checking = (*Store)(nil)
	_ store.Checking = (*SQLStore)(nil)
)
