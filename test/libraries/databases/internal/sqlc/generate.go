// Package sqlc holds what sqlc makes of a table and a query: package onpgx for pgx, package onsql for database/sql.
package sqlc

//go:generate go run github.com/sqlc-dev/sqlc/cmd/sqlc@v1.31.1 generate
