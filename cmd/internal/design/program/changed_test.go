package program_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRead_WhatASecondRunChangesAgainIsFound(t *testing.T) {
	t.Parallel()
	for statement, want := range map[string]string{
		"db.Exec(`UPDATE bank.account SET balance = balance - $1 WHERE id = $2`)":                  "account.balance",
		"db.Exec(`update only \"account\" as a set name = $1, \"balance\" = (a.balance + 1) * 2`)": "account.balance",
		"db.Exec(`UPDATE stock SET pieces = coalesce(pieces, 0) + 1, seen = now()`)":               "stock.pieces",
		"db.Exec(`UPDATE stock SET pieces=pieces-1, sold=sold+1`)":                                 "stock.pieces, stock.sold",
		"orm.Model(&Account{}).Where(1).Update(`balance`, gorm.Expr(`balance - ?`, 5))":            "accounts.balance",
		"sq.Insert(`bank.withdrawal`).Columns(`id`).RunWith(db).Exec()":                            "withdrawal",
		"db.Exec(`UPDATE account SET name = $1, total = price * 2 WHERE balance = balance - 1`)":   "",
		"db.Exec(`DELETE FROM account`)":                                                           "",
		"db.Query(`SELECT balance - 1 FROM account FOR UPDATE`)":                                   "",
		"orm.Model(&Account{}).Update(`balance`, 5)":                                               "",
	} {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "main.go"), []byte(`package main
import ("database/sql"; "net/http"; "gorm.io/gorm"; sq "github.com/Masterminds/squirrel")
type Account struct{ ID int }
func main() {
	var db *sql.DB; var orm *gorm.DB
	http.HandleFunc("POST /", func(http.ResponseWriter, *http.Request) { `+statement+` })
}
`), 0o600))
		var found []string
		for _, one := range read(t, dir).Actions {
			for _, change := range one.Changes {
				found = append(found, change.Is)
			}
			for _, write := range one.Writes {
				found = append(found, write.Is.Table)
			}
		}
		require.Equal(t, want, strings.Join(found, ", "), statement)
	}
}
