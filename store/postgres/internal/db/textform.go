package db

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// In the modes for poolers (exec, simple_protocol) servers answer in text, whose form depends on settings. pgx
// reads bytea in hexadecimal form only, and times in that of ISO 8601.

// scanRow is rows.Scan with support for both text formats of bytea.
func scanRow(rows pgx.Rows, into []any) error {
	for i, column := range rows.FieldDescriptions() {
		if column.DataTypeOID != pgtype.ByteaOID || column.Format != pgx.TextFormatCode || i >= len(into) {
			continue
		}
		if to, is := into[i].(*[]byte); is {
			into[i] = (*byteaText)(to)
		}
	}
	return rows.Scan(into...)
}

// OnlyRow reads the first row, or fails with [ErrNoRows].
func OnlyRow(rows pgx.Rows, into []any) error {
	defer rows.Close()
	if !rows.Next() {
		if err := rows.Err(); err != nil {
			return err
		}
		return pgx.ErrNoRows
	}
	if err := scanRow(rows, into); err != nil {
		return err
	}
	rows.Close()
	return rows.Err()
}

// byteaText is where a bytea goes that has come as text.
type byteaText []byte

// ScanText reads the form of bytea_output = hex, and that of escape:
// https://www.postgresql.org/docs/current/datatype-binary.html
func (b *byteaText) ScanText(text pgtype.Text) (err error) {
	switch {
	case !text.Valid:
		*b = nil
	case len(text.String) >= 2 && text.String[:2] == `\x`:
		*b, err = hex.DecodeString(text.String[2:])
	default:
		*b, err = unescapeBytea(text.String)
	}
	return err
}

var errBytea = errors.New("bytea is in no known form")

// unescapeBytea reads a text in which a backslash is doubled, or followed by three octal digits.
func unescapeBytea(text string) ([]byte, error) {
	plain := make([]byte, 0, len(text))
	for at := 0; at < len(text); at++ {
		switch {
		case text[at] != '\\':
			plain = append(plain, text[at])
		case at+1 < len(text) && text[at+1] == '\\':
			plain = append(plain, '\\')
			at++
		case at+3 < len(text):
			value := 0
			for _, digit := range []byte(text[at+1 : at+4]) {
				if digit < '0' || digit > '7' {
					return nil, errBytea
				}
				value = value<<3 | int(digit-'0')
			}
			plain = append(plain, byte(value))
			at += 3
		default:
			return nil, errBytea
		}
	}
	return plain, nil
}

// ErrUnsafeDatabase means that the store refuses to use a database.
var ErrUnsafeDatabase = errors.New("database is refused")

// sampleRow is of all types whose form depends on settings.
const (
	sampleRow   = `SELECT clock_timestamp(), '\x5c00ff'::bytea`
	formsOfText = `SELECT current_setting('DateStyle'), current_setting('bytea_output')`
)

// RefuseForms refuses a session whose answers the driver can't read.
func RefuseForms(ctx context.Context, on Session) error {
	var at pgtype.Timestamptz
	var sample []byte
	err := on.Row(ctx, sampleRow, nil, &at, &sample)
	if err == nil && string(sample) == "\x5c\x00\xff" || ctx.Err() != nil || SQLState(err) != "" {
		return err
	}
	var dates, bytes string
	if err := on.Row(ctx, formsOfText, nil, &dates, &bytes); err != nil {
		return err
	}
	return fmt.Errorf("%w: the driver can't read its answers in text, with DateStyle = '%s' and bytea_output = '%s': "+
		"use ALTER ROLE … SET DateStyle = 'ISO' and … SET bytea_output = 'hex'", ErrUnsafeDatabase, dates, bytes)
}
