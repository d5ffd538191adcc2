package postgres

import "github.com/oncebox/oncebox/store"

var (
	_ store.Auditing = (*Store)(nil)
	_ store.Auditing = (*SQLStore)(nil)
)
